// Transfers the leadership of a shard to another replica, and replaces a replica.

import { type Parsed, parsed, problem, refused } from "../../../common/http/problem.ts";
import type { Provenance } from "../../../durable/wire/protocol.ts";
import type { ReplicaView, ShardView } from "../../../routing/topology/topology-view.ts";
import { jsonReply, problemOfRefusal, problemReply } from "../../router/replies.ts";
import type { Operations } from "../../shards/operations.ts";
import type { AdminPort } from "../../shards/ports.ts";
import type { WaitUntil } from "../../v1/kv/kv-context.ts";
import { type BodyDeps, readJson, readQuery, SMALL_BODY_BYTES_MAX } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { replaceSchema, type TransferReply, transferSchema } from "../admin-schemas.ts";
import { type ClusterViewDeps, readTopology } from "./cluster-view.ts";
import { published, type TopologyDeps } from "./topology.ts";

export const TRANSFER_PATH = "/admin/v1/shards/:shard/transfer";
export const REPLACE_PATH = "/admin/v1/shards/:shard/replicas/:replica/replace";

/**
 * The longest transfer. The leader first brings the follower up to date. A follower that needs longer should not lead.
 */
export const TRANSFER_MS_MAX = 5_000;
const POLL_MS = 50;

export interface ShardAdminDeps extends BodyDeps, ClusterViewDeps, TopologyDeps {
  readonly whole: Pick<Operations, "leader">;
  readonly replicas: Pick<AdminPort, "transferLeadership">;
  readonly topology: ClusterViewDeps["topology"];
  readonly admin: TopologyDeps["admin"];
}

export async function handleTransfer(deps: ShardAdminDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const found = await readShard(deps, request);
  if (!found.ok) return problemReply(found.problem);
  const body = await readJson(deps, request, transferSchema, SMALL_BODY_BYTES_MAX);
  if (!body.ok) return problemReply(body.problem);
  const { to } = body.value;
  const shard = found.value;
  const target = shard.replicas.find(({ replica }) => replica === to);
  if (target === undefined) return problemReply(unknownReplica(shard, to));
  const transfer = auditedTransfer(deps, shard, target);
  waitUntil(transfer);
  return transfer;
}

async function auditedTransfer(deps: ShardAdminDeps, shard: ShardView, to: ReplicaView): Promise<Response> {
  const found = await transferTo(deps, shard, to);
  const detail = { shard: shard.shard, to: to.replica };
  await deps.audit(deps.principal, "shard.transfer", to.name, detail, found.ok ? "ok" : found.problem.slug);
  if (found.ok) return jsonReply(found.value, {});
  return problemReply(found.problem, { "Retry-After": "1" });
}

async function transferTo(
  deps: ShardAdminDeps,
  { shard, replicas, former }: ShardView,
  to: ReplicaView,
): Promise<Parsed<TransferReply>> {
  const deadlineMs = deps.now() + TRANSFER_MS_MAX;
  let asked: Provenance | undefined;
  for (;;) {
    const leader = await deps.whole.leader(shard);
    if ("status" in leader) return { ok: false, problem: problemOfRefusal(leader) };
    if (leader.replica === to.replica) return parsed({ leader: to.name, term: leader.term });
    // Asks each new leader once. A leader that was elected after the last request does not know of that request.
    if (asked?.term !== leader.term) {
      const address = [...replicas, ...(former ?? [])].find(({ replica }) => replica === leader.replica);
      const isAsked = address !== undefined && (await isTransferBegun(deps, { ...address, shard }, to.replica));
      if (isAsked) asked = leader;
    }
    if (deps.now() >= deadlineMs) break;
    await new Promise<void>((resolve) => deps.timers.after(POLL_MS, resolve));
  }
  const detail = `${to.name} does not lead yet: it is out of reach, far behind or no voter. Read /admin/v1/cluster`;
  return refused("unavailable", detail);
}

/** Returns false if the leader refuses or cannot be reached. The caller then looks for the leader again. */
function isTransferBegun({ replicas }: ShardAdminDeps, ...call: Parameters<AdminPort["transferLeadership"]>) {
  return replicas.transferLeadership(...call).catch(() => false);
}

/** Replaces a replica. It is a short form of the topology change `replace_replica`. */
export async function handleReplace(deps: ShardAdminDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const found = await readShard(deps, request);
  if (!found.ok) return problemReply(found.problem);
  const body = await readJson(deps, request, replaceSchema, SMALL_BODY_BYTES_MAX);
  if (!body.ok) return problemReply(body.problem);
  const shard = found.value;
  const number = Number(/\/replicas\/([^/?]*)/.exec(request.url)?.[1]);
  const replaced = shard.replicas.find(({ replica }) => replica === number);
  if (replaced === undefined) return problemReply(unknownReplica(shard, number));
  const { epoch, region = replaced.region } = body.value;
  const change = { kind: "replace_replica", shard: shard.shard, replica: replaced.replica, region } as const;
  // The topology change itself checks the region.
  const wanted = { ...change, region: region as ReplicaView["region"] };
  return published(deps, wanted, epoch, waitUntil);
}

/** Finds the shard that the path names. */
async function readShard(deps: ShardAdminDeps, request: Request): Promise<Parsed<ShardView>> {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return query;
  const text = /\/shards\/([^/]*)\//.exec(request.url)?.[1] ?? "";
  const view = await readTopology(deps);
  const shard = /^\d{1,9}$/.test(text) ? view.shard(Number(text)) : undefined;
  if (shard !== undefined) return parsed(shard);
  const known = view.shards.map((listed) => listed.shard).join(", ");
  return refused("unknown-shard", `expected the number of a shard in the path; there are ${known}`);
}

function unknownReplica({ shard, replicas }: ShardView, number: number) {
  const known = replicas.map(({ replica }) => replica).join(", ");
  return problem("unknown-replica", `shard ${shard} has no replica ${number}; it has ${known}`);
}
