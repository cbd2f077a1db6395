// Everything that callers have done to the keys of one namespace in one home, and its comparison with the model.

import type { Lifetime, PurgeScope } from "../../../../../client/index.ts";
import type { Call, Space } from "../../call.ts";
import type { World } from "../../world.ts";
import { ageLimitMs, clockLagMs, countAgeLimit, isOwnEarlier } from "../freshness.ts";
import {
  type Answer,
  afterPurge,
  afterWrite,
  type Context,
  type Entry,
  mayRead,
  NEVER,
  namesKey,
  phasesOf,
  type Span,
  type State,
  slidingExpiry,
  type Write,
} from "./model.ts";
import { type Step, searchStates } from "./search.ts";

/** One call that has sent a write. Without a result, the outcome is that of the call. */
export interface Attempt {
  readonly call: Call;
  result?: Answer | "refused" | "unknown";
}

export interface WriteRecord extends Write {
  /** The client's defaults. */
  readonly defaults: Lifetime;
  /** Several attempts have the same idempotency key. */
  readonly attempts: Attempt[];
}

export interface ReadRecord {
  readonly call: Call;
  readonly boundMs: number;
  readonly covers: (key: string) => boolean;
  /** The entries that it has found. */
  readonly found: ReadonlyMap<string, Answer>;
  /** A listing renews no lifetime. A `count` has its result in `call`. */
  readonly listing?: "scan" | "count";
  readonly maxStaleMs?: number;
  readonly slice?: readonly number[] | undefined;
}

/** The settings of the namespace. */
type HistorySettings = { readonly ttlMs?: number; readonly evict?: boolean };

type CallStep = Step<State> & { readonly call: Call; readonly answer?: Answer | undefined };

/** How far a clock may be from the true time without any skew, because it advances only with events. */
const CLOCK_ERROR_MS = 50;
/** The time in which a message or a write in the background arrives, without faults and with them. */
const LAG_MS = { healthy: 1_500, disturbed: 30_000 };
/** docs/reference/edge-cases.md: with more soft purges than this, a stale window may end early. */
const EXACT_SOFT_PURGES = 4;

export const resultOf = ({ call, result }: Attempt) => result ?? (call.outcome === "refused" ? "refused" : "unknown");
const isAnswered = ({ kind, outcome }: Call) => kind === "read" && outcome === "ok";

export class History {
  readonly space: Space;
  readonly writes: WriteRecord[] = [];
  readonly reads: ReadRecord[] = [];
  /** The value of a call says whether all homes that it should cover have confirmed. */
  readonly purges: { readonly call: Call<boolean>; readonly scope: PurgeScope }[] = [];
  readonly #world: World;
  readonly #settings: HistorySettings;
  /** The times at which evictable values may be evicted. */
  #evictions: readonly Span[] = [];
  /** For each count: the keys that it may have included, and those that it may have left out. */
  readonly #counted = new Map<ReadRecord, { readonly present: Set<string>; readonly absent: Set<string> }>();

  constructor(world: World, space: Space, settings: HistorySettings) {
    this.#world = world;
    this.space = space;
    this.#settings = settings;
  }

  get keys(): readonly string[] {
    return [
      ...new Set([...this.writes.map(({ key }) => key), ...this.reads.flatMap(({ found }) => [...found.keys()])]),
    ];
  }

  /** A full database evicts only from a shard with a megabyte of data, which takes a large value. */
  judge(hasLargeValue: boolean): void {
    const world = this.#world;
    this.#evictions = world.health.disturbances
      .filter(({ kind }) => kind === "database_full" && hasLargeValue && this.#settings.evict !== false)
      .map(({ fromMs, untilMs }) => [fromMs, untilMs + LAG_MS.disturbed]);
    for (const read of this.reads) {
      if (isAnswered(read.call)) countAgeLimit(world, read.call, read.boundMs);
      if (read.listing === "count" && read.call.outcome === "ok")
        this.#counted.set(read, { present: new Set(), absent: new Set() });
    }
    for (const { attempts } of this.writes) {
      const answered = attempts.filter(({ result }) => typeof result === "object");
      const answers = new Set(answered.map(({ result }) => textOf(result)));
      if (answered.length > 1) world.count("repeated write answered");
      if (answers.size > 1) world.violation("safety", "retry has another result", `${[...answers]}`, answered.at(-1));
    }
    if (!this.keys.map((key) => this.#judgeKey(key)).every(Boolean)) return;
    for (const read of this.#counted.keys()) {
      const problem = this.#countProblem(read);
      if (problem !== undefined) world.violation("safety", "wrong count", problem, read);
    }
  }

  #countProblem(read: ReadRecord): string | undefined {
    const { present, absent } = this.#counted.get(read) ?? {};
    const [least, most] = [this.keys.filter(read.covers).length - (absent?.size ?? 0), present?.size ?? 0];
    const count = Number(read.call.value);
    return count < least || count > most ? `${read.call.label} is ${count}, not ${least} to ${most}` : undefined;
  }

  #search(key: string) {
    const changes = [
      ...this.writes.flatMap((write) => (write.key === key ? this.#writeSteps(write) : [])),
      ...this.purges.flatMap(({ call, scope }) => this.#purgeSteps(call, scope, key)),
    ];
    const spared = this.purges.filter(({ scope }) => !namesKey(scope, key)).map(({ call }): Call => call);
    const made = changes.filter(
      ({ times, answer, call }) => times === "once" && !answer?.problem && !spared.includes(call),
    );
    const reads = this.reads
      .filter((read) => isAnswered(read.call) && read.covers(key))
      .map((read) => ({
        ...this.#readStep(read, key),
        after: made.filter(({ call }) => isOwnEarlier(call, read.call)),
      }));
    const evict = (state: State) => [
      (this.#settings.evict ?? state.entry?.evictable) ? { ...state, entry: undefined } : state,
    ];
    const evictions = this.#evictions.flatMap(([fromMs, untilMs]) =>
      changes.slice(0, 1).map(({ call }): CallStep => ({ call, fromMs, untilMs, times: "any", apply: evict })),
    );
    return searchStates<State, CallStep>({ versionMax: 0 }, [...changes, ...evictions, ...reads], textOf);
  }

  /** Returns whether the whole history of the key is explained. */
  #judgeKey(key: string): boolean {
    const verdict = this.#search(key);
    if (verdict === "undecided") this.#world.violation("simulation", "undecided history", key);
    else if (verdict !== "linearizable") {
      const { call, answer } = verdict.step;
      const kind = `impossible result of a ${call.kind}`;
      const title = `${call.label} (Unix time ${Math.round(call.startMs)} ms) has returned ${textOf(answer)} for the key "${key}", which follows from none of its possible states:`;
      const states = [...new Set(verdict.states.map(textOf))].slice(0, 3);
      this.#world.violation("safety", kind, [title, ...states].join("\n"), { call });
    }
    return verdict === "linearizable";
  }

  #writeSteps(record: WriteRecord): CallStep[] {
    const sent = record.attempts.filter((attempt) => resultOf(attempt) !== "refused");
    if (sent[0] === undefined) return [];
    const answered = sent.find(({ result }) => typeof result === "object");
    const [{ call }, answer] = [answered ?? sent[0], answered?.result as Answer | undefined];
    const [fromMs, untilMs] = [sent[0].call.startMs, answer ? call.endMs : NEVER];
    const context = this.#contextOf(record.key, call, [fromMs, untilMs]);
    const write = { ...record, options: this.#withDefaults(record) };
    const apply = (state: State) =>
      phasesOf(state.entry, context).flatMap((phase) => afterWrite(state, phase, write, answer, context.clock));
    return [{ call, answer, fromMs, untilMs, times: answer ? "once" : "at most once", apply }];
  }

  #withDefaults({ op, options, defaults }: WriteRecord): Write["options"] {
    if (op === "touch" || options.slidingMs !== undefined) return options;
    const ttlMs = options.ttlMs ?? (options.expiresAt === undefined ? defaults.ttlMs : undefined);
    if ((ttlMs ?? options.expiresAt) === undefined) return { ...options, ttlMs: this.#settings.ttlMs };
    return { ...options, ttlMs };
  }

  /** A read with a bound is like a strong one that has begun so much earlier, except for lifetimes. */
  #readStep(read: ReadRecord, key: string): CallStep {
    const { call, boundMs, maxStaleMs, slice } = read;
    const { startMs, endMs } = call;
    const fromMs = startMs - ageLimitMs(this.#world, call, boundMs);
    // A follower's clock is behind by the delay of the leader's last message.
    const behindMs = this.#isCalm(startMs, endMs) ? 300 : 5_000;
    const context = this.#contextOf(key, call, [startMs - clockLagMs(this.#world, call, boundMs) - behindMs, endMs]);
    const answer = read.found.get(key) ?? { exists: false };
    const counted = this.#counted.get(read);
    const matches = (state: State) => {
      const phases = phasesOf(state.entry, context, maxStaleMs);
      if (counted === undefined) return phases.some((phase) => mayRead(state, phase, answer, slice));
      for (const phase of phases) counted[phase === "fresh" || phase === "stale" ? "present" : "absent"].add(key);
      return false;
    };
    return { call, answer, fromMs, untilMs: endMs, times: counted ? "any" : "once", matches };
  }

  /** A purge that has failed may be partly applied. One that meets a moving slot may be applied in both shards. */
  #purgeSteps(call: Call<boolean>, scope: PurgeScope, key: string): CallStep[] {
    const { startMs, endMs, outcome } = call;
    const isExact = this.purges.filter((one) => one.scope.soft).length <= EXACT_SOFT_PURGES;
    const step = (times: CallStep["times"], untilMs: number): CallStep => {
      const { clock } = this.#contextOf(key, call, [startMs, untilMs]);
      return {
        call,
        fromMs: startMs,
        untilMs,
        times,
        apply: (state) => [afterPurge(state, key, scope, clock, isExact)],
      };
    };
    const lateMs = endMs + (this.#isCalm(startMs, endMs) ? 0 : LAG_MS.disturbed);
    if (call.value !== true) return [step("any", outcome === "unknown" ? NEVER : lateMs)];
    const isMoving = this.#world.topologies.during(this.space.home, startMs, lateMs).some(({ moves }) => moves);
    // The keys and the other scopes are separate writes.
    return [step("once", endMs), step("any", isMoving ? lateMs : endMs)];
  }

  #contextOf(key: string, call: Call, [fromMs, untilMs]: Span): Context {
    const clock: Span = [Math.floor(fromMs - CLOCK_ERROR_MS), Math.ceil(untilMs + this.#world.skewMs + CLOCK_ERROR_MS)];
    const expiries = new Map<Span, Span>();
    const expiryOf = (entry: Entry) => {
      if (entry.slidingMs === undefined) return entry.expires;
      const expiry = expiries.get(entry.expires) ?? this.#renewed(key, entry, call, clock);
      expiries.set(entry.expires, expiry);
      return expiry;
    };
    return { clock, expiryOf };
  }

  /** Any other read may have renewed a sliding lifetime. An undisturbed strong hit well before the expiry must have. */
  #renewed(key: string, { expires, touched, slidingMs = 0 }: Entry, observer: Call, clock: Span): Span {
    let [fromMs, untilMs] = expires;
    for (const { call, covers, found, listing, boundMs } of this.reads) {
      if (listing || !covers(key) || call.startMs > clock[1]) continue;
      const isCalm = this.#isCalm(call.startMs, call.endMs + LAG_MS.healthy);
      if (call === observer && isCalm) continue;
      const doneMs = call.endMs + (isCalm ? LAG_MS.healthy : LAG_MS.disturbed);
      const renewed = slidingExpiry([call.startMs - LAG_MS.healthy, doneMs], slidingMs);
      if (call.startMs <= untilMs) untilMs = Math.max(untilMs, renewed[1]);
      const isInTime = touched[1] < call.startMs && doneMs < Math.min(fromMs, clock[0]);
      if (isCalm && isInTime && boundMs === 0 && found.has(key)) fromMs = Math.max(fromMs, renewed[0]);
    }
    return [fromMs, untilMs];
  }

  #isCalm(fromMs: number, untilMs: number): boolean {
    const { health, topologies } = this.#world;
    const isMoving = topologies.during(this.space.home, fromMs, untilMs).some(({ moves }) => moves);
    return !isMoving && health.during(fromMs, untilMs).length === 0;
  }
}

/** A long value is identified by its beginning. */
function textOf(value: unknown): string {
  return JSON.stringify(value, (_, field) => (typeof field === "string" ? field.slice(0, 200) : field));
}
