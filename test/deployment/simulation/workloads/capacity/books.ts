// The writes of the shop (shop.ts), and the rules for their answers. Each write ends with success, or with 507 for a true reason.
// Some writes have a claim to success even at a full limit. The figures are those of the manual, and are not imported from the
// product, because the rules would then repeat a mistake there.

import { slotOf } from "../../../../../routing/slots.ts";
import { type Call, settledMs } from "../../call.ts";
import { REFUSED_WRITES } from "../../health.ts";
import type { World } from "../../world.ts";

/** The share of a limit that kept data is certain to get. Other idempotency records take an eighth. */
const USABLE_SHARE = 0.8;
/** The share of a limit that its reserve has for kept records, and again for locks and rate limits. */
const RESERVE_SHARE = 1 / 16;
/** Upper bounds of what a row counts besides its value, and of an idempotency record. */
export const ROW_BYTES = 170;
export const RECORD_BYTES = 330;
/** For this long, an expired value and the parts of a refused upload may still count (docs/reference/times.md). */
const DEAD_MS = 300_000;
/** The same for a purged value, and for the parts of a replaced one. A shard pauses between two searches. */
const REMOVED_MS = 5_000;
/** For this long, a shard may still count the rows of a slot that has left it. */
const DEPARTED_MS = 60_000;
/** A claim counts as judged if a write was refused this recently. */
const STAYS_FULL_MS = 5_000;

/** Why a full limit must not refuse a write. `no data`: it adds none, and needs no kept record. `reserve`: it may use that. */
type Claim = "no data" | "reserve";

export interface Write {
  readonly call: Call;
  /** It begins with a hash tag. For a batch and a purge, it is a prefix. */
  readonly key: string;
  /** What it does to the earlier writes of its key. A `batch` adds values too, but may do so even if it is refused. */
  readonly effect: "replaces" | "adds" | "batch" | "purges";
  /** Upper bound of the bytes that no limit may evict. */
  readonly keptBytes: number;
  /** The size of its value, if the write replaces the key's value. */
  readonly size?: number | undefined;
  readonly ttlMs?: number | undefined;
  readonly isInParts?: boolean | undefined;
  readonly isOnlyEvictable?: boolean | undefined;
  readonly claim?: Claim | undefined;
  /** The part of the reserve in which its bytes may be. */
  readonly reserve?: "records" | "locks and limits" | undefined;
}

interface Period {
  readonly fromMs: number;
  untilMs: number;
}

export class Books {
  readonly writes: Write[] = [];
  /** The times at which the volume has had space only for kept data. */
  readonly volumeFull: Period[] = [];
  /** The namespace's quota, or else the storage budget. */
  readonly limitBytes: number;
  readonly #world: World;

  constructor(world: World, limitBytes: number) {
    this.#world = world;
    this.limitBytes = limitBytes;
  }

  /** The size of the key's value. Undefined: it has none, or a write of the key may still take effect. */
  sizeOf(key: string): number | undefined {
    const own = this.writes.filter((one) => one.key === key && one.call.outcome !== "refused");
    const last = own.at(-1);
    if (last?.call.outcome !== "ok" || this.#world.nowMs + DEAD_MS > last.call.startMs + (last.ttlMs ?? Infinity))
      return undefined;
    return own.every((one) => one === last || settledMs(one.call) <= last.call.startMs) ? last.size : undefined;
  }

  /** Upper bound of the live kept bytes in the shard of `key`, at any time between the two. */
  keptBytesBeside(key: string, fromMs: number, untilMs: number): number {
    const slots = this.#slotsBeside(key, fromMs, untilMs);
    const begun = this.writes.filter((one) => one.call.startMs <= untilMs && slots(slotOfKey(one.key)));
    const done = begun.filter(({ call }) => call.outcome === "ok" && call.endMs <= fromMs);
    const lastByKey = new Map(done.filter(({ effect }) => effect === "replaces").map((one) => [one.key, one]));
    const purges = done.filter(({ effect }) => effect === "purges");
    const isGone = (write: Write) => {
      const { call, effect, ttlMs = Infinity, isInParts } = write;
      if (call.outcome === "refused" && effect !== "batch") return call.endMs + (isInParts ? DEAD_MS : 0) < fromMs;
      const later = [lastByKey.get(write.key), ...purges.filter((purge) => write.key.startsWith(purge.key))];
      const isEnded = later.some((one) => one !== undefined && one !== write && one.call.startMs >= settledMs(call));
      return isEnded || settledMs(call) + ttlMs + DEAD_MS < fromMs;
    };
    return sumOf(begun.filter((one) => !isGone(one)));
  }

  /** Whether nothing but slow starts has disturbed the deployment between the two times. */
  isCalm(fromMs: number, untilMs: number): boolean {
    return this.#world.health.during(fromMs, untilMs).every(({ kind }) => kind === "slow_start");
  }

  /** Whether a limit of the platform may have refused the call. */
  meetsPlatformLimit({ exhausted, startMs, endMs }: Call): boolean {
    const kinds = this.#world.health.during(startMs, endMs).map(({ kind }) => kind);
    return exhausted !== undefined || kinds.some((kind) => kind === "spending_limit" || REFUSED_WRITES.includes(kind));
  }

  judge(): void {
    let fullMs = Number.NEGATIVE_INFINITY;
    for (const write of this.writes) {
      const { call } = write;
      if (isFull(call)) fullMs = call.startMs;
      if (!Number.isFinite(call.endMs) || this.meetsPlatformLimit(call)) continue;
      if (call.startMs - fullMs < STAYS_FULL_MS) this.#judgeClaim(write);
      this.#judgeVolume(write);
      if (this.isCalm(call.startMs, call.endMs)) this.#judgeEnd(write);
    }
  }

  report(kind: string, call: Call, detail = call.error?.message ?? "succeeds"): void {
    this.#world.violation("a cache caches", kind, `${call.label}: ${detail}`, { call });
  }

  #judgeEnd(write: Write): void {
    const { call, key, effect, isOnlyEvictable } = write;
    // The edge's calls are not scaled down, so a batch brings a shard more parts' worth of bytes at once than a real one can.
    const mustEnd = effect !== "batch" && !this.#mayLoseSpace(write);
    if (mustEnd) this.#world.judged("a write ends with success or 507");
    if (mustEnd && call.outcome !== "ok" && !isFull(call)) this.report("a write ends without success or 507", call);
    if (!isFull(call)) return;
    if (isOnlyEvictable && this.volumeFull.some((one) => one.fromMs <= call.endMs && one.untilMs >= call.startMs))
      return;
    this.#world.judged("a 507 has a true reason");
    const bytes = this.keptBytesBeside(key, call.startMs - REMOVED_MS, call.endMs);
    if (bytes <= USABLE_SHARE * this.limitBytes)
      this.report("507 without a true reason", call, `${bytes} of ${this.limitBytes} bytes: ${call.error?.message}`);
  }

  /** An evictable write gets a retryable refusal while kept writes take the space that eviction frees (ARCHITECTURE.md). */
  #mayLoseSpace({ call: { startMs, endMs }, isOnlyEvictable }: Write): boolean {
    const takesSpace = ({ call, keptBytes }: Write) =>
      keptBytes > 0 && call.outcome === "ok" && call.startMs <= endMs && call.endMs >= startMs;
    return isOnlyEvictable === true && this.writes.some(takesSpace);
  }

  #judgeClaim(write: Write): void {
    const { call, claim } = write;
    if (claim === undefined) return;
    if (claim === "reserve" && this.#reserveUsedWith(write) > RESERVE_SHARE * this.limitBytes) return;
    this.#world.judged(claim === "reserve" ? "a full limit has a reserve" : "a write that adds no data succeeds");
    if (!isFull(call)) return;
    this.report(claim === "reserve" ? "the reserve is refused" : "a write that adds no data is refused", call);
  }

  /** Upper bound of what may be in the write's part of the reserve, with the write itself. */
  #reserveUsedWith({ call: { startMs, endMs }, reserve: own }: Write): number {
    const mayCount = ({ call, reserve, ttlMs = Infinity }: Write) =>
      reserve !== undefined &&
      reserve === own &&
      call.startMs <= endMs &&
      (call.outcome === "refused" ? call.endMs : settledMs(call) + ttlMs + DEAD_MS) >= startMs;
    return sumOf(this.writes.filter(mayCount));
  }

  /** The last quarter of a volume is for the writes that have kept data. */
  #judgeVolume({ call, effect, isOnlyEvictable, keptBytes }: Write): void {
    if (!this.volumeFull.some(({ fromMs, untilMs }) => fromMs < call.startMs && untilMs > call.endMs)) return;
    if (isOnlyEvictable && effect !== "batch" && call.outcome === "ok") this.report("a cache fills the volume", call);
    if (keptBytes === 0) return;
    this.#world.judged("kept data gets the rest of a volume");
    if (isFull(call) && /Durable Object is full|volume is nearly full/.test(`${call.error?.message}`))
      this.report("a volume refuses kept data", call);
  }

  /** Returns whether a slot may have rows in a shard that has or gets the slot of `key`. */
  #slotsBeside(key: string, fromMs: number, untilMs: number): (slot: number) => boolean {
    const home = this.writes[0]?.call.space.home ?? this.#world.homes[0];
    const topologies = this.#world.topologies.during(home, fromMs - DEPARTED_MS, untilMs);
    const [only, ...others] = topologies;
    if (only === undefined || others.length > 0 || only.moves || only.cancelled) return () => true;
    return (slot) => only.slots[slot] === only.slots[slotOfKey(key)];
  }
}

export const isFull = ({ error }: Call): boolean => error?.name === "HaloFullError" && error.status === 507;

const slotOfKey = (key: string) => slotOf(key.slice(0, key.indexOf("}") + 1));
const sumOf = (writes: readonly Write[]) => writes.reduce((sum, { keptBytes }) => sum + keptBytes, 0);
