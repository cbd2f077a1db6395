// GET /admin/v1/standbys: the state of each shard's standby in one region. The route needs only the objects in that
// region, so it also answers when the home and the Directory are lost.

import { problem } from "../../../common/http/problem.ts";
import type { Standbys, StandbysRequest } from "../../../durable/wire/status.ts";
import { type Jurisdiction, outsideProblem, regionsIn } from "../../../routing/regions/jurisdiction.ts";
import { firstEpochOf, incarnationNumberOf } from "../../../routing/topology/incarnation.ts";
import { homeSettingAfterMove } from "../../../routing/topology/main-home.ts";
import { recoveredSlots } from "../../../routing/topology/recovery.ts";
import { STANDBY_REGIONS } from "../../../routing/topology/standby.ts";
import { buildTopology } from "../../../routing/topology/topology.ts";
import { clusterOf } from "../../../settings/cluster.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { type StandbysView, standbysQuerySchema, standbysSchema } from "../admin-schemas.ts";

/** How long the edge waits for a standby. Its object may have to start, and clients wait six seconds for the reply. */
const STANDBY_MS_MAX = 4_000;
/** Of this many shards, the next incarnation's standbys are asked. A shard that has got no request has no standby. */
const WITNESS_SHARDS = 3;

export const standbyRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/standbys",
    id: "readStandbys",
    summary: "Returns the state of the standbys in a region, for disaster recovery.",
    scope: OBSERVING,
    query: standbysQuerySchema,
    responses: { 200: { description: "The body describes the standby of each shard.", body: standbysSchema } },
    problems: ["unavailable", "unknown-region"],
    async handler(c) {
      const { deps } = c.var;
      const { now, readStandbys, settings } = deps;
      const { region, abandon } = c.req.valid("query");
      const outside = outsideProblem(settings.HALO_JURISDICTION, [region]);
      if (outside !== undefined) return problemReply(problem("unknown-region", outside));
      if (readStandbys === undefined) return problemReply(problem("unavailable", "this host has no standbys"));
      const known = deps.topology.view.topology;
      const request = { known, region, abandoned: abandon?.split(",").map(Number) ?? [], waitMs: STANDBY_MS_MAX };
      const earlier = deployedRecovery(settings, request);
      const [current, recovered, isNextUsed] = await Promise.all([
        readStandbys(request),
        earlier && readStandbys(earlier),
        hasNextIncarnationRun(readStandbys, request, settings.HALO_JURISDICTION),
      ]);
      // After a recovery from this region, the current standbys here are empty. If they have data, the home has moved
      // away again since then, and that recovery is over.
      const isDeployed = recovered !== undefined && [...current.standbys.values()].every(({ index }) => index === 0);
      const { topology, standbys, silent } = isDeployed ? recovered : current;
      const { abandoned } = (isDeployed && earlier) || request;
      const view: StandbysView = {
        recordedAt: now(),
        incarnation: incarnationNumberOf(topology.epoch),
        epoch: topology.epoch,
        isDeployed,
        isNextUsed: isNextUsed && !isDeployed,
        homeSetting: homeSettingAfterMove(topology, settings.HALO_HOME, region),
        silent: [...silent],
        abandoned: topology.shards.map(({ shard }) => shard).filter((shard) => abandoned.includes(shard)),
        slotsAtRisk: recoveredSlots(topology, standbys, abandoned).flatMap(({ slot, owner, mayHaveLostData }) =>
          mayHaveLostData ? [{ slot, owner }] : [],
        ),
        standbys: [...standbys]
          .filter(([shard]) => topology.shards.some((listed) => listed.shard === shard))
          .map(([shard, { index, writtenMs, keys }]) => ({ shard, index, writtenAt: writtenMs, keys })),
      };
      return jsonReply(view, {});
    },
  }),
];

/**
 * Whether a standby of the next incarnation has stored a topology, in any region that answers. It does not ask that
 * incarnation's Directory or voters: a first call would place them, perhaps in the region that is lost later.
 */
async function hasNextIncarnationRun(
  read: (request: StandbysRequest) => Promise<Standbys>,
  { known, waitMs }: StandbysRequest,
  jurisdiction: Jurisdiction | undefined,
): Promise<boolean> {
  // Skips the first epoch, which `read` would take for a guess, and then search 64 shards.
  const epoch = firstEpochOf(incarnationNumberOf(known.epoch) + 1) + 1;
  const next = { ...known, epoch, shards: known.shards.slice(0, WITNESS_SHARDS), retired: [] };
  const regions = STANDBY_REGIONS.filter((region) => regionsIn(jurisdiction).includes(region));
  const found = await Promise.all(regions.map((region) => read({ known: next, region, abandoned: [], waitMs })));
  return found.some(({ standbys }) => [...standbys.values()].some(({ topology }) => topology !== null));
}

/**
 * Returns the request for the standbys from which the deployed incarnation is recovered, because that recovery may
 * still wait for one of them. Returns undefined if the incarnation was not recovered from this region.
 */
function deployedRecovery(
  settings: Parameters<typeof clusterOf>[0],
  request: StandbysRequest,
): StandbysRequest | undefined {
  const { number, from, abandoned } = settings.HALO_INCARNATION;
  if (from !== request.region) return undefined;
  const known = buildTopology({ ...clusterOf(settings), incarnation: number - 1 });
  return { ...request, known, abandoned: [...abandoned, ...request.abandoned] };
}
