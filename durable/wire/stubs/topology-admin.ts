// Connects changes of the topology (topology-changes.ts) to the platform: stubs, deadlines and the Directory.

import { isolateId } from "../../../common/isolate.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { Retry } from "../../../common/time/retry.ts";
import { createTimers } from "../../../common/time/timers.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import type { TopologyChange } from "../../../routing/topology/topology-change.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import { disposed } from "../disposed.ts";
import { ANSWER_DEADLINE_MS } from "../health-protocol.ts";
import { PROTOCOL_VERSION, type ReplicaStatus, type StatusRequest } from "../protocol.ts";
import type { ChangeReply } from "../topology-replies.ts";
import { createDirectoryClient } from "./directory-client.ts";
import { type HaloEnv, jurisdictionOf, stubOf } from "./namespaces.ts";
import { type PlacementSearchPorts, PROBE_DEADLINE_MS } from "./placement-search.ts";
import { sendProbe } from "./probe.ts";
import { type ChangeConditions, publishChange, tellSources } from "./topology-changes.ts";

/**
 * How long to wait for a replica that is told of a change. If it does not answer in time, it learns of the change from
 * its peers.
 */
const TELL_DEADLINE_MS = 2_000;

const ONCE: Retry = (call) => call();

/**
 * Carries out an operator's change, in a Worker. `expectedEpoch`: epoch of the topology on which the operator based the decision.
 */
export function changeTopology(
  env: HaloEnv,
  cluster: string,
  change: TopologyChange,
  expectedEpoch: number,
  conditions?: ChangeConditions,
): Promise<ChangeReply> {
  const { read, publish } = createDirectoryClient(env, cluster);
  const timers = createTimers();
  const ports = {
    read,
    publish,
    tell: tellOn(env, timers),
    status: statusOn(env, timers),
    placementSearch: placementSearchPortsOn(env, timers),
  };
  return publishChange(ports, change, expectedEpoch, { ...conditions, jurisdiction: jurisdictionOf(env) });
}

export function placementSearchPortsOn(env: HaloEnv, timers: ReplicaTimers): PlacementSearchPorts {
  return {
    now: () => timers.now(),
    probe: (target, request) => inTime(sendProbe(env, target, request), PROBE_DEADLINE_MS, timers),
  };
}

export function wakeSources(env: HaloEnv, topology: Topology, others?: readonly number[]): Promise<void> {
  return tellSources(tellOn(env, createTimers()), topology, others);
}

export function tellOn(
  env: HaloEnv,
  timers: ReplicaTimers,
  retry = ONCE,
): (replica: ReplicaView, epoch: number) => Promise<boolean> {
  return async (replica, epoch) => {
    const told = retry(() => stubOf(env, replica).topologyChanged(replica.name, epoch));
    return (await inTime(told, TELL_DEADLINE_MS, timers, () => "silent")) !== "silent";
  };
}

/**
 * Returns a function that asks a replica for its status. That function yields undefined if the replica does not answer
 * in time.
 */
export function statusOn(
  env: HaloEnv,
  timers: ReplicaTimers,
  wanted: Pick<StatusRequest, "recounts" | "testsWrite" | "wantsColo" | "wantsStates" | "wantsUsage"> = {},
  retry = ONCE,
): (replica: ReplicaView) => Promise<ReplicaStatus | undefined> {
  return (replica) => {
    const request = { v: PROTOCOL_VERSION, to: replica.name, isolate: isolateId(), ...wanted };
    const status = retry(() => stubOf(env, replica).status(request).then(disposed));
    return inTime(status, ANSWER_DEADLINE_MS, timers);
  };
}
