// Injects faults at random times. Each run has only a few kinds, as in swarm testing (Groce et al., 2012). With all kinds
// at once, no shard would ever be healthy, and most promises would not apply.

import type { ObjectHost } from "../../../support/platform/object-host.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { drawVariant } from "../draw.ts";
import { LOAD_SCALE } from "../releases.ts";
import { votersOf } from "../topologies.ts";
import type { World } from "../world.ts";
import { CALLER_FAULTS, limitCapacity } from "./callers.ts";
import type { FaultKind } from "./kinds.ts";
import { NETWORK_FAULTS } from "./network.ts";
import { OBJECT_FAULTS } from "./objects.ts";
import { OPERATIONS } from "./operations.ts";
import { RELAY_FAULTS } from "./relays.ts";
import { type Fault, objectsOf, type Strike } from "./strike.ts";

const FAULTS: Readonly<Record<FaultKind, Fault>> = {
  ...OBJECT_FAULTS,
  ...NETWORK_FAULTS,
  ...RELAY_FAULTS,
  ...OPERATIONS,
  ...CALLER_FAULTS,
  /** No request arrives, so that groups quiesce and objects hibernate. The traffic looks for this record. */
  pause: ({ briefMs, record }) => record([], "delay", "", briefMs),
};

export const FAULT_KINDS = Object.keys(FAULTS) as readonly FaultKind[];

/** How often a kind is drawn. Default: 1. */
const WEIGHTS: Partial<Record<FaultKind, number>> = {
  edge_route: 2,
  lost_voter: 2,
  lost_directory: 2,
  new_objects_fail: 2,
  faulty_replica: 3,
  crash: 2,
  shard_outage: 2,
  damage: 2,
  early_end: 3,
  lost_replies: 2,
  error_rate: 2,
  // Only the runs with small crowds draw these, in addition to their other kinds.
  dead_relay: 0,
  slow_relay: 0,
};

/** The kinds that change the topology. */
const CHANGES: readonly FaultKind[] = ["resize", "scale", "replace"];

export class Storm {
  readonly kinds: readonly FaultKind[];
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  /** The share of outages that last until after the next interlude. */
  readonly #lastingShare: number;
  /** In half of the runs, all faults of a shard hit the same voter, so that the shard keeps its majority. By shard. */
  readonly #victims: Map<string, ObjectHost> | undefined;
  /** Each ends an outage. */
  readonly #ends = new Set<() => void>();
  readonly #running: Promise<unknown>[] = [];
  /** When each replica last sent entries or a heartbeat. */
  readonly #ledAtMs = new Map<string, number>();

  /** `kinds` replace the drawn faults, and `further` are added to them. */
  constructor(world: World, kinds?: readonly FaultKind[], further: readonly FaultKind[] = []) {
    const random = world.random.fork("storm");
    const weights = Object.fromEntries(FAULT_KINDS.map((kind) => [kind, WEIGHTS[kind] ?? 1]));
    const drawn = Array.from({ length: random.pick([0, 1, 1, 2, 2, 2, 3, 3, 5]) }, () => drawVariant(random, weights));
    // A change of the topology meets every feature and every other fault.
    if (random.chance(0.4)) drawn.push(random.pick(CHANGES));
    const relays = random.fork("relays");
    if (world.hasSmallCrowds) drawn.push(...(["dead_relay", "slow_relay"] as const).filter(() => relays.chance(0.4)));
    this.kinds = kinds ?? ([...new Set([...drawn, ...further])] as FaultKind[]);
    this.#world = world;
    this.#random = random;
    this.#everyMs = random.logarithmic(3_000, 25_000);
    this.#lastingShare = random.pick([0, 0.2, 0.8]);
    this.#victims = random.chance(0.5) ? new Map() : undefined;
    const hasLoad = this.kinds.includes("burst") || this.kinds.includes("hot_key");
    limitCapacity(world, hasLoad && world.isScaledDown ? LOAD_SCALE : 1);
    world.onCall.add(({ from, method, args }) => {
      if (method === "receive" && Object(args[1]).kind === "append") this.#ledAtMs.set(from, world.nowMs);
      if (method === "receive" && Object(args[1]).kind === "vote")
        world.health.campaigns.push({ name: from, atMs: world.nowMs });
    });
  }

  get hasOutages(): boolean {
    return this.#ends.size > 0;
  }

  /** Injects faults for `ms`. Some follow each other closely, so that one meets the effects of another. */
  async run(ms: number): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const gapMs = () => random.exponential(random.chance(0.3) ? 500 : this.#everyMs);
    const endMs = world.nowMs + ms;
    const others = this.kinds.filter((kind) => !CHANGES.includes(kind));
    for (let waitMs = random.between(0, ms / 2); world.nowMs + waitMs < endMs; waitMs = gapMs()) {
      await world.sleep(waitMs);
      const kind = this.strike();
      if (kind === undefined || !CHANGES.includes(kind) || random.chance(0.3)) continue;
      await world.sleep(random.logarithmic(50, 4_000));
      this.strike(others);
    }
  }

  /** Injects one fault now, and returns its kind. */
  strike(kinds = this.kinds): FaultKind | undefined {
    if (kinds.length === 0) return undefined;
    const kind = this.#random.pick(kinds);
    const strike = this.#strikeOf(kind, this.#random.fork(`strike ${this.#running.length}`));
    this.#running.push(Promise.resolve(strike && FAULTS[kind](strike)));
    return kind;
  }

  /** Ends all outages, and waits for the faults that end by themselves. */
  async heal(): Promise<void> {
    const world = this.#world;
    for (const end of this.#ends) end();
    await Promise.all(this.#running);
    const ends = world.health.disturbances.map(({ untilMs }) => untilMs).filter(Number.isFinite);
    await world.sleep(Math.max(world.nowMs, ...ends) - world.nowMs);
  }

  #strikeOf(kind: FaultKind, random: SeededRandom): Strike | undefined {
    const world = this.#world;
    const home = random.pick([...world.homes, ...world.calls.slice(-6).map(({ space }) => space.home)]);
    const topology = world.topologies.current(home);
    if (topology === undefined) return undefined;
    const shard = random.pick(topology.shards);
    const objects = objectsOf(world, topology);
    const voters = objects
      .filter(({ name }) => votersOf(topology.cluster, shard).includes(name))
      .sort((left, right) => (this.#ledAtMs.get(right.name) ?? 0) - (this.#ledAtMs.get(left.name) ?? 0));
    const others = objects.filter(({ name }) => !/:r\d:/.test(name));
    const groups = [voters.slice(0, 1), voters.slice(0, 1), voters, others].filter((group) => group.length > 0);
    const briefMs = random.logarithmic(300, 30_000);
    const record = (...[machines, effect, detail = "", lastsMs = 0]: Parameters<Strike["record"]>) => {
      const duration = lastsMs > 0 && Number.isFinite(lastsMs) ? `for ${Math.round(lastsMs)} ms` : "";
      world.count(`fault ${kind}`);
      world.note("fault", [kind, detail, duration, String(machines)].filter(Boolean).join(" "));
      return world.disturb({ kind, machines, effect }, lastsMs);
    };
    const hold: Strike["hold"] = (machines, detail, undo) => {
      const disturbance = record(machines, "outage", detail, Number.POSITIVE_INFINITY);
      const end = () => {
        if (!this.#ends.delete(end)) return;
        disturbance.untilMs = world.nowMs;
        world.note("fault ends", `${kind} ${machines}`);
        undo();
      };
      this.#ends.add(end);
      if (!random.chance(this.#lastingShare)) world.time.after(briefMs, end);
    };
    let victim = random.pick(random.pick(groups));
    if (voters.includes(victim)) {
      victim = voters.find((voter) => voter === this.#victims?.get(`${home} ${shard.shard}`)) ?? victim;
      this.#victims?.set(`${home} ${shard.shard}`, victim);
    }
    return { world, random, home, topology, shard, voters, victim, briefMs, record, hold };
  }
}
