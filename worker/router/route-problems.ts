// Problems that several routes share. openapi.ts adds those that follow from a route's path, headers, query and body.

export const SHARD_PROBLEMS = ["unavailable", "overloaded", "refused-by-replica"] as const;
export const WRITE_PROBLEMS = [
  ...SHARD_PROBLEMS,
  "idempotency-conflict",
  "unknown-outcome",
  "table-full",
  "storage-full",
  "plan-quota-exceeded",
] as const;
export const TOPOLOGY_PROBLEMS = ["unavailable", "epoch-conflict", "nothing-to-change", "invalid-change"] as const;
