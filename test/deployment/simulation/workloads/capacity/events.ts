// Events that the shop handles under an idempotency key of its own choice, and that are delivered again. For a day, a repeat
// gets the first answer and changes nothing, whatever else is written meanwhile.

import type { Halo } from "../../../../../client/index.ts";
import type { Call } from "../../call.ts";
import { drawVariant } from "../../draw.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { isFull, RECORD_BYTES, ROW_BYTES } from "./books.ts";
import { COUNTER_START, DAY_MS, type Shop } from "./shop.ts";

/** The sender gives up a little before Halo may forget the key. */
const REDELIVERY_MS = DAY_MS - 3_600_000;
/** The size of a value that events exchange. Their records are as large, so few of them use up the reserve. */
export const DOCUMENT_BYTES = 3_000;
export const OWNER_BYTES = 16;
const MONTHLY_LIMIT = { limit: 1_000_000, windowMs: 31 * DAY_MS, algorithm: "fixed_window" } as const;

interface Handler {
  readonly name: string;
  /** Whether it adds a value, and so has no claim to the reserve. */
  readonly addsData?: true;
  /** The size of the value that it returns, and that its record has. */
  readonly valueBytes?: number;
  /** Its result differs if it runs a second time. */
  send(halo: Halo, key: string, idempotencyKey: string, visit: Visit): Promise<unknown>;
}

const HANDLERS = {
  increment: { name: "balance", send: (halo, key, idempotencyKey) => halo.increment(key, 1, { idempotencyKey }) },
  transaction: {
    name: "balance",
    send: (halo, key, idempotencyKey, { app }) =>
      halo.transaction({ onSuccess: [app.op.increment(key)] }, { idempotencyKey }),
  },
  getAndSet: {
    name: "owner",
    send: (halo, key, idempotencyKey, { app }) =>
      halo.getAndSet(key, idempotencyKey.padEnd(OWNER_BYTES), app.text, { idempotencyKey }),
  },
  exchange: {
    name: "document",
    valueBytes: DOCUMENT_BYTES,
    send: (halo, key, idempotencyKey, { app }) =>
      halo.getAndSet(key, idempotencyKey.padEnd(DOCUMENT_BYTES), app.text, { idempotencyKey }),
  },
  rateLimit: {
    name: "plan",
    send: async (halo, key, idempotencyKey) =>
      (await halo.rateLimit(key, MONTHLY_LIMIT, { idempotencyKey, onUnavailable: "throw" })).remaining,
  },
  append: {
    name: "log",
    addsData: true,
    send: (halo, key, idempotencyKey) => halo.append(key, "entry", { idempotencyKey }),
  },
  ifAbsent: {
    name: "claim:",
    addsData: true,
    send: (halo, key, idempotencyKey) => halo.set(`${key}${idempotencyKey}`, 1, { idempotencyKey, ifAbsent: true }),
  },
} satisfies Record<string, Handler>;

type Kind = keyof typeof HANDLERS;

interface Event {
  readonly id: string;
  readonly kind: Kind;
  readonly tag: string;
  readonly firstMs: number;
  readonly deliveries: Call[];
}

export class Events {
  readonly #world: World;
  readonly #shop: Shop;
  readonly #events: Event[] = [];
  readonly #balances: { readonly tag: string; readonly call: Call }[] = [];

  constructor(world: World, shop: Shop) {
    this.#world = world;
    this.#shop = shop;
  }

  /** Delivers a new event. */
  send(visit: Visit, tag: string, only?: Kind): Promise<Call> {
    const weights = { increment: 3, transaction: 1, getAndSet: 1, exchange: 0, rateLimit: 1, append: 1, ifAbsent: 1 };
    const kind = only ?? drawVariant<Kind>(visit.random, weights);
    const event = { id: `event-${this.#events.length}`, kind, tag, firstMs: this.#world.nowMs, deliveries: [] };
    this.#events.push(event);
    return this.#deliver(visit, event);
  }

  /** Delivers up to `count` earlier events again. */
  async repeat(visit: Visit, count: number): Promise<void> {
    const recent = this.#events.filter(({ firstMs }) => this.#world.nowMs - firstMs < REDELIVERY_MS);
    for (const event of visit.random.shuffled(recent).slice(0, count)) await this.#deliver(visit, event);
  }

  readBalance(visit: Visit, tag: string): Promise<unknown> {
    const [{ space }, key] = [this.#shop, `${tag}balance`];
    return visit.call(
      { label: `get ${key}`, space, needs: [key], kind: "read", role: "impatient" },
      () => visit.client(space).get(key, { consistency: "strong" }),
      (call) => this.#balances.push({ tag, call }),
    );
  }

  judge(): void {
    for (const event of this.#events) this.#judgeRepeats(event);
    for (const { tag, call } of this.#balances.filter((one) => one.call.outcome === "ok")) {
      const paid = this.#events.filter((one) => one.tag === tag && HANDLERS[one.kind].name === "balance");
      const countOf = (counts: (delivery: Call) => boolean) => paid.filter((one) => one.deliveries.some(counts)).length;
      const least = countOf(({ outcome, endMs }) => outcome === "ok" && endMs < call.startMs);
      const most = countOf(({ outcome, startMs }) => outcome !== "refused" && startMs <= call.endMs);
      const counted = Number(call.value) - COUNTER_START;
      if (counted > most) this.#report("a repeat counts twice", call, `${counted} payments of at most ${most}`);
      else if (!(counted >= least)) this.#report("kept value is lost", call, `${counted} payments of ${least}`);
    }
  }

  #deliver(visit: Visit, { id, kind, tag, deliveries }: Event): Promise<Call> {
    const { name, addsData, valueBytes = 0, send }: Handler = HANDLERS[kind];
    const key = `${tag}${name}`;
    const isKnown = deliveries.some(({ outcome }) => outcome === "ok");
    const entry = {
      key,
      effect: "adds",
      keptBytes: isKnown ? 0 : RECORD_BYTES + valueBytes + (addsData ? ROW_BYTES : 0),
      claim: isKnown ? "no data" : addsData ? undefined : "reserve",
      reserve: "records",
      of: kind === "rateLimit" ? "limit" : undefined,
      expects: ["HaloPreconditionFailedError"],
    } as const;
    const keep = (call: Call) => deliveries.push(call);
    return this.#shop.write(visit, `${kind} for ${id}`, entry, (halo) => send(halo, key, id, visit), keep);
  }

  #judgeRepeats({ deliveries }: Event): void {
    const [first, ...repeats] = deliveries.filter(({ outcome }) => outcome === "ok");
    const answerOf = ({ value }: Call) => JSON.stringify(value);
    for (const call of repeats) {
      this.#world.judged("a repeat gets the first answer");
      if (first !== undefined && answerOf(call) !== answerOf(first))
        this.#report("a repeat counts twice", call, `${answerOf(call)} after ${answerOf(first)}`);
    }
    // Only the event itself can have made its condition false.
    for (const call of deliveries.filter(({ error }) => error?.name === "HaloPreconditionFailedError"))
      this.#report("a repeat counts twice", call, "it meets its own write");
    if (deliveries.some(isFull)) this.#world.count("event refused for space");
  }

  #report(kind: string, call: Call, detail: string): void {
    this.#world.violation("safety", kind, `${call.label}: ${detail}`, { call });
  }
}
