// The rules of `getOrSet` for one key in one home (docs/reference/get-or-set.md and docs/use/outages.md).

import type { Filled, GetOrSetOptions, StoreOptions } from "../../../../client/index.ts";
import type { Region } from "../../../../routing/regions/region.ts";
import { type Call, failureOf, settledMs } from "../call.ts";
import { boundMsOf } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type Invalidation, isCalm, isCancelled, isExhausted, mayApply, SLACK_MS } from "./caches.ts";
import { ageLimitMs, clockLagMs, countAgeLimit, mustInclude } from "./freshness.ts";

/** The documented defaults. The wait follows the leases, so `waitMs` is its minimum: that for three revoked leases. */
const DEFAULTS = { leaseMs: 10_000, waitMs: 4_000, fallbackAfterMs: 1_750 };
/** The longest default wait: two of the workload's longest leases, and the request that then finds a third. */
const WAIT_MS_MAX = 70_000;
const STALE_WAIT_MS = 1_000;
/** A value with so many weaker hits in this time may be refreshed as long before its end. */
const POPULAR = { hits: 7, ms: 3_000 };
/** The deadline of the write that stores a loaded value. */
const STORE_MS = 15_000;
/** How long callers do not wait after a load that stores nothing, and the longest backoff. */
const PASS_MS = 2_000;
const BACKOFF_MS = 10_000;
/** How long a caller waits for one purge at most. */
const BARRIER_MS = 2_000;
/** The time in which `near` may ask for the name of its home, and a little more. */
const HOME_LOOKUP_MS = 300;

/** How the client names its home. */
export type Route = "main" | "at" | "near";

type Result = Partial<Omit<Filled<number | undefined>, "source">> & {
  readonly source: Filled<number>["source"] | "failed" | "gave up";
};

export interface Read {
  readonly key: string;
  readonly route: Route;
  readonly visit: Visit;
  readonly options: GetOrSetOptions;
  readonly call: Call<Result>;
  /** Whether the application has the result. The clock cannot order that and a load of the same instant. */
  hasReturned: boolean;
}

/** One run of a loader or, without `read`, the value of a `set`. */
export interface Load {
  /** Also its value. */
  readonly id: number;
  readonly key: string;
  readonly call: Call;
  readonly read?: Read;
  readonly options: StoreOptions;
  /** Whether Halo had failed its caller before. */
  readonly isFallback?: boolean;
  /** Whether its call had returned before. */
  readonly isLate?: boolean;
  readonly startMs: number;
  result: "value" | "error" | "skip" | "nothing";
  endMs: number;
}

export interface Change extends Invalidation {
  readonly visit: Visit;
}

/** The reads and loads are those of one key in all homes. */
interface Records {
  readonly reads: readonly Read[];
  readonly loads: readonly Load[];
  /** Those of all keys and homes. */
  readonly changes: readonly Change[];
  /** Deletes of other keys, which collide with their `keys` in the filter of last changes. */
  readonly collisions: readonly Change[];
}

const msOf = ({ options }: Read, name: keyof typeof DEFAULTS) => options[name] ?? DEFAULTS[name];
const boundOf = ({ options }: Read) => boundMsOf(options.consistency ?? "strong");
const isHit = (result: Result | undefined) => result?.source === "cache" || result?.source === "stale";
const isSameIsolate = (one: Visit, other: Visit) => one.invocation.isolate === other.invocation.isolate;
const longestWaitMs = ({ options }: Read) => options.waitMs ?? WAIT_MS_MAX;
const hasWaitUntil = ({ options, visit }: Read) =>
  options.waitUntil !== undefined || visit.edge.connection === "embedded";
/** A client from `near` learns its home from the edge, so it needs a subrequest and a working connection. */
const knowsHome = ({ route, visit }: Read) =>
  route !== "near" || (visit.edge.connection === "embedded" && !isExhausted(visit));
const stoppedMs = ({ endMs, startMs, read }: Load) =>
  Number.isFinite(endMs) ? endMs : (read?.visit.leftMs ?? startMs);

function expiryMs({ options: { expiresAt, ttlMs, slidingMs } }: Load, storedMs: number): number {
  return Number(expiresAt ?? storedMs + (ttlMs ?? slidingMs ?? Number.POSITIVE_INFINITY));
}

export class KeyHistory {
  readonly #world: World;
  readonly #reads: readonly Read[];
  readonly #loads: readonly Load[];
  readonly #changes: readonly Change[];
  readonly #collisions: readonly Change[];
  readonly #allLoads: readonly Load[];
  readonly #allChanges: readonly Change[];
  readonly #storedTimes = new Map<Load, number>();

  constructor(world: World, key: string, home: Region, { reads, loads, changes, collisions }: Records) {
    this.#world = world;
    this.#reads = reads.filter(({ call }) => call.space.home === home);
    this.#loads = loads.filter(({ call }) => call.space.home === home);
    this.#allLoads = loads;
    const isOwn = ({ keys, homes }: Change) => keys.includes(key) && homes.includes(home);
    this.#changes = changes.filter(isOwn);
    this.#collisions = collisions.filter(isOwn);
    this.#allChanges = [...changes, ...collisions];
  }

  check(): void {
    for (const read of this.#reads) {
      const { call } = read;
      const [own, second] = this.#loads.filter((load) => load.read === read);
      if (own !== undefined) this.#checkStart(read, own, second);
      if (!Number.isFinite(call.endMs)) continue;
      const waitEndMs = own?.startMs ?? call.endMs;
      this.#world.count(`getOrSet ${call.value?.source ?? "throws"}`);
      this.#checkResult(read, own);
      this.#checkVersion(read);
      this.#checkFallback(read, waitEndMs);
      if (own !== undefined) this.#checkSharing(read, own);
      if (call.value === undefined || failureOf(call) !== undefined) continue;
      this.#checkHit(read, own, waitEndMs);
      this.#checkWait(read, waitEndMs);
    }
  }

  /** No fault excuses this. */
  #checkStart(read: Read, own: Load, second: Load | undefined): void {
    this.#world.judged("a loader runs at most once, before its call returns");
    if (own.isLate) this.#report(read, "loader starts after the return", `${own.id}`);
    if (second !== undefined) this.#report(read, "loader runs twice", `${own.id} and ${second.id}`);
  }

  #checkResult(read: Read, own: Load | undefined): void {
    const { value: result, startMs, endMs } = read.call;
    if (result === undefined) return;
    if (result.source === "failed" && own?.result !== "error") this.#report(read, "fails without a failed load");
    const mayGiveUp = read.options.onWaitTimeout === "throw" && endMs - startMs >= msOf(read, "waitMs") - 10;
    if (result.source === "gave up" && !mayGiveUp && isCalm(this.#world, read.call))
      this.#report(read, "gives up early");
    if (result.value === undefined) return;
    const load = this.#loads.find(({ id }) => id === result.value);
    if (load?.read === read) return;
    if (load?.result !== "value" || (load.read === undefined && load.call.outcome === "refused"))
      this.#report(read, "value was not to be stored", `${result.value}`);
    else this.#checkAge(read, load, own);
  }

  #checkAge(read: Read, load: Load, own: Load | undefined): void {
    const { value: result, startMs } = read.call;
    const boundMs = boundOf(read);
    const limitMs = ageLimitMs(this.#world, read.call, boundMs);
    countAgeLimit(this.#world, read.call, boundMs);
    const bornMs = load.read === undefined ? settledMs(load.call) : load.startMs;
    for (const { call, tag, isSoft, visit } of this.#changes) {
      if (call.startMs <= bornMs || !mustInclude(read.call, limitMs, call)) continue;
      if ((tag && !load.options.tags?.includes(tag)) || (isSoft && result?.source === "stale")) continue;
      // A load that is shared during an outage knows only the changes of its own isolate.
      if (!isHit(result) && !isSameIsolate(visit, read.visit)) continue;
      this.#report(read, "invalidated value", `${load.id} after ${call.label}`);
    }
    if (!isHit(result) || load.options.slidingMs !== undefined) return;
    const { staleWhileRevalidateMs = 0, staleIfErrorMs = 0 } = load.options;
    const isSlow = hasWaitUntil(read) && read.call.endMs - startMs >= STALE_WAIT_MS - 10;
    const hasFailed = own === undefined ? this.#hasWaitedInVain(read) : own.result === "error" || isSlow;
    const staleMs = result?.source === "cache" ? 0 : Math.max(staleWhileRevalidateMs, hasFailed ? staleIfErrorMs : 0);
    const storedMs = this.#storedMs(load);
    const lagMs = this.#world.skewMs + 1 + clockLagMs(this.#world, read.call, boundMs);
    if (startMs > Math.max(storedMs, expiryMs(load, storedMs)) + staleMs + lagMs)
      this.#report(read, "expired value", `${load.id} as ${result?.source}`);
  }

  /** The value that a loader has stored is a write like any other. */
  #checkVersion(read: Read): void {
    const { version = Number.POSITIVE_INFINITY, tier } = read.call.value ?? {};
    if (tier !== undefined) this.#world.count(`getOrSet hit in the ${tier}`);
    const isNewer = ({ call: { value } }: Read) => value?.source === "loaded" && (value.version ?? 0) > version;
    const limitMs = ageLimitMs(this.#world, read.call, boundOf(read));
    const newer = this.#reads.find((other) => isNewer(other) && mustInclude(read.call, limitMs, other.call));
    if (isHit(read.call.value) && newer) this.#report(read, "replaced value", `before ${newer.call.value?.value}`);
  }

  /** The window for errors also covers a wait for another caller's loader, once it has run out, and a backoff. */
  #hasWaitedInVain(read: Read): boolean {
    const { startMs, endMs } = read.call;
    const hasRivals = this.#rivals(read, endMs).length > 0;
    if (this.#mayHaveFailedTwice(hasRivals ? 0 : startMs - BACKOFF_MS, endMs)) return true;
    if (!hasRivals) return false;
    return endMs - startMs >= (read.options.waitMs ?? STALE_WAIT_MS) - 10 || !this.#isOrderly(read, endMs);
  }

  /** Whether two leases may have failed or expired by `untilMs`, one of them after `fromMs`. */
  #mayHaveFailedTwice(fromMs: number, untilMs: number): boolean {
    const endsMs = this.#reads.flatMap((read) => {
      const { call, visit } = read;
      if (call.startMs > untilMs) return [];
      const load = this.#loads.find((one) => one.read === read);
      const leaseEndMs = Math.min(call.endMs, untilMs) + msOf(read, "leaseMs") + SLACK_MS;
      const isLost = failureOf(call) || isExhausted(visit) || !isCalm(this.#world, call, call.startMs, leaseEndMs);
      // Its retries may have got several leases.
      if (isLost || call.role === "impatient") return [leaseEndMs, leaseEndMs + 20_000];
      if (isCancelled(visit, hasWaitUntil(read), leaseEndMs)) return [leaseEndMs];
      const hasFailed =
        load && (load.result === "error" || load.endMs - load.startMs > msOf(read, "leaseMs") - SLACK_MS);
      return hasFailed ? [load.endMs + SLACK_MS] : [];
    });
    return endsMs.length >= 2 && endsMs.some((endMs) => endMs + this.#world.skewMs >= fromMs);
  }

  /** Whether its caller must have had the right to load: it still had time to wait, and was not told to pass. */
  #isLeading({ read, call, startMs }: Load): boolean {
    if (read === undefined || startMs >= call.startMs + msOf(read, "waitMs") - 10) return false;
    const fromMs = call.startMs - PASS_MS - this.#world.skewMs;
    const mayRelease = (load: Load) =>
      load.result !== "error" &&
      load.endMs <= startMs &&
      load.endMs + SLACK_MS >= fromMs &&
      !Number.isFinite(this.#confirmedMs(load));
    return !this.#loads.some(mayRelease) && !this.#mayHaveFailedTwice(fromMs, startMs);
  }

  /** A value that must be in the cache is served, in each of its windows. */
  #checkHit(read: Read, own: Load | undefined, waitEndMs: number): void {
    const { call, options } = read;
    const others = this.#loads.filter((load) => load.read !== read && load.startMs <= waitEndMs);
    const last = others.findLast((load) => this.#storedMs(load) < call.startMs);
    if (last === undefined || this.#mayChange(last.call.startMs, waitEndMs, last)) return;
    const mayReplace = ({ id, result, endMs }: Load) =>
      id > last.id && endMs <= waitEndMs && /value|nothing/.test(result);
    if (others.some(mayReplace)) return;
    // A weaker read may find the previous value, and refresh that early.
    if (options.earlyRefresh && this.#storedMs(last) >= call.startMs - boundOf(read)) return;
    // It may also return the previous value as stale.
    const mayLag = this.#storedMs(last) >= call.startMs - ageLimitMs(this.#world, call, boundOf(read));
    if (mayLag && call.value?.source === "stale" && call.value.value !== last.id) return;
    const overMs = waitEndMs + this.#world.skewMs + 1 - expiryMs(last, last.endMs);
    const { staleWhileRevalidateMs = 0, staleIfErrorMs = 0 } = last.options;
    const expect = (what: string, isServed: boolean) => {
      this.#world.judged("getOrSet must hit");
      if (!isServed) this.#report(read, `${what} is not served`, `${last.id}`);
    };
    if (overMs < -this.#earlyMs(read)) expect("fresh value", own === undefined && call.value?.source === "cache");
    else if (overMs < staleWhileRevalidateMs && hasWaitUntil(read)) expect("stale value", isHit(call.value));
    else if (overMs < Math.max(staleWhileRevalidateMs, staleIfErrorMs) && own?.result === "error")
      expect("value for errors", isHit(call.value));
  }

  /** How long before a value ends the read may refresh it. */
  #earlyMs(read: Read): number {
    const { startMs, endMs } = read.call;
    const isRecent = ({ call }: Read) => call.startMs <= endMs && call.endMs >= startMs - POPULAR.ms;
    const hits = boundOf(read) > 0 ? this.#reads.filter((other) => isRecent(other) && boundOf(other) > 0).length : 0;
    return Math.max(30_000 * (read.options.earlyRefresh ?? 0), hits >= POPULAR.hits ? POPULAR.ms : 0);
  }

  #checkSharing(read: Read, own: Load): void {
    const isLeading = (load: Load) => (load.isFallback ? this.#leadsInOutage(load) : this.#isLeading(load));
    if (!isLeading(own)) return;
    const isExclusive =
      own.startMs < read.call.startMs + msOf(read, "leaseMs") &&
      this.#isOrderly(read, own.startMs) &&
      !this.#mayChange(read.call.startMs, own.startMs);
    if (isExclusive) this.#world.judged("only one loader runs");
    for (const other of this.#loads) {
      const { read: rival, call } = other;
      if (rival === undefined || other.id >= own.id || stoppedMs(other) <= own.startMs || !isLeading(other)) continue;
      const fromMs = Math.min(call.startMs, read.call.startMs);
      // A load that stores nothing may release all its waiting callers together.
      const releases = ({ result, endMs }: Load) =>
        result !== "error" && endMs >= fromMs - SLACK_MS && endMs <= own.startMs;
      if (this.#loads.some(releases)) continue;
      if (own.isFallback && other.isFallback) {
        const isShared =
          isSameIsolate(read.visit, rival.visit) && read.route === rival.route && [read, rival].every(knowsHome);
        const isRevoked = this.#mayAcknowledge(call.isolate, fromMs, own.startMs);
        if (isShared && !isRevoked) this.#report(read, "second load in an outage", `${own.id} beside ${other.id}`);
      } else if (isExclusive && own.startMs < call.startMs + msOf(rival, "leaseMs")) {
        if (!this.#mayChange(fromMs, own.startMs)) this.#report(read, "second load", `${own.id} beside ${other.id}`);
      }
    }
  }

  /**
   * Whether Halo may have acknowledged a write to the isolate, which ends its shared loads (docs/reference/outages.md).
   * The store of a loaded value is such a write, even in another home.
   */
  #mayAcknowledge(isolate: object, fromMs: number, untilMs: number): boolean {
    const mayStore = ({ call, result, isFallback, endMs }: Load) =>
      call.isolate === isolate &&
      /value|nothing/.test(result) &&
      !(isFallback && endMs === call.endMs) &&
      endMs <= untilMs &&
      endMs + STORE_MS >= fromMs;
    const mayChange = ({ call }: Change) => call.isolate === isolate && mayApply(call, fromMs, untilMs);
    return this.#allChanges.some(mayChange) || this.#allLoads.some(mayStore);
  }

  /** Whether its caller still had time to wait, and has not waited for two other loads. */
  #leadsInOutage({ read, call, startMs, id }: Load): boolean {
    const isAwaited = (load: Load) =>
      load.id < id && stoppedMs(load) >= call.startMs - SLACK_MS && stoppedMs(load) <= startMs;
    return (
      read !== undefined &&
      startMs < call.startMs + longestWaitMs(read) - 10 &&
      this.#loads.filter(isAwaited).length < 2
    );
  }

  /** A caller waits only while a loader runs, and for a second one only if the first has failed. */
  #checkWait(read: Read, waitEndMs: number): void {
    const { startMs } = read.call;
    if (waitEndMs - startMs < SLACK_MS || !this.#isOrderly(read, waitEndMs)) return;
    if (this.#rivals(read, waitEndMs).some((one) => isCancelled(one.visit, hasWaitUntil(one), waitEndMs))) return;
    this.#world.count("getOrSet waits");
    const others = this.#loads.filter((load) => load.read && load.read !== read && load.startMs <= waitEndMs);
    const idleMs = SLACK_MS + this.#barredMs(read, waitEndMs);
    if (waitEndMs - startMs >= idleMs && others.every((load) => stoppedMs(load) < waitEndMs - idleMs))
      this.#report(read, "waits without a load");
    const first = others.find((load) => load.result !== "error" && load.endMs > startMs && this.#isLeading(load));
    if (first === undefined || first.endMs > waitEndMs - SLACK_MS || this.#mayChange(first.call.startMs, waitEndMs))
      return;
    // The release of a lease that has expired tells the shard nothing.
    if (first.read && first.endMs - first.startMs > msOf(first.read, "leaseMs") - SLACK_MS) return;
    if (first.result !== "value") this.#report(read, "queues after a load that stores nothing", `${first.id}`);
    else if (this.#storedMs(first) < waitEndMs && expiryMs(first, first.endMs) > waitEndMs)
      this.#report(read, "waits for a stored value", `${first.id}`);
  }

  #checkFallback(read: Read, waitEndMs: number): void {
    const { call, options } = read;
    if (options.onUnavailable === "throw") return;
    if (call.error !== undefined && call.error.name !== "Aborted")
      this.#report(read, "cache throws", call.error.message);
    const replyMs = msOf(read, "fallbackAfterMs") + HOME_LOOKUP_MS;
    // A caller may wait for a lease, and then for the load of its isolate.
    const allowedMs = this.#rivals(read, waitEndMs).length === 0 ? replyMs : 2 * (replyMs + longestWaitMs(read));
    if (waitEndMs - call.startMs > allowedMs + this.#barredMs(read, waitEndMs)) this.#report(read, "falls back late");
  }

  /** How long the read may wait for failed purges of its key, which may have left their barriers up. */
  #barredMs({ call: { startMs } }: Read, waitEndMs: number): number {
    const mayBar = ({ call }: Change) =>
      call.isPurge === true && call.outcome !== "ok" && mayApply(call, startMs - BARRIER_MS, waitEndMs);
    return this.#changes.filter(mayBar).length * BARRIER_MS;
  }

  /** The other callers whose lease may be in force during the wait. */
  #rivals(read: Read, untilMs: number): readonly Read[] {
    return this.#reads.filter((other) => {
      const { call } = other;
      const askedMs = Math.min(call.endMs, call.startMs + longestWaitMs(other));
      const lateMs = call.outcome === "ok" && failureOf(call) === undefined ? SLACK_MS : 20_000;
      return (
        other !== read && call.startMs <= untilMs && askedMs + lateMs + msOf(other, "leaseMs") >= read.call.startMs
      );
    });
  }

  /** Whether no failure can have lost a lease, or left one behind. */
  #isOrderly(read: Read, untilMs: number): boolean {
    return [read, ...this.#rivals(read, untilMs)].every(
      ({ call, visit }) =>
        call.role !== "impatient" &&
        !failureOf(call) &&
        !isExhausted(visit) &&
        isCalm(this.#world, call, call.startMs, untilMs),
    );
  }

  #mayChange(fromMs: number, untilMs: number, load?: Load): boolean {
    return this.#changes.some(({ call, tag }) => {
      const isSpared = load && tag && !load.options.tags?.includes(tag) && this.#confirmedMs(load) < call.startMs;
      return call !== load?.call && !isSpared && mayApply(call, fromMs, untilMs);
    });
  }

  /** When a reply first showed that the value was stored. */
  #confirmedMs({ id, read, call }: Load): number {
    const shown = this.#reads.filter(({ call: { value } }) => value?.value === id && value.version !== undefined);
    return Math.min(...shown.map((one) => one.call.endMs), ...(!read && call.outcome === "ok" ? [call.endMs] : []));
  }

  /** The time by which the value must have been stored. Infinite: it may never have been. */
  #storedMs(load: Load): number {
    const storedMs = this.#storedTimes.get(load) ?? this.#deriveStoredMs(load);
    this.#storedTimes.set(load, storedMs);
    return storedMs;
  }

  #deriveStoredMs(load: Load): number {
    const { read, call, result } = load;
    const [confirmedMs, dueMs] = [this.#confirmedMs(load), load.endMs + SLACK_MS];
    if (read === undefined || result !== "value" || confirmedMs <= dueMs || !this.#isLeading(load)) return confirmedMs;
    // Other keys may refuse the value only if they change while it is being stored.
    if (this.#collisions.some((other) => mayApply(other.call, load.endMs, dueMs))) return confirmedMs;
    const hasLease = call.outcome === "ok" && dueMs < call.startMs + msOf(read, "leaseMs");
    return hasLease && !this.#mayChange(call.startMs, dueMs) && this.#isOrderly(read, dueMs) ? dueMs : confirmedMs;
  }

  #report({ call }: Read, kind: string, detail = ""): void {
    this.#world.violation("a cache caches", kind, `${call.label} ${detail}`, { call });
  }
}
