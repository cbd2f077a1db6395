// Pure. The Halo-Served-By header: which replica answered, and from which position in its log. It is a dictionary
// (RFC 9651):
//
//   Halo-Served-By: shard=0, replica=1, role=leader, term=3, index=42
//
// After a slot has moved, an answer may also reflect positions in the logs of other shards (`Provenance.past`):
//
//   …, past=s3-70_s5-11
//
// New members may be added, so readers must ignore names that they do not know.

import type { ShardPosition } from "../../durable/wire/commands.ts";
import type { Provenance, ReplicaRole } from "../../durable/wire/protocol.ts";

export const SERVED_BY = "Halo-Served-By";

const MEMBER = /(?:^|, )([a-z]+)=([a-z0-9_-]+)/g;
const PLACE = /^s([0-9]+)-([0-9]+)$/;
const ROLES: ReadonlySet<string> = new Set<ReplicaRole>(["leader", "follower", "candidate", "learner"]);

export function servedBy({ shard, replica, role, term, index, past }: Provenance): string {
  const own = `shard=${shard}, replica=${replica}, role=${role}, term=${term}, index=${index}`;
  return past === undefined ? own : `${own}, past=${past.map((place) => `s${place.shard}-${place.index}`).join("_")}`;
}

/** Parses the header. Undefined: it is malformed. */
export function parseServedBy(header: string): Provenance | undefined {
  const members = new Map<string, string>();
  for (const [, name = "", value = ""] of header.matchAll(MEMBER)) members.set(name, value);
  const role = members.get("role") ?? "";
  const [shard, replica, term, index] = ["shard", "replica", "term", "index"].map((name) =>
    Number.parseInt(members.get(name) ?? "", 10),
  );
  if (shard === undefined || replica === undefined || term === undefined || index === undefined) return undefined;
  if (!ROLES.has(role) || !Number.isSafeInteger(shard + replica + term + index)) return undefined;
  const from = { shard, replica, role: role as ReplicaRole, term, index };
  const past = members.get("past");
  return past === undefined ? from : { ...from, past: past.split("_").flatMap(placeIn) };
}

/** Returns one position, or none if the text is malformed. */
function placeIn(text: string): readonly ShardPosition[] {
  const found = PLACE.exec(text);
  return found === null ? [] : [{ shard: Number(found[1]), index: Number(found[2]) }];
}
