// Transfers the leadership of a shard to another replica, replaces a replica, and repairs a shard.

import { type Parsed, parsed, problem, refused, withoutUnchanged } from "../../../common/http/problem.ts";
import { pause } from "../../../common/time/in-time.ts";
import type { ServedBy } from "../../../durable/wire/protocol.ts";
import type { AcceptedLoss } from "../../../durable/wire/shard-repair.ts";
import type { ReplicaView, ShardView } from "../../../routing/topology/topology-view.ts";
import type { EdgeDeps } from "../../router/context.ts";
import { jsonReply, orThrow, problemOfRefusal, problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { SHARD_PROBLEMS, TOPOLOGY_PROBLEMS } from "../../router/route-problems.ts";
import type { AdminPort } from "../../shards/ports.ts";
import { replaceSchema, type TransferReply, transferReplySchema, transferSchema } from "../admin-schemas.ts";
import { shardRepairReplySchema, shardRepairSchema } from "../shard-repair-schemas.ts";
import { changeReplySchema } from "../topology-schemas.ts";
import { readTopology } from "./cluster-view.ts";
import { repairShard } from "./shard-repair.ts";
import { published } from "./topology.ts";

/**
 * The longest transfer. The leader first brings the follower up to date. A follower that needs longer should not lead.
 */
export const TRANSFER_MS_MAX = 5_000;
const POLL_MS = 50;

export const shardRoutes = [
  route({
    method: "POST",
    path: "/admin/v1/shards/{shard}/transfer",
    id: "transferLeadership",
    summary: "Transfers the leadership of a shard to another replica.",
    scope: "admin",
    auditAction: "shard.transfer",
    body: { schema: transferSchema },
    responses: { 200: { description: "The requested replica is now the leader.", body: transferReplySchema } },
    problems: [...SHARD_PROBLEMS, "unknown-shard", "unknown-replica"],
    async handler(c) {
      const { deps, waitUntil } = c.var;
      const shard = orThrow(await readShard(deps, c.req.param("shard")));
      const { to } = c.req.valid("json");
      const target = shard.replicas.find(({ replica }) => replica === to);
      if (target === undefined) return problemReply(unknownReplica(shard, to));
      const transfer = auditedTransfer(deps, shard, target);
      waitUntil(transfer);
      return transfer;
    },
  }),
  route({
    method: "POST",
    path: "/admin/v1/shards/{shard}/replicas/{replica}/replace",
    id: "replaceReplica",
    summary: "Replaces a replica with a new one, like the topology change `replace_replica`.",
    scope: "admin",
    auditAction: "topology.change",
    body: { schema: replaceSchema },
    responses: { 200: { description: "The new topology was published.", body: changeReplySchema } },
    problems: [...TOPOLOGY_PROBLEMS, "unknown-shard", "unknown-replica", "unknown-region"],
    async handler(c) {
      const { deps, waitUntil } = c.var;
      const shard = orThrow(await readShard(deps, c.req.param("shard")));
      const body = c.req.valid("json");
      const number = Number(c.req.param("replica"));
      const replaced = shard.replicas.find(({ replica }) => replica === number);
      if (replaced === undefined) return problemReply(unknownReplica(shard, number));
      const { epoch, region = replaced.region } = body;
      const change = { kind: "replace_replica", shard: shard.shard, replica: replaced.replica, region } as const;
      // The topology change itself checks the region.
      const replacement = { ...change, region: region as ReplicaView["region"] };
      return published(deps, replacement, epoch, waitUntil);
    },
  }),
  route({
    method: "POST",
    path: "/admin/v1/shards/{shard}/repair",
    id: "repairShard",
    summary: "Rebuilds a shard without an intact replica, from its standby or its readable data.",
    scope: "admin",
    auditAction: "shard.repair",
    body: { schema: shardRepairSchema },
    responses: {
      200: { description: "The shard was rebuilt. The body says what was lost.", body: shardRepairReplySchema },
    },
    problems: ["unavailable", "unknown-outcome", "unknown-shard", "nothing-to-change", "repair-refused"],
    async handler(c) {
      const { deps, waitUntil } = c.var;
      const shard = orThrow(await readShard(deps, c.req.param("shard")));
      const repair = auditedRepair(deps, shard, c.req.valid("json").accept);
      waitUntil(repair);
      return repair;
    },
  }),
];

async function auditedRepair(deps: EdgeDeps, shard: ShardView, accept: AcceptedLoss): Promise<Response> {
  const found = await repairShard(deps, shard, accept);
  const detail = { shard: shard.shard, accept };
  deps.audit(deps.principal, "shard.repair", String(shard.shard), detail, found.ok ? "ok" : found.problem.slug);
  return found.ok ? jsonReply(found.value, {}) : problemReply(found.problem);
}

async function auditedTransfer(deps: EdgeDeps, shard: ShardView, to: ReplicaView): Promise<Response> {
  const found = await transferTo(deps, shard, to);
  const detail = { shard: shard.shard, to: to.replica };
  deps.audit(deps.principal, "shard.transfer", to.name, detail, found.ok ? "ok" : found.problem.slug);
  if (found.ok) return jsonReply(found.value, {});
  return problemReply(found.problem, { "Retry-After": "1" });
}

async function transferTo(
  deps: EdgeDeps,
  { shard, replicas, former }: ShardView,
  to: ReplicaView,
): Promise<Parsed<TransferReply>> {
  const deadlineMs = deps.now() + TRANSFER_MS_MAX;
  let asked: ServedBy | undefined;
  for (;;) {
    const leader = await deps.unguarded.leader(shard);
    if ("status" in leader) {
      // The problem must not say that nothing was changed. An earlier pass of this loop may have begun a transfer,
      // which may be why the shard has no leader.
      const found = problemOfRefusal(leader);
      return { ok: false, problem: { ...found, detail: withoutUnchanged(found.detail) } };
    }
    if (leader.replica === to.replica) return parsed({ leader: to.name, term: leader.term });
    // Asks each new leader once. A leader that was elected after the last request does not know of that request.
    if (asked?.term !== leader.term) {
      const address = [...replicas, ...(former ?? [])].find(({ replica }) => replica === leader.replica);
      const isAsked = address !== undefined && (await isTransferBegun(deps, { ...address, shard }, to.replica));
      if (isAsked) asked = leader;
    }
    if (deps.now() >= deadlineMs) break;
    await pause(POLL_MS, deps.timers);
  }
  const detail = `${to.name} does not lead yet: it is out of reach, far behind or no voter. Read /admin/v1/cluster`;
  return refused("unavailable", detail);
}

/** Returns false if the leader refuses or cannot be reached. The caller then looks for the leader again. */
function isTransferBegun({ replicas }: EdgeDeps, ...call: Parameters<AdminPort["transferLeadership"]>) {
  return replicas.transferLeadership(...call).catch(() => false);
}

/** Finds the shard that the path names. */
async function readShard(deps: EdgeDeps, text = ""): Promise<Parsed<ShardView>> {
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
