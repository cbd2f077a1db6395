// POST /admin/v1/verify: compares the replicas of each shard. It asks each for hashes of its state, and compares them
// at a log index that they have in common. It changes no data, and wakes a group only if there is no such index.

import { problem } from "../../../common/http/problem.ts";
import type { StateSummary, StatusRequest } from "../../../durable/wire/protocol.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { agreementOf, type ReplicaStates } from "../../health-check/agreement.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { replicaReport, type StatusDeps } from "../../v1/status.ts";
import { type VerifyView, verifyRequestSchema, verifyViewSchema } from "../admin-schemas.ts";
import { readTopology } from "./cluster-view.ts";

/**
 * How often a quiescent group is asked again. The first call elects a leader, the second wakes the group, and the third
 * compares its replicas.
 */
const REPEATS_MAX = 3;
/** The pause between these calls, in which the leader tells its followers what is committed. */
const REPEAT_AFTER_MS = 500;

export const verifyRoutes = [
  route({
    method: "POST",
    path: "/admin/v1/verify",
    id: "verifyReplicas",
    summary: "Checks that the replicas of each shard contain the same data.",
    scope: OBSERVING,
    body: { schema: verifyRequestSchema },
    responses: {
      200: {
        description: "The body says which replicas agree, and in which slot ranges the others differ.",
        body: verifyViewSchema,
      },
    },
    problems: ["unknown-shard"],
    async handler(c) {
      const { deps } = c.var;
      const { shard: only } = c.req.valid("json");
      const { epoch, shards } = await readTopology(deps);
      const chosen = shards.filter(({ shard }) => only === undefined || shard === only);
      if (chosen.length === 0) return problemReply(problem("unknown-shard", `there is no shard ${only}`));
      const view: VerifyView = { epoch, shards: await Promise.all(chosen.map((shard) => verifyShard(deps, shard))) };
      return jsonReply(view, {});
    },
  }),
];

async function statesOf(deps: StatusDeps, { shard, replicas }: ShardView, options: Pick<StatusRequest, "wakes"> = {}) {
  const reports = await Promise.all(
    replicas.map((placed) => replicaReport(deps, { ...placed, shard }, { wantsStates: true, ...options })),
  );
  return reports.map((report) => ({
    name: report.name,
    error: "error" in report ? report.error : null,
    states: "error" in report ? [] : (report.states ?? []),
    isQuiescent: !("error" in report) && report.quiesced,
  }));
}

/** Whether all replicas that report hashes have one for the same log index. */
function areComparable(known: readonly ReplicaStates[]): boolean {
  const reporting = known.filter(({ states }) => states.length > 0);
  return reporting.length < 2 || agreementOf(reporting)?.silent.length === 0;
}

export async function verifyShard(deps: StatusDeps, view: ShardView): Promise<VerifyView["shards"][number]> {
  const { shard } = view;
  let known = await statesOf(deps, view);
  // Single writes can leave the replicas of a quiescent group at different log indexes. Such a group is woken and asked
  // again until its replicas can be compared.
  const repeats = known.some(({ isQuiescent }) => isQuiescent) ? REPEATS_MAX : 0;
  for (let repeat = 0; repeat < repeats && !areComparable(known); repeat++) {
    if (repeat > 0) await new Promise<void>((resolve) => deps.timers.after(REPEAT_AFTER_MS, resolve));
    known = await statesOf(deps, view, { wakes: true });
  }
  const agreement = agreementOf(known);
  return {
    shard,
    index: agreement?.index ?? null,
    replicas: known.map(({ name, error, states }) => {
      const own = states.find(
        ({ index, hashVersion }) => index === agreement?.index && hashVersion === agreement.common.hashVersion,
      );
      if (agreement === undefined || own === undefined) return { name, agrees: null, ranges: null, error };
      return { name, agrees: own.hash === agreement.common.hash, ranges: differing(own, agreement.common), error };
    }),
  };
}

function differing(own: StateSummary, common: StateSummary): number[] {
  return own.ranges.flatMap((sum, range) => (sum === common.ranges[range] ? [] : [range]));
}
