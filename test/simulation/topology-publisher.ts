// Publishes topology changes, so that the checkers can watch slot moves and membership changes from inside the replicas.
// The production code plans each change. The Directory, the autopilot and the cron trigger run in test/deployment/simulation/.
//
// Slots that no client uses show nothing when they move, and there are a thousand of them: their moves are recorded as done in
// the moment in which they are planned, as if the log of their source had reported it. So plans are as large as they really
// are, and a run moves the few slots that matter.

import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { publishChange, type TellReplica, tellSources } from "../../durable/wire/stubs/topology-changes.ts";
import type { ChangeReply, PublishReply } from "../../durable/wire/topology-replies.ts";
import { withCompleted } from "../../routing/topology/slot-moves.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { successorProblem, type TopologyChange } from "../../routing/topology/topology-change.ts";
import { parseTopology } from "../../routing/topology/topology-parser.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import type { Instance } from "./instance.ts";
import type { Caller } from "./rpc.ts";
import { DIRECTORY, type World } from "./world.ts";

const TELL_DEADLINE_MS = 2_000;

/** Keeps nothing of its own, so its calls wait for nothing. */
export const PUBLISHER: Caller = {
  name: DIRECTORY,
  isAlive: true,
  busyUntilMs: 0,
  whenGateOpens: (send) => send(),
  enter: (run) => run(),
};

export class TopologyPublisher {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  change(change: TopologyChange): Promise<ChangeReply> {
    const ports = {
      read: async () => this.#world.directory,
      publish: async (topology: Topology, epoch: number) => {
        if (change.kind === "resize") this.#world.checks.planned(topology, change.shards);
        return this.#publish(topology, epoch);
      },
      tell: this.#tell,
      status: this.#status,
    };
    return publishChange(ports, change, this.#world.directory.epoch);
  }

  /** Wakes the sources of unfinished moves, and `others`. */
  async wakeSources(others: readonly number[]): Promise<void> {
    await tellSources(this.#tell, this.#world.directory, others);
  }

  /** As directory.ts does it. */
  #publish(topology: Topology, expectedEpoch: number): PublishReply {
    const { directory, checks } = this.#world;
    if (expectedEpoch !== directory.epoch) return { status: "epoch_conflict", current: directory };
    const parsed = parseTopology(topology);
    const problem = parsed.ok ? successorProblem(directory, topology) : parsed.problem;
    if (problem !== undefined) {
      checks.report("placement", `a planned document is none that the Directory takes: ${problem}`);
      return { status: "invalid", problem };
    }
    const recorded = withCompleted(topology, this.#unusedMoves(topology));
    if (!recorded.ok) throw new Error(recorded.problem);
    this.#world.publish(recorded.topology);
    return { status: "ok", topology: recorded.topology };
  }

  #unusedMoves({ moves = [] }: Topology) {
    const used = new Set(this.#world.movingSlots);
    return moves.filter(({ slot }) => !used.has(slot));
  }

  readonly #tell: TellReplica = async (replica, epoch) => {
    const told = callInTime(this.#world, replica, `epoch ${epoch} is there`, TELL_DEADLINE_MS, async (instance) => {
      await instance.topologyChanged(epoch);
      return true;
    });
    return (await told) ?? false;
  };

  readonly #status = (replica: ReplicaView): Promise<ReplicaStatus | undefined> =>
    callInTime(this.#world, replica, "status", TELL_DEADLINE_MS, (instance) =>
      instance.replica.status({ wantsUsage: true }),
    );
}

/** Calls a replica from the Directory's machine. Returns undefined if the call fails, or gets no answer in time. */
export function callInTime<T>(
  { hosts, loop, rpc }: World,
  { name }: ReplicaView,
  label: string,
  deadlineMs: number,
  run: (instance: Instance) => T | Promise<T>,
): Promise<Awaited<T> | undefined> {
  const host = hosts.find(({ options }) => options.name === name);
  if (host === undefined) throw new Error(`no replica ${name}`);
  return new Promise((resolve) => {
    const cancel = loop.after(deadlineMs, () => resolve(undefined));
    const settle = (answer: Awaited<T> | undefined): void => {
      cancel();
      resolve(answer);
    };
    const answered = rpc.call<T>(PUBLISHER, host, { label, kind: "other", isRepeatable: true, run });
    Promise.resolve(answered).then(settle, () => settle(undefined));
  });
}
