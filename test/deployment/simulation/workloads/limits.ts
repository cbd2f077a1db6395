// Rate limits. No failure lets one allow more than its limit, and only a failure makes one refuse early.

import type { RateLimit, RateLimitOptions, RateLimitResult } from "../../../../client/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { checkCircuit, isCalm, mayApply, SLACK_MS } from "./caches.ts";
import type { Workload } from "./workload.ts";

type Algorithm = NonNullable<RateLimit["algorithm"]>;
type Action = NonNullable<RateLimit["action"]>;
type Choice = NonNullable<RateLimitOptions["onUnavailable"]>;

interface Limit {
  readonly name: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly algorithm: Algorithm;
  readonly uses: Use[];
}

interface Use {
  readonly action: Action;
  readonly cost: number;
  readonly call: Call;
  /** Absent: Halo has not decided the call, or it is a purge. */
  result?: RateLimitResult;
}

/** The most that each algorithm allows between two times of the shard's clock. */
const CAPACITY: Readonly<Record<Algorithm, (limit: Limit, fromMs: number, untilMs: number) => number>> = {
  fixed_window: ({ limit, windowMs }, fromMs, untilMs) =>
    limit * (1 + Math.floor(untilMs / windowMs) - Math.floor(fromMs / windowMs)),
  // A request stops counting slightly early.
  sliding_window: ({ limit, windowMs }, fromMs, untilMs) =>
    limit * Math.ceil((untilMs - fromMs) / (windowMs - Math.max(50, windowMs / 256))),
  token_bucket: ({ limit, windowMs }, fromMs, untilMs) => limit * (1 + (untilMs - fromMs) / windowMs),
};

const costOf = (uses: readonly Use[]) => uses.reduce((sum, { cost }) => sum + cost, 0);
const takenBy = ({ action, result, cost }: Use) => (action === "take" && result?.allowed ? cost : 0);

export const limits = (world: World, random: SeededRandom): Workload => new Limits(world, random);

class Limits implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #limits: readonly Limit[];
  readonly #weights: Readonly<Record<Action | "purge", number>>;

  constructor(world: World, random: SeededRandom) {
    const windows = random.shuffled([1_000, 3_000, 8_000, 30_000, 86_400_000]).slice(0, 2 + random.below(2));
    this.#world = world;
    this.#space = world.addSpace("limits");
    this.#weights = { take: 30, refund: random.pick([0, 3]), reset: random.pick([0, 1]), purge: random.pick([0, 0.5]) };
    // Limits with the same name and different windows are counted separately.
    this.#limits = windows.map((windowMs) => ({
      name: random.pick(["ip:1", "user/é"]),
      limit: random.pick([1, 3, 8, 20, 1_000]),
      windowMs,
      algorithm: drawVariant<Algorithm>(random, { fixed_window: 1, sliding_window: 1, token_bucket: 1 }),
      uses: [],
    }));
  }

  async step(visit: Visit): Promise<void> {
    const { random } = visit;
    const [limit, action] = [random.pick(this.#limits), drawVariant(random, this.#weights)];
    if (action === "purge") return this.#purge(visit);
    await this.#use(visit, limit, action);
    // A series of requests makes the leader reserve an allowance.
    for (let left = random.chance(0.06) ? 8 : 0; left > 0; left--) await this.#use(visit, limit, "take");
  }

  async audit(visit: Visit): Promise<void> {
    for (const limit of this.#limits) await this.#use(visit, limit, "take");
  }

  judge(): void {
    for (const limit of this.#limits) {
      for (const use of limit.uses) {
        if (use.result === undefined) continue;
        this.#world.count(`limit ${use.result.allowed ? "allows" : "refuses"}`);
        if (use.result.allowed) this.#checkExcess(limit, use, use.result);
        this.#checkShortage(limit, use, use.result);
        this.#checkRefund(limit, use, use.result);
      }
    }
    checkCircuit(
      this.#world,
      this.#limits.flatMap(({ uses }) => uses.map(({ call }) => call)),
    );
  }

  async #purge(visit: Visit): Promise<void> {
    await visit.call(
      { label: "purge locksAndLimits", space: this.#space, needs: "home", kind: "write", isPurge: true },
      () => visit.client(this.#space).purge({ locksAndLimits: true }),
      (call) => {
        for (const { uses } of this.#limits) uses.push({ action: "reset", cost: 0, call });
      },
    );
  }

  async #use(visit: Visit, { name, uses, ...rule }: Limit, action: Action): Promise<void> {
    const { random } = visit;
    const cost = random.pick([0, 1, 1, 1, 1, 1, 2, Math.ceil(rule.limit / 3)]);
    const onUnavailable = drawVariant<Choice>(random, { throw: 2, allow: 1, refuse: 1 });
    const at = uses.length;
    const options = { onUnavailable, ...(random.chance(0.15) && { idempotencyKey: `${rule.windowMs}-${at}` }) };
    const role = action === "take" && onUnavailable !== "throw" ? "cache" : "store";
    const label = `${action} ${cost} of ${name} (${Object.values(rule).join(" ")})`;
    const isSentOnce = action === "take" && options.idempotencyKey === undefined;
    const spec: CallSpec = { label, space: this.#space, needs: [name], of: "limit", kind: "write", role, isSentOnce };
    const call = await visit.call(
      spec,
      () => visit.client(this.#space).rateLimit(name, { ...rule, cost, action }, options),
      (begun) => uses.push({ action, cost, call: begun }),
    );
    const { value } = call;
    if (role === "cache" && call.endMs - call.startMs > SLACK_MS) this.#report(call, "falls back late");
    if (value !== undefined && value.error === undefined) (uses[at] as Use).result = value;
    else if (value?.allowed !== (role === "cache" ? onUnavailable === "allow" : undefined))
      this.#report(call, "onUnavailable is not followed");
  }

  /** What was allowed since any earlier call, and what is said to remain, fit into the limit together. */
  #checkExcess(limit: Limit, use: Use, { remaining }: RateLimitResult): void {
    const { call } = use;
    const ended = limit.uses.filter((one) => takenBy(one) > 0 && one.call.endMs <= call.endMs);
    const returns = limit.uses.filter(({ action }) => action !== "take");
    let [all, earlier] = [0, 0];
    for (const one of ended.toReversed()) {
      const fromMs = Math.min(one.call.startMs, call.startMs);
      const returned = returns.filter((other) => mayApply(other.call, fromMs, call.endMs));
      if (returned.some(({ action }) => action === "reset")) return;
      if (all === 0) this.#world.judged("a limit is not exceeded");
      all += one.cost;
      if (one === use || one.call.endMs <= call.startMs) earlier += one.cost;
      const capacity = CAPACITY[limit.algorithm](limit, fromMs - 1, call.endMs + this.#world.skewMs + 1);
      const total = Math.max(all, earlier + remaining) - costOf(returned);
      if (total <= capacity) continue;
      this.#world.violation("safety", "limit is exceeded", `${call.label}: ${total} of ${capacity}`, { call });
      return;
    }
  }

  /** No more is in use than the other calls can have taken. */
  #checkShortage({ limit, windowMs, algorithm, uses }: Limit, use: Use, result: RateLimitResult): void {
    const [world, { call }] = [this.#world, use];
    const nowMs = call.startMs - world.skewMs - 1;
    // An isolate may repeat its refusal after a reset through another one.
    const knowsResets = result.allowed || (world.edges.length === 1 && world.health.during(0, nowMs).length === 0);
    const reset = uses.findLast((one) => one.action === "reset" && one.call.outcome === "ok" && one.call.endMs < nowMs);
    const horizonMs = {
      fixed_window: Math.floor(nowMs / windowMs) * windowMs - world.skewMs,
      sliding_window: nowMs - windowMs,
      token_bucket: nowMs - 3 * windowMs,
    }[algorithm];
    const fromMs = Math.max(horizonMs, knowsResets ? (reset?.call.startMs ?? 0) : 0, uses[0]?.call.startMs ?? 0);
    if (!this.#isCalm(call, fromMs)) return;
    const lastMs = (one: Use) => (one.result ? one.call.endMs : one.call.startMs + 3 * SLACK_MS);
    const takes = uses.filter(
      (one) => one.action === "take" && one.result?.allowed !== false && one.call.startMs <= call.endMs,
    );
    const refill = (ms: number) => (algorithm === "token_bucket" ? (Math.max(0, nowMs - ms) * limit) / windowMs : 0);
    const since = (ms: number) => costOf(takes.filter((one) => lastMs(one) >= ms)) - refill(ms);
    const debt = algorithm === "token_bucket" && fromMs === horizonMs ? limit : 0;
    const most = Math.max(
      0,
      debt + since(fromMs),
      ...takes
        .map(lastMs)
        .filter((ms) => ms >= fromMs)
        .map(since),
    );
    const used = limit - (result.allowed ? result.remaining : use.cost - 1);
    world.judged("a limit does not count too much");
    if (used > Math.ceil(most)) this.#report(call, "limit counts too much", `${used} instead of ${most}`);
  }

  /** A refund or reset that no other call overlaps gives back what it says. */
  #checkRefund({ limit, uses }: Limit, use: Use, { remaining }: RateLimitResult): void {
    const { call, action, cost } = use;
    const before = uses[uses.indexOf(use) - 1];
    if (action === "take" || !before?.result?.allowed || before.call.endMs > call.startMs) return;
    const fromMs = before.call.startMs;
    const overlaps = (one: Use) => mayApply(one.call, fromMs - (one.result ? 0 : 3 * SLACK_MS), call.endMs);
    if (uses.filter(overlaps).length > 2 || !this.#isCalm(call, fromMs)) return;
    const least = action === "reset" ? limit : Math.min(limit, before.result.remaining + cost);
    if (remaining < least) this.#report(call, "refund is lost", `${remaining} instead of ${least}`);
  }

  /** A retry from any edge may count twice. */
  #isCalm(call: Call, fromMs: number): boolean {
    return this.#world.edges.every(({ machine }) => isCalm(this.#world, { ...call, edge: machine }, fromMs));
  }

  #report(call: Call, kind: string, detail = ""): void {
    this.#world.violation("a cache caches", kind, `${call.label} ${detail}`, { call });
  }
}
