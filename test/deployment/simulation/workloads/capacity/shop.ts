// The calls of an application that keeps orders, sessions, counters and large reports beside its cached pages. Every key has
// a hash tag, so that books.ts knows its shard. Each write goes into the books.

import { itemResultsOf } from "../../../../../client/adapters/conditions.ts";
import type { Halo } from "../../../../../client/index.ts";
import type { Call, CallSpec, Space } from "../../call.ts";
import { SMALL_PART_BYTES } from "../../releases.ts";
import type { Visit } from "../../visit.ts";
import { type Books, ROW_BYTES, type Write } from "./books.ts";

export const DAY_MS = 86_400_000;
/** A counter that begins here never gets another digit. */
export const COUNTER_START = 1_000_000;
const REPORTS = 4;
const SESSION_BYTES = 300;
const BATCH_WRITES = 40;
const LOCK_MS = 5_000;
const LOGIN_LIMIT = { limit: 5, windowMs: 20_000 };
const PINNED = { keptBytes: 2 * ROW_BYTES, claim: "reserve", reserve: "locks and limits" } as const;

type Entry = Omit<Write, "call"> & Partial<Pick<CallSpec, "of" | "expects">>;

export class Shop {
  readonly space: Space;
  readonly books: Books;
  #names = 0;

  constructor(space: Space, books: Books) {
    this.space = space;
    this.books = books;
  }

  /** Makes a call, and enters it into the books. Only they know whether it was entitled to succeed. */
  write<T>(
    visit: Visit,
    label: string,
    { of, expects = [], ...entry }: Entry,
    send: (halo: Halo) => Promise<T>,
    keep?: (call: Call<T>) => void,
  ): Promise<Call<T>> {
    const { space } = this;
    const isPurge = entry.effect === "purges";
    const spec: CallSpec = {
      label: `${label} ${entry.key}`,
      space,
      needs: isPurge ? "home" : [entry.key],
      of,
      kind: "write",
      role: "impatient",
      expects: ["HaloFullError", ...expects],
    };
    return visit.call(
      spec,
      () => send(visit.client(space)),
      (call) => {
        this.books.writes.push({ ...entry, call });
        keep?.(call);
      },
    );
  }

  newKey(prefix: string): string {
    return `${prefix}${this.#names++}`;
  }

  /** Stores a kept value. One that is no larger than the key's present value adds no data. */
  set(visit: Visit, key: string, size: number, ttlMs?: number): Promise<Call> {
    const claim = size <= (this.books.sizeOf(key) ?? -1) && this.#mayClaim(key, size) ? "no data" : undefined;
    const keptBytes = size + ROW_BYTES * (1 + Math.ceil(size / SMALL_PART_BYTES));
    const entry: Entry = { key, effect: "replaces", keptBytes, size, ttlMs, isInParts: size > SMALL_PART_BYTES, claim };
    return this.write(visit, `set (${size} bytes)`, entry, (halo) =>
      halo.set(key, "v".repeat(size), visit.app.text, { ttlMs, ...this.#drawKey(visit) }),
    );
  }

  /** A plain write may have a chosen idempotency key too. Its record is not kept, so it needs no space. */
  #drawKey({ random }: Visit): { readonly idempotencyKey?: string } {
    return random.chance(0.3) ? { idempotencyKey: this.newKey("request-") } : {};
  }

  /** A large value of the same size needs space beside the old one. */
  #mayClaim(key: string, size: number): boolean {
    return size <= SMALL_PART_BYTES || size <= (this.books.sizeOf(key) ?? 0) - SMALL_PART_BYTES;
  }

  order(visit: Visit, tag: string, size: number, ttlMs?: number): Promise<Call> {
    return this.set(visit, this.newKey(`${tag}order:`), size, ttlMs);
  }

  session(visit: Visit, tag: string, at = visit.random.below(3)): Promise<Call> {
    return this.set(visit, `${tag}session:${at}`, SESSION_BYTES, DAY_MS);
  }

  reportKeys(tag: string): readonly string[] {
    return Array.from({ length: REPORTS }, (_, at) => `${tag}report:${at}`);
  }

  /** Stores a value of two to four parts. */
  report(visit: Visit, key: string): Promise<Call> {
    return this.set(visit, key, Math.round(visit.random.between(1.5, 4) * SMALL_PART_BYTES));
  }

  /** Replaces a large value by one with fewer parts, or with none. */
  async shorten(visit: Visit, key: string): Promise<unknown> {
    const size = (this.books.sizeOf(key) ?? 0) - SMALL_PART_BYTES;
    return size > 0 && this.set(visit, key, visit.random.pick([size, Math.ceil(size / 8)]));
  }

  delete(visit: Visit, key: string): Promise<Call> {
    const entry: Entry = { key, effect: "replaces", keptBytes: 0, claim: "no data" };
    return this.write(visit, "delete", entry, (halo) => halo.delete(key, this.#drawKey(visit)));
  }

  purge(visit: Visit, key: string): Promise<Call> {
    const entry: Entry = { key, effect: "purges", keptBytes: 0, claim: "no data" };
    return this.write(visit, "purge", entry, (halo) => halo.purge({ prefixes: [key] }, this.#drawKey(visit)));
  }

  page(visit: Visit, tag: string, size: number): Promise<Call> {
    const key = this.newKey(`${tag}page:`);
    return this.write(visit, "cache", { key, effect: "adds", keptBytes: 0, isOnlyEvictable: true }, (halo) =>
      halo.set(key, "p".repeat(size), visit.app.text, { evictable: true }),
    );
  }

  /** Stores an order and a cached summary of it, in one transaction. */
  checkOut(visit: Visit, tag: string): Promise<Call> {
    const { op, text } = visit.app;
    const key = this.newKey(`${tag}order:`);
    const onSuccess = [op.set(key, "paid", text), op.set(`${key}:summary`, "1 order", text, { evictable: true })];
    return this.write(visit, "transaction", { key, effect: "adds", keptBytes: 2 * ROW_BYTES }, (halo) =>
      halo.transaction({ onSuccess: visit.random.shuffled(onSuccess) }),
    );
  }

  /** Stores `bytes` in batches of new values, until one is refused. `namespace`: another one than the shop's. */
  async load(visit: Visit, prefix: string, bytes: number, evictable: boolean, namespace?: string): Promise<void> {
    const size = 2_500;
    for (let left = Math.floor(bytes / (size + ROW_BYTES)); left > 0; left -= BATCH_WRITES) {
      const [key, length] = [`${this.newKey(prefix)}:`, Math.min(left, BATCH_WRITES)];
      const keptBytes = evictable ? 0 : length * (size + ROW_BYTES);
      const sets = Array.from({ length }, (_, at) =>
        visit.app.op.set(`${key}${at}`, "b".repeat(size), visit.app.text, { evictable }),
      );
      const entry: Entry = { key, effect: "batch", keptBytes, isOnlyEvictable: evictable };
      const { outcome } = await this.write(visit, `load ${length} values`, entry, (halo) =>
        allOf((namespace === undefined ? halo : visit.client({ ...this.space, namespace })).batch(sets)),
      );
      if (outcome !== "ok") return;
    }
  }

  /** Overwrites one small value many times. Each write leaves an idempotency record, which no repeat needs. */
  async chatter(visit: Visit, tag: string, batches: number): Promise<void> {
    const key = `${tag}seen`;
    const set = () => visit.app.op.set(key, 1);
    for (let left = batches; left > 0; left--) {
      const entry: Entry = { key, effect: "adds", keptBytes: 0, claim: "no data" };
      await this.write(visit, "overwrite", entry, (halo) => allOf(halo.batch(Array.from({ length: 100 }, set))));
    }
  }

  /** Increments a counter that exists. `views` keeps its number of digits, and `likes` does not. */
  count(visit: Visit, tag: string, name: "views" | "likes"): Promise<Call> {
    const key = `${tag}${name}`;
    const [claim, keptBytes] = name === "views" ? (["no data", 0] as const) : (["reserve", 1] as const);
    const by = name === "views" ? 1 : visit.random.pick([1, 9, 990]);
    return this.write(visit, "increment", { key, effect: "adds", keptBytes, claim }, (halo) => halo.increment(key, by));
  }

  lock(visit: Visit, tag: string): Promise<Call> {
    const key = this.newKey(`${tag}job:`);
    const entry: Entry = { key, effect: "adds", ttlMs: LOCK_MS, ...PINNED };
    return this.write(visit, "lock", { ...entry, of: "lock", expects: ["HaloLockLostError"] }, (halo) =>
      halo.withLock(key, () => undefined, { ttlMs: LOCK_MS }),
    );
  }

  /** Counts the first login of a visitor. */
  limit(visit: Visit, tag: string): Promise<Call> {
    const key = this.newKey(`${tag}login:`);
    const ttlMs = 2 * LOGIN_LIMIT.windowMs;
    const entry: Entry = { key, effect: "adds", ttlMs, ...PINNED, of: "limit" };
    return this.write(visit, "rateLimit", entry, (halo) =>
      halo.rateLimit(key, LOGIN_LIMIT, { onUnavailable: "throw" }),
    );
  }
}

/** Rejects with the error of an operation. A refusal for space comes last, because it says that nothing has changed. */
async function allOf(batch: Parameters<typeof itemResultsOf>[0]): Promise<void> {
  const errors = (await itemResultsOf(batch)).flatMap((result) => (result.ok ? [] : [result.error]));
  const error = errors.find(({ name }) => name !== "HaloFullError") ?? errors[0];
  if (error !== undefined) throw error;
}
