// The kinds of fault that replica-faults.ts injects, and that coverage.ts counts.

export const REPLICA_FAULT_KINDS = [
  "read_only",
  "damaged",
  "outbound",
  "inbound",
  "rejecting",
  "hang",
  "slow",
  "reset",
] as const;
export type ReplicaFaultKind = (typeof REPLICA_FAULT_KINDS)[number];
