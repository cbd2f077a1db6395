// The phase in which one replica of a healthy cluster is faulty (replica-faults.ts). No single replica may stop its shard,
// so every edge must get writes and strong reads through while the fault lasts. A leader that is only busy is not faulty,
// and must stay the leader.

import { LEADER_ANSWER_MS_MIN } from "../../durable/raft/config.ts";
import type { SeededRandom } from "../support/random.ts";
import { Client } from "./clients.ts";
import { Edge } from "./edge.ts";
import type { Operation } from "./history.ts";
import { hibernateIdleObjects } from "./idle.ts";
import { REPLICA_FAULT_KINDS } from "./replica-fault-kinds.ts";
import { beginFault, injectFault, possibleFaults } from "./replica-faults.ts";
import type { ReplicaHost } from "./replica-host.ts";
import type { World } from "./world.ts";

/**
 * Within so long after a majority is whole, every edge gets a write through to every shard: a client's deadline (5 s) for
 * the request that still met the storm, another for a breaker that waits its longest, and an election. The same bound holds
 * for each write and strong read while one replica is faulty.
 */
export const PROGRESS_MS_MAX = 12_000;
/** `restart_loop` selects a rare case of `reset`: the last leader of a hibernated group is reset in every call. */
export const PHASE_FAULT_KINDS = [...REPLICA_FAULT_KINDS, "busy", "restart_loop"] as const;
export type PhaseFaultKind = (typeof PHASE_FAULT_KINDS)[number];

const GROUP_STATES = ["awake", "quiescent", "hibernated"] as const;
type GroupState = (typeof GROUP_STATES)[number];

/** Each edge writes and reads this often, because a faulty replica may take the leadership back. */
const ROUNDS = 3;
const ROUND_PAUSE_MS_MAX = 1_000;
const RETRY_MS = 50;
/** After HALO_QUIESCE_MS, the time in which the followers learn that their group is quiescent. */
const QUIESCE_MARGIN_MS = 1_500;
/** Longer than several election timeouts. */
const BUSY_MS = 4_000;
/** Above the numbers of all other clients. */
const BUSY_CLIENT = 900;

interface Surroundings {
  readonly world: World;
  /** One client for each edge. */
  readonly probers: readonly Client[];
  readonly history: Operation[];
}

export class FaultyReplicaPhase {
  readonly #world: World;
  readonly #surroundings: Surroundings;
  readonly #random: SeededRandom;
  readonly #shard: number;
  readonly #key: string;

  /** `key`: a key of the shard. All replicas must have converged. */
  constructor(surroundings: Surroundings, shard: number, key: string) {
    this.#world = surroundings.world;
    this.#surroundings = surroundings;
    this.#random = this.#world.random.fork("faulty replica");
    this.#shard = shard;
    this.#key = key;
  }

  async run(): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    if (this.#hosts.length < 3) return;
    if (!(await this.#demandProgress(1, "in a healthy group"))) return;
    world.resumeQuiet();
    const leader = this.#leader;
    if (leader === undefined) return;
    const chosen = world.config.onlyFault ?? random.pick([...possibleFaults(leader), "busy" as const]);
    const isLoop = chosen === "restart_loop";
    const kind = isLoop ? "reset" : chosen;
    if (kind === "busy") return this.#demandNoElection(leader);
    if (!possibleFaults(leader).includes(kind)) return;

    await this.#idleUntil(isLoop ? "hibernated" : random.pick(GROUP_STATES));
    const lastLeader = this.#leader ?? leader;
    const followers = this.#hosts.filter((host) => host !== lastLeader);
    // Damage from the storm may still be undiscovered, and would be a second fault.
    const damaged = this.#hosts.find(({ hasRotted }) => hasRotted);
    const victim = damaged ?? (isLoop || random.chance(2 / 3) ? lastLeader : random.pick(followers));
    const role = victim === lastLeader ? "leader" : "follower";
    const state = this.#state;
    const endFault = isLoop ? beginFault(victim, kind, { resets: { share: 1 } }) : injectFault(victim, kind, random);
    const situation = `while ${victim.name} (${role}, group ${state}) has the fault ${kind} ${JSON.stringify(victim.fault)}`;
    if (!(await this.#demandProgress(ROUNDS, situation))) return;
    world.coverage.count(`progress with a faulty ${role}: ${kind}`);
    world.coverage.count(`progress with a faulty ${role}: group ${state}`);
    if (random.chance(0.5)) {
      await this.#idleUntil("hibernated");
      if (!(await this.#demandProgress(1, `${situation}, after an idle time`))) return;
      world.coverage.count("progress with a faulty replica after an idle time");
    }
    endFault();
  }

  get #hosts(): readonly ReplicaHost[] {
    return this.#world.listedHostsOf(this.#shard);
  }

  get #leader(): ReplicaHost | undefined {
    return this.#hosts.find(({ current }) => current?.role === "leader" && current.core.status.term === this.#term);
  }

  /** The highest term that a replica has stored. */
  get #term(): number {
    return Math.max(...this.#hosts.map(({ disk }) => disk.hardState.term));
  }

  get #state(): GroupState {
    const leader = this.#leader?.current;
    if (leader === undefined) return "hibernated";
    return leader.core.status.quiescent ? "quiescent" : "awake";
  }

  async #idleUntil(state: GroupState): Promise<void> {
    if (state === "awake") return;
    const { config, loop } = this.#world;
    await loop.run(loop.nowMs + config.timing.quiesceAfterMs + QUIESCE_MARGIN_MS);
    if (state === "quiescent") return;
    hibernateIdleObjects(this.#world);
    if (this.#random.chance(0.5)) for (const { residence } of this.#hosts) residence.leaveHost();
  }

  /** Returns whether every edge has had its writes and strong reads in time, and no checker has failed. */
  async #demandProgress(rounds: number, situation: string): Promise<boolean> {
    const { checks, loop } = this.#world;
    const { probers } = this.#surroundings;
    const succeed = async (what: string, request: () => Promise<Operation>): Promise<void> => {
      const cancel = loop.after(PROGRESS_MS_MAX, () =>
        checks.report("progress", `no ${what} succeeded within ${PROGRESS_MS_MAX} ms ${situation}`),
      );
      while ((await request()).outcome !== "ok") await this.#pause(RETRY_MS);
      cancel();
    };
    const probes = probers.map(async (prober, edge) => {
      for (let round = 0; round < rounds; round++) {
        if (round > 0) await this.#pause(this.#random.between(0, ROUND_PAUSE_MS_MAX));
        // A strong read needs no leader in a hibernated group, so it matters which request comes first.
        for (const isWrite of this.#random.shuffled([true, false])) {
          if (isWrite) await succeed(`write of edge ${edge}`, () => prober.probe(this.#key));
          else await succeed(`strong read of edge ${edge}`, () => prober.read(this.#key, "strong"));
        }
      }
    });
    return this.#runUntil(Promise.all(probes), rounds * (2 * PROGRESS_MS_MAX + ROUND_PAUSE_MS_MAX));
  }

  /** One more edge keeps the leader committing. The platform rejects or queues the calls of all other edges and replicas. */
  async #demandNoElection(leader: ReplicaHost): Promise<void> {
    const [world, random, key] = [this.#world, this.#random, this.#key];
    const { checks, loop } = world;
    const { history, probers } = this.#surroundings;
    const edge = new Edge(world, probers.length, random.fork("edge"), leader.options.region);
    const writer = new Client(world, BUSY_CLIENT, [edge], [key], random.fork("client"), history);
    // Even isolated requests wake the group from here on, as the requests of an overloaded shard would.
    world.endQuiet();
    const startMs = loop.nowMs;
    if (!(await this.#runUntil(writer.probe(key), PROGRESS_MS_MAX)) || this.#leader !== leader) return;
    // A distant writer leaves the leader idle between its writes. An idle leader that rejects calls is faulty, not busy.
    if (loop.nowMs - startMs + RETRY_MS > LEADER_ANSWER_MS_MIN) return;
    const [term, endMs] = [this.#term, loop.nowMs + BUSY_MS];
    const overload = {
      busyWith: edge.name,
      rejectedShare: random.pick([0, 0.5, 0.9, 1]),
      queueMsMax: random.pick([100, 500, 2_000]),
    };
    const endFault = beginFault(leader, "busy", { overload });
    const work = [writer, ...probers].map(async (client) => {
      while (loop.nowMs < endMs) {
        await (client === writer || random.chance(0.5) ? client.probe(key) : client.read(key, "strong"));
        await this.#pause(RETRY_MS);
      }
    });
    await loop.run(endMs);
    endFault();
    if (this.#term === term) world.coverage.count("busy leader stayed the leader");
    else {
      const what = `${leader.name} was only busy ${JSON.stringify(overload)}`;
      checks.report("overload causes no election", `${what}, and the term rose from ${term} to ${this.#term}`);
    }
    await this.#runUntil(Promise.all(work), 2 * PROGRESS_MS_MAX);
  }

  /** Runs events until `work` has ended, for at most `ms`. Returns false if a checker has failed. */
  async #runUntil(work: Promise<unknown>, ms: number): Promise<boolean> {
    const { checks, loop } = this.#world;
    let isWaiting = true;
    work.then(() => isWaiting && loop.stop(), checks.failed);
    if (checks.violations.length === 0) await loop.run(loop.nowMs + ms);
    isWaiting = false;
    return checks.violations.length === 0;
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.loop.after(ms, resolve));
  }
}
