// /admin/v1/topology: GET reads the topology, POST plans a change and publishes it unless it is a dry run. The changes
// themselves are in routing/.

import { type ProblemSlug, problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { ChangeReply } from "../../../durable/wire/topology-replies.ts";
import type { ChangeRefusalCode } from "../../../routing/topology/change-result.ts";
import { slotsOfShard, type Topology } from "../../../routing/topology/topology.ts";
import { changedTopology, type TopologyChange } from "../../../routing/topology/topology-change.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import type { EdgeDeps, WaitUntil } from "../../router/context.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { TOPOLOGY_PROBLEMS } from "../../router/route-problems.ts";
import { progressOf } from "../move-progress.ts";
import {
  changeQuerySchema,
  changeReplySchema,
  topologyChangeSchema,
  topologyReplySchema,
} from "../topology-schemas.ts";
import { replacementProblem } from "./shard-repair.ts";

/** How long the edge waits for the Directory. After that, the Directory counts as unreachable. */
const DIRECTORY_MS_MAX = 5_000;
/**
 * The longest change. The edge asks the replicas of every affected shard before it publishes the change, and informs
 * them afterwards.
 */
const CHANGE_MS_MAX = 30_000;

const SLUGS: Readonly<Record<ChangeRefusalCode, ProblemSlug>> = {
  invalid: "invalid-change",
  unknown_shard: "unknown-shard",
  unknown_region: "unknown-region",
  moves_pending: "moves-pending",
  nothing_to_change: "nothing-to-change",
};

export const topologyRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/topology",
    id: "readTopology",
    summary: "Returns the topology and the progress of slot moves.",
    scope: OBSERVING,
    responses: { 200: { description: "The body contains the current topology.", body: topologyReplySchema } },
    problems: ["unavailable"],
    async handler(c) {
      const { deps } = c.var;
      const topology = await inTime(deps.admin.read(), DIRECTORY_MS_MAX, deps.timers);
      return topology === undefined
        ? noDirectory("try again")
        : jsonReply({ topology, progress: progressOf(topology) }, {});
    },
  }),
  route({
    method: "POST",
    path: "/admin/v1/topology",
    id: "changeTopology",
    summary: "Resizes the cluster or replaces a replica. With `dry_run`, it only returns the plan.",
    scope: "admin",
    auditAction: "topology.change",
    query: changeQuerySchema,
    body: { schema: topologyChangeSchema },
    responses: {
      200: {
        description: "The body says how many slots move, and how many each shard then owns.",
        body: changeReplySchema,
      },
    },
    problems: [...TOPOLOGY_PROBLEMS, "moves-pending", "unknown-shard", "unknown-region"],
    handler(c) {
      const { deps, waitUntil } = c.var;
      const query = c.req.valid("query");
      const { epoch, ...asked } = c.req.valid("json");
      // The schema accepts any region. The topology change refuses unknown ones.
      const change = asked as TopologyChange;
      if (query.dry_run === "true") return dryRun(deps, change, epoch);
      return published(deps, change, epoch, waitUntil);
    },
  }),
];

/** Returns why the settings forbid the change, or undefined if they allow it. */
function rangeProblem({ settings }: EdgeDeps, change: TopologyChange): string | undefined {
  const { min, max } = settings.HALO_SHARDS;
  if (change.kind !== "resize" || (change.shards >= min && change.shards <= max)) return undefined;
  const allowed = min === max ? `only ${min}` : `${min} to ${max}`;
  return `shards: HALO_SHARDS allows ${allowed}, got ${change.shards}; edit it and deploy to change the range`;
}

/** Plans the change on the current topology without publishing it. */
async function dryRun(deps: EdgeDeps, change: TopologyChange, epoch: number): Promise<Response> {
  const { admin, settings, timers } = deps;
  const outside = rangeProblem(deps, change);
  if (outside !== undefined) return problemReply(problem("invalid-change", outside));
  const current = await inTime(admin.read(), DIRECTORY_MS_MAX, timers);
  if (current === undefined) return noDirectory("nothing was changed");
  if (current.epoch !== epoch) return epochConflict(current);
  const changed = changedTopology(current, change, settings.HALO_JURISDICTION);
  if (!changed.ok) return problemReply(problem(SLUGS[changed.code], changed.problem));
  return jsonReply({ dryRun: true, epoch: changed.topology.epoch, plan: planOf(changed.topology) }, {});
}

export async function published(
  deps: EdgeDeps,
  change: TopologyChange,
  epoch: number,
  waitUntil: WaitUntil,
): Promise<Response> {
  const publishing = publish(deps, change, epoch);
  // The replicas must be told and the audit event logged even if the client disconnects.
  waitUntil(publishing);
  const reply = await publishing;
  const { topology: holder } = deps;
  switch (reply?.status) {
    case undefined:
      return noDirectory("a change may have been published all the same: read the topology");
    case "epoch_conflict":
      return epochConflict(reply.current);
    case "refused":
      return problemReply(problem(SLUGS[reply.code], reply.problem));
    case "invalid":
      return problemReply(problem("invalid-change", reply.problem));
    case "unavailable":
      return problemReply(problem("unavailable", `${reply.problem}; nothing was changed`));
    case "ok": {
      const { topology, unreachable } = reply;
      holder.maybeInstall(topology);
      return jsonReply({ dryRun: false, epoch: topology.epoch, plan: planOf(topology), unreachable }, {});
    }
  }
}

async function publish(deps: EdgeDeps, change: TopologyChange, epoch: number): Promise<ChangeReply | undefined> {
  const { admin, audit, principal, timers } = deps;
  const shard = change.kind === "replace_replica" ? deps.topology.view.shard(change.shard) : undefined;
  const problem = shard === undefined ? rangeProblem(deps, change) : await replacementProblem(deps, shard);
  const reply: ChangeReply | undefined =
    problem === undefined
      ? await inTime(admin.change(change, epoch), CHANGE_MS_MAX, timers)
      : { status: "invalid", problem };
  audit(principal, "topology.change", change.kind, { ...change, epoch }, outcomeOf(reply));
  return reply;
}

/** Returns the outcome as the audit event names it. */
function outcomeOf(reply: ChangeReply | undefined): string {
  if (reply === undefined) return "unknown-outcome";
  if (reply.status === "refused") return SLUGS[reply.code];
  return reply.status.replaceAll("_", "-");
}

function noDirectory(consequence: string): Response {
  return problemReply(problem("unavailable", `the Directory cannot be reached; ${consequence}`));
}

function epochConflict({ epoch }: Topology): Response {
  const found = problem("epoch-conflict", `the epoch is ${epoch}; read the topology, and decide again`);
  return problemReply(found, {}, { epoch });
}

/** Summarises the slot moves that were planned in this topology's epoch, without those of earlier epochs. */
function planOf(topology: Topology) {
  const moves = (topology.moves ?? []).filter(({ epoch }) => epoch === topology.epoch);
  const shards = (moves.length === 0 ? [] : topology.shards).map(({ shard }) => {
    const slotsBefore = slotsOfShard(topology, shard).length;
    const gained = moves.reduce((sum, { from, to }) => sum + Number(to === shard) - Number(from === shard), 0);
    return { shard, slotsBefore, slotsAfter: slotsBefore + gained };
  });
  return { movedSlots: moves.length, shards };
}
