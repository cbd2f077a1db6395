// The ways in which one replica can be faulty without being dead. Storms inject them for a moment, and faulty-replica.ts
// demands progress while one of them lasts.

import type { SeededRandom } from "../support/random.ts";
import { damageLogRow } from "./bit-rot.ts";
import { drawResetFlags, type ResetFlag } from "./call-errors.ts";
import { REPLICA_FAULT_KINDS, type ReplicaFaultKind } from "./replica-fault-kinds.ts";
import type { ReplicaHost } from "./replica-host.ts";

/** What is wrong with a replica. The fault outlives its instances. An absent field means that this part works. */
export interface ReplicaFault {
  /**
   * `full`: refuses writes that need space, so votes are still stored. `read_only`: refuses all writes in the same way.
   * `broken`: writes throw an error that names no limit. `stalled`: writes never become durable.
   */
  readonly storage?: "full" | "read_only" | "broken" | "stalled";
  /** What happens to its own calls. Its replies still arrive. */
  readonly outgoing?: "fail" | "hang";
  /** What happens to calls to it, in place of running. The replies to its own calls still arrive. */
  readonly incoming?: "fail" | "hang" | "reject";
  /** The factor by which its messages, writes and starts take longer. */
  readonly slowdown?: number;
  /** The share of calls in which it is reset, and the flags of the callers' errors. Absent flags: drawn for each call. */
  readonly resets?: { readonly share: number; readonly flags?: readonly ResetFlag[] };
  /** It is only busy, with the calls of `busyWith`. Of the other calls, a share is rejected, and the rest are queued. */
  readonly overload?: { readonly busyWith: string; readonly rejectedShare: number; readonly queueMsMax: number };
}

/** The SQLite of a host neither refuses writes nor has damaged rows: only the stand-in does. */
export function possibleFaults({ sqlite }: ReplicaHost): readonly ReplicaFaultKind[] {
  return REPLICA_FAULT_KINDS.filter((kind) => sqlite === undefined || (kind !== "read_only" && kind !== "damaged"));
}

/** Makes the replica faulty in one of the ways of this kind. Returns a function that ends the fault. */
export function injectFault(host: ReplicaHost, kind: ReplicaFaultKind, random: SeededRandom): () => void {
  if (kind === "damaged") damageLogRow(host, random);
  return beginFault(host, kind, drawFault(kind, random));
}

/** Replaces the replica's fault. Returns a function that ends this fault, and no later one. */
export function beginFault(host: ReplicaHost, name: string, fault: ReplicaFault): () => void {
  host.world.note(host.name, "becomes faulty", name, JSON.stringify(fault));
  host.fault = fault;
  if (fault.storage === "stalled") host.stall();
  return () => {
    if (fault.storage === "stalled") host.endStall();
    if (host.fault === fault) host.fault = undefined;
  };
}

export function drawFault(kind: ReplicaFaultKind, random: SeededRandom): ReplicaFault {
  switch (kind) {
    case "read_only":
      return { storage: random.pick(["full", "full", "read_only", "broken"]) };
    case "damaged":
      return {};
    case "outbound":
      return { outgoing: random.pick(["fail", "fail", "hang"]) };
    case "inbound":
      return { incoming: "fail" };
    case "rejecting":
      return { incoming: "reject" };
    case "hang":
      return random.pick([{ incoming: "hang" }, { incoming: "hang", outgoing: "hang" }, { storage: "stalled" }]);
    case "slow":
      return { slowdown: 10 };
    case "reset":
      return { resets: { share: random.pick([0.3, 1]), ...(random.chance(0.5) && { flags: drawResetFlags(random) }) } };
  }
}
