// Locks, by hand and with `withLock`: one holder at a time, rising fencing tokens, and no needless refusal or loss.

import type { HaloLock, Held, LockLease, LockOptions } from "../../../../client/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawOptions, type OptionTable } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { abortAfter, isCalm, isExhausted, mayApply, namedError, SLACK_MS } from "./caches.ts";
import type { Workload } from "./workload.ts";

const TTL_MS_DEFAULT = 10_000;
/** A request that a fault has delayed arrives within this time after the fault. */
const LATE_MS = 60_000;
/** Impatient callers set those with an empty list. */
const OPTIONS: OptionTable<LockOptions> = {
  ttlMs: [450, 1_500, 4_000, 4_000],
  waitMs: [0, 0, 300, 2_500],
  deadlineMs: [],
  signal: [],
};

/** One caller's use of a lock. */
interface Attempt {
  readonly name: string;
  readonly visit: Visit;
  readonly options: LockOptions;
  /** The first one acquires the lock. */
  readonly calls: Call[];
  /** The client has told its caller that it holds the lock between these times. */
  held?: { readonly token: number; readonly fromMs: number; untilMs: number };
  isReleased?: boolean;
}

export const locks = (world: World, random: SeededRandom): Workload => new Locks(world, random);

class Locks implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #names: readonly string[];
  readonly #impatientShare: number;
  readonly #attempts: Attempt[] = [];
  readonly #purges: Call[] = [];

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#space = world.addSpace("locks");
    this.#names = ["job", "a/é", "{t}1", "{t}2", "x y", "z"].slice(0, 3 + random.below(4));
    this.#impatientShare = random.pick([0, 0.08]);
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    if (!random.chance(0.03)) return this.#use(visit, random.pick(this.#names));
    // A purge of all values leaves the locks alone.
    const scope = random.pick(["all", "locksAndLimits"]);
    return visit.call(
      { label: `purge ${scope}`, space: this.#space, needs: "home", kind: "write", isPurge: true },
      () => visit.client(this.#space).purge({ [scope]: true }),
      (call) => scope !== "all" && this.#purges.push(call),
    );
  }

  audit(visit: Visit): Promise<unknown> {
    return Promise.all(this.#names.map((name) => this.#use(visit, name)));
  }

  judge(): void {
    for (const attempt of this.#attempts) {
      const call = attempt.calls[0] as Call;
      const others = this.#attempts.filter((other) => other !== attempt && other.name === attempt.name);
      if (attempt.held && !this.#mayBePurged(attempt.calls, attempt.held.untilMs))
        this.#world.judged("a lock has one holder");
      for (const other of others) this.#checkPair(other, attempt);
      if (call.error?.name === "HaloLockHeldError") this.#checkRefusal(attempt, call, others);
      const isRenewable = (attempt.options.ttlMs ?? TTL_MS_DEFAULT) >= 2 * SLACK_MS && !isExhausted(attempt.visit);
      if (call.error?.name === "HaloLockLostError" && isRenewable && isCalm(this.#world, call))
        this.#reportLoss(attempt, call);
    }
  }

  async #use(visit: Visit, name: string): Promise<unknown> {
    const { random } = visit;
    const options: LockOptions = {
      ...drawOptions(random, OPTIONS, 0.8),
      ...(random.chance(this.#impatientShare) && { deadlineMs: random.pick([10, 60]) }),
      ...(random.chance(this.#impatientShare) && { signal: abortAfter(visit, random.logarithmic(2, 500)) }),
    };
    const attempt: Attempt = { name, visit, options, calls: [] };
    const halo = visit.client(this.#space, { waitUntil: visit.invocation.waitUntil });
    this.#attempts.push(attempt);
    if (random.chance(0.5))
      return this.#call(attempt, "withLock", () => halo.withLock(name, (held) => this.#work(attempt, held), options));
    const lock = halo.lock(name);
    let lease: LockLease | undefined;
    await this.#call(attempt, "acquire", async () => {
      lease = await lock.acquire(options);
      return lease.token;
    });
    return lease && this.#hold(attempt, lock, lease);
  }

  async #work(attempt: Attempt, { token, signal }: Held): Promise<number> {
    const [world, { visit }] = [this.#world, attempt];
    const held = { token, fromMs: world.nowMs, untilMs: world.nowMs };
    attempt.held = held;
    for (let steps = visit.random.pick([0, 1, 1, 3, 20, 50]); steps > 0 && !signal.aborted; steps--) {
      held.untilMs = world.nowMs;
      await visit.sleep(100);
    }
    attempt.isReleased = true;
    if (visit.random.chance(0.2)) throw namedError("WorkError");
    return token;
  }

  async #hold(attempt: Attempt, lock: HaloLock, lease: LockLease): Promise<void> {
    const [world, { visit }] = [this.#world, attempt];
    const { random } = visit;
    const held = { token: lease.token, fromMs: world.nowMs, untilMs: world.nowMs + lease.leftMs };
    const checkKept = (call: Call, isLost: boolean, untilMs = held.untilMs) => {
      if (isLost && call.endMs < untilMs - world.skewMs - 2) this.#reportLoss(attempt, call);
    };
    attempt.held = held;
    await visit.sleep(random.logarithmic(10, 2_000));
    if (random.chance(0.4)) {
      const call = await this.#call(attempt, "renew", () => lease.renew());
      checkKept(call, call.error?.name === "HaloLockLostError");
      if (call.outcome === "ok") held.untilMs = world.nowMs + lease.leftMs;
      await visit.sleep(random.logarithmic(10, 2_000));
    }
    if (random.chance(0.2)) {
      const call = await this.#call(attempt, "inspect", () => lock.inspect());
      checkKept(call, call.outcome === "ok" && call.value?.token !== held.token);
    }
    if (random.chance(0.15)) return;
    const { untilMs } = held;
    held.untilMs = Math.min(untilMs, world.nowMs);
    const call = await this.#call(attempt, "release", () => lease.release());
    checkKept(call, call.value === false, untilMs);
    attempt.isReleased = call.value;
  }

  #call<T>({ name, visit, options, calls }: Attempt, method: string, send: () => Promise<T>): Promise<Call<T>> {
    const spec: CallSpec = {
      label: `${method} ${name} ${JSON.stringify(options)}`,
      space: this.#space,
      needs: [name],
      of: "lock",
      kind: method === "inspect" ? "read" : "write",
      role: options.deadlineMs === undefined ? "store" : "impatient",
      expects: ["HaloLockHeldError", "HaloLockLostError", "Aborted", "WorkError"],
    };
    return visit.call(spec, send, (call) => calls.push(call));
  }

  #checkPair({ held: first, calls }: Attempt, { held, calls: [call] }: Attempt): void {
    if (first === undefined || held === undefined || call === undefined) return;
    const report = (kind: string) =>
      this.#world.violation("safety", kind, `${call.label}: token ${held.token} after ${first.token}`, { call });
    if (first.token === held.token || (first.fromMs < call.startMs && first.token > held.token))
      report("fencing token does not rise");
    const overlaps = first.token < held.token && held.fromMs < first.untilMs - this.#world.skewMs - 1;
    if (overlaps && !this.#mayBePurged(calls, held.fromMs)) report("two holders of a lock");
  }

  #checkRefusal({ options: { waitMs = 0 } }: Attempt, call: Call, others: readonly Attempt[]): void {
    const report = (kind: string) => this.#world.violation("a cache caches", kind, call.label, { call });
    if (call.endMs < call.startMs + waitMs - 10) report("lock is refused before waitMs");
    const fromMs = call.startMs + (isCalm(this.#world, call) ? Math.max(0, waitMs - SLACK_MS / 2) : 0);
    const holders = others.filter((other) => this.#mayHold(other, fromMs, call.endMs));
    this.#world.judged("a free lock is not refused");
    if (holders.length === 0) report("free lock is refused");
  }

  #mayHold({ calls, options, visit, held, isReleased }: Attempt, fromMs: number, untilMs: number): boolean {
    const [world, first, last] = [this.#world, calls[0] as Call, calls.at(-1) as Call];
    if (first.startMs > untilMs || first.error?.name === "HaloLockHeldError") return false;
    if (isReleased && last !== first) return last.endMs >= fromMs;
    const ttlMs = (options.ttlMs ?? TTL_MS_DEFAULT) + world.skewMs + 1;
    const hasReturned = Number.isFinite(last.endMs);
    const endMs = hasReturned ? last.endMs : Math.max(last.startMs, visit.leftMs ?? last.endMs) + SLACK_MS;
    if (!isCalm(world, first, first.startMs, endMs + SLACK_MS)) {
      const sinceMs = fromMs - ttlMs - LATE_MS;
      return endMs >= sinceMs || !isCalm(world, first, sinceMs, untilMs);
    }
    if (this.#purges.some((one) => one.outcome === "ok" && one.startMs > endMs + SLACK_MS && one.endMs < fromMs))
      return false;
    // The client releases the lock after the work, and after a call that has given up.
    // A visitor that leaves while it waits gets no lock.
    const isFreed = !isExhausted(visit) && (held === undefined || (hasReturned && isReleased));
    return endMs + (isFreed ? SLACK_MS : ttlMs + (last.outcome === "ok" ? 0 : SLACK_MS)) >= fromMs;
  }

  #mayBePurged([first]: readonly Call[], untilMs: number): boolean {
    return this.#purges.some((purge) => mayApply(purge, first?.startMs ?? 0, untilMs));
  }

  #reportLoss({ calls }: Attempt, call: Call): void {
    if (!this.#mayBePurged(calls, call.endMs))
      this.#world.violation("safety", "lock is lost early", call.label, { call });
  }
}
