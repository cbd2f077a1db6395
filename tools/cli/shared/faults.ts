// Pure. Describes the faults of replicas, for the command line and the console.

import type { ReplicaView } from "../../../worker/admin/admin-schemas.ts";

const FAULT_TEXTS: Readonly<Record<NonNullable<ReplicaView["fault"]>, string>> = {
  full: "refuses writes: its database is full",
  quota: "refuses writes: the daily quota is used up",
  write_failed: "its writes fail",
  lost_entries: "has lost log entries",
  outbound: "cannot call its peers",
  inbound: "its peers cannot call it",
};

/** Why the replica is not healthy. Undefined: it is healthy. */
export function problemOf({ error, fault }: Pick<ReplicaView, "error" | "fault">): string | undefined {
  return error ?? (fault && FAULT_TEXTS[fault]);
}
