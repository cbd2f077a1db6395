// The cron trigger's sweep (worker/health-check/health-check.ts) over simulated calls, and what it is for: replicas that die for good, which
// nobody but the sweep replaces. It runs on a machine of its own, which can be cut off like any, and changes the topology by the
// operator's path.

import type { HealthCheckRecord } from "../../durable/wire/health-protocol.ts";
import type { ChangeConditions } from "../../durable/wire/stubs/topology-changes.ts";
import { replicaName } from "../../routing/topology/replica-name.ts";
import { withWiped } from "../../routing/topology/retired-shards.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import { type HealthCheckPorts, healthCheck } from "../../worker/health-check/health-check.ts";
import type { Replacement } from "../../worker/health-check/replacement.ts";
import type { ReplacementChecker } from "./checkers/replacements.ts";
import type { Instance } from "./instance.ts";
import { Operator } from "./operator.ts";
import type { SeededRandom } from "./random.ts";
import type { ReplicaHost } from "./replica-host.ts";
import type { Reshaping } from "./reshaping.ts";
import type { Caller } from "./rpc.ts";
import type { HealthCheckConfig } from "./swarm.ts";
import { SWEEPER, type World } from "./world.ts";

/** Shorter than on the platform (ports.ts), as everything is here. */
const ANSWER_DEADLINE_MS = 400;
const PING_DEADLINE_MS = 200;

const CALLER: Caller = {
  name: SWEEPER,
  isAlive: true,
  busyUntilMs: 0,
  whenGateOpens: (send) => send(),
  enter: (run) => run(),
};

class OutOfReachError extends Error {
  override readonly name = "OutOfReachError";
}

export class Sweeping {
  readonly #world: World;
  readonly #config: HealthCheckConfig;
  readonly #reshaping: Reshaping;
  readonly #random: SeededRandom;
  readonly #checker: ReplacementChecker;
  /** Kept by the Directory. */
  #record: HealthCheckRecord | undefined;
  /** Whom the sweep that is under way has reached, and when. */
  readonly #reached = new Map<string, number>();
  /** Tells a sweep's record from that of one before, which the network still holds up. */
  #sweeps = 0;
  isStopped = false;

  constructor(world: World, config: HealthCheckConfig, reshaping: Reshaping, random: SeededRandom) {
    this.#world = world;
    this.#config = config;
    this.#reshaping = reshaping;
    this.#random = random;
    this.#checker = world.checks.replacements;
  }

  begin(): void {
    this.#healthCheckAgain();
    this.#destroyAgain();
  }

  /** Whether the last sweep has found every replica, and every one voting. */
  get isWhole(): boolean {
    const { unreachable = [], underReplicated = [], epoch } = this.#record ?? {};
    const { directory } = this.#world;
    return unreachable.length + underReplicated.length === 0 && epoch === directory.epoch && this.#isWiped(directory);
  }

  /** Whatever removed shards held is gone, but for what is dead with its disk. */
  #isWiped({ cluster, retired = [] }: Topology): boolean {
    const names = retired.flatMap(({ shard, replicas }) =>
      replicas.map((placed) => replicaName({ cluster, shard, ...placed })),
    );
    return this.#world.hosts.every(({ isDestroyed, options }) => isDestroyed || !names.includes(options.name));
  }

  /** One after the other: everything that a sweep waits for has a deadline. */
  #healthCheckAgain(): void {
    const { loop, coverage } = this.#world;
    loop.after(this.#config.everyMs, () => {
      if (this.isStopped) return;
      this.#sweeps++;
      this.#reached.clear();
      const swept = healthCheck(this.#ports(this.#sweeps), this.#config).then(
        ({ underReplicated }) => {
          coverage.count("healthCheck");
          if (underReplicated.length > 0) coverage.count("shard found under-replicated");
        },
        (error) => {
          // A Directory that cannot be reached ends a sweep; the next one comes.
          if (!(error instanceof OutOfReachError)) throw error;
          coverage.count("sweep without a result");
        },
      );
      swept.then(() => this.#healthCheckAgain(), this.#world.checks.failed);
    });
  }

  #destroyAgain(): void {
    this.#world.loop.after(this.#random.exponential(this.#config.destroyMs), () => {
      if (!this.#world.isStormy) return;
      const { shard } = this.#random.pick(this.#world.directory.shards);
      this.#reshaping.maybeDestroy(this.#random.pick(this.#world.listedHostsOf(shard)));
      this.#destroyAgain();
    });
  }

  #ports(healthCheckNumber: number): HealthCheckPorts {
    const { loop } = this.#world;
    return {
      now: () => Math.round(loop.nowMs),
      topology: () => this.#askDirectory(() => this.#world.directory),
      health: () => this.#askDirectory(() => ({ healthCheck: this.#record })),
      record: (record) => this.#askDirectory(() => this.#keep(record, healthCheckNumber)),
      status: async (replica) => {
        const status = await this.#call(replica, "status", (instance) => instance.replica.status());
        if (status !== undefined) this.#reached.set(replica.name, loop.nowMs);
        return status;
      },
      wipe: (replica, epoch) => this.#wipe(replica, epoch),
      settleWiped: (wiped) =>
        this.#askDirectory(() => {
          const { directory } = this.#world;
          const next = withWiped(directory, wiped);
          if (next !== directory) this.#world.publish(next);
        }),
      reaches: (probe, member) =>
        this.#call(probe, `reaches ${member}`, async (instance) => {
          return (await this.#inTime(instance.reaches(member), PING_DEADLINE_MS)) === true;
        }),
      // Replicas report no data centre here, so there is no placement search.
      probe: async () => undefined,
      sleep: (ms) => new Promise((resolve) => loop.after(ms, resolve)),
      noteDecision: async () => undefined,
      wakeUp: (topology, others) =>
        new Operator(this.#world, { tellDeadlineMs: ANSWER_DEADLINE_MS }).watchMoves(topology, others),
      replace: (lost, epoch, conditions) => this.#replace(lost, epoch, conditions),
    };
  }

  async #wipe(replica: ReplicaView, epoch: number): Promise<boolean> {
    const call = this.#world.rpc.call<boolean>(CALLER, this.#hostOf(replica), {
      label: `removed in epoch ${epoch}`,
      kind: "other",
      isRepeatable: true,
      run: (instance) => instance.retire(epoch),
      ifRetired: (host) => host.wipe(),
    });
    return (await this.#inTime(call, ANSWER_DEADLINE_MS)) === true;
  }

  /** What a sweep has seen counts from here on: one that cannot write it down has looked in vain. */
  #keep(record: HealthCheckRecord, healthCheckNumber: number): void {
    if (healthCheckNumber !== this.#sweeps) return;
    this.#record = record;
    for (const { name } of record.faulty) this.#reached.delete(name);
    for (const [name, atMs] of this.#reached) this.#checker.answered(name, atMs);
  }

  async #replace(lost: Replacement, epoch: number, conditions: ChangeConditions) {
    const { checks, coverage, directory, loop } = this.#world;
    if (!this.#reshaping.hasCapacityFor(directory, lost.shard)) return undefined;
    const host = this.#world.listedHostsOf(lost.shard).find(({ options }) => options.replica === lost.replica);
    const onPublished = (): void => {
      coverage.count("replica replaced by a sweep");
      if (host === undefined) checks.report("replacement", `shard ${lost.shard} has no replica ${lost.replica}`);
      else this.#checker.replaced(host.options.name, loop.nowMs, this.#config.replaceAfterMs);
    };
    const options = { ...conditions, tellDeadlineMs: ANSWER_DEADLINE_MS, onPublished };
    const operator = new Operator(this.#world, options);
    const reply = await operator.change({ kind: "replace_replica", ...lost }, epoch);
    if (reply.status === "epoch_conflict") return "conflict";
    return reply.status === "ok" ? reply.topology.epoch : undefined;
  }

  async #askDirectory<T>(answerOf: () => T): Promise<T> {
    const asked = this.#world.askDirectory(CALLER, () => ({ answer: answerOf() }));
    const reply = await this.#inTime(asked, ANSWER_DEADLINE_MS);
    if (reply === undefined) throw new OutOfReachError("the Directory does not answer");
    return reply.answer;
  }

  #call<T>(
    replica: ReplicaView,
    label: string,
    run: (instance: Instance) => T | Promise<T>,
  ): Promise<Awaited<T> | undefined> {
    const { rpc } = this.#world;
    const options = { label, kind: "other", isRepeatable: true, run } as const;
    return this.#inTime(rpc.call<T>(CALLER, this.#hostOf(replica), options), ANSWER_DEADLINE_MS);
  }

  #hostOf({ name }: ReplicaView): ReplicaHost {
    const host = this.#world.hosts.find(({ options }) => options.name === name);
    if (host === undefined) throw new Error(`no replica ${name}`);
    return host;
  }

  /** Undefined: it has failed, or nothing came. */
  #inTime<T>(answer: Promise<T>, ms: number): Promise<Awaited<T> | undefined> {
    return new Promise((resolve) => {
      const cancel = this.#world.loop.after(ms, () => resolve(undefined));
      const settle = (value: Awaited<T> | undefined): void => {
        cancel();
        resolve(value);
      };
      Promise.resolve(answer).then(settle, () => settle(undefined));
    });
  }
}
