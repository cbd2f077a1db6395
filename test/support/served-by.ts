// Parses the Halo-Served-By header (worker/http/served-by.ts).

import type { ReplicaRole, ServedBy } from "../../durable/wire/protocol.ts";

const MEMBER = /(?:^|, )([a-z]+)=([a-z0-9_-]+)/g;
const ROLES: ReadonlySet<string> = new Set<ReplicaRole>(["leader", "follower", "candidate", "learner"]);

/** Parses the header. Undefined: it is malformed. */
export function parseServedBy(header: string): ServedBy | undefined {
  const members = new Map<string, string>();
  for (const [, name = "", value = ""] of header.matchAll(MEMBER)) members.set(name, value);
  const role = members.get("role") ?? "";
  const [shard, replica, term, index] = ["shard", "replica", "term", "index"].map((name) =>
    Number.parseInt(members.get(name) ?? "", 10),
  );
  if (shard === undefined || replica === undefined || term === undefined || index === undefined) return undefined;
  if (!ROLES.has(role) || !Number.isSafeInteger(shard + replica + term + index)) return undefined;
  return { shard, replica, role: role as ReplicaRole, term, index };
}
