// POST /admin/v1/check: examines every shard now, as the health check does. For an admin token, it also commits an
// entry in each shard, which reveals failures that the examination does not test for. It changes no data.

import { DEFAULT_NAMESPACE, systemKey } from "../../../common/keys/keyspace.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { ANSWER_DEADLINE_MS } from "../../../durable/wire/health-protocol.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import { hasScope, OBSERVING } from "../../../settings/principal.ts";
import { type Examination, type ExaminationPorts, examine } from "../../health-check/examination.ts";
import type { EdgeDeps } from "../../router/context.ts";
import { jsonReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { clusterViewSchema } from "../admin-schemas.ts";
import { SILENT_SUCCESSOR } from "../silent-successor.ts";
import { readClusterView, readTopology } from "./cluster-view.ts";

/**
 * The most keys that `testKeys` tries, which is enough to hit every slot. The search ends much earlier unless a shard
 * has very few slots.
 */
const TEST_KEYS_MAX = 16_384;

export const checkRoutes = [
  route({
    method: "POST",
    path: "/admin/v1/check",
    id: "checkCluster",
    summary: "Tests each replica's writes and calls, and with `admin` a commit in each shard.",
    scope: OBSERVING,
    responses: {
      200: { description: "The body describes the cluster with the faults that it has now.", body: clusterViewSchema },
    },
    async handler(c) {
      const { deps } = c.var;
      const { shards, topology } = await readTopology(deps);
      const keys = hasScope(deps.principal, "admin") ? testKeys(topology) : new Map<number, string>();
      const examined = await Promise.all(shards.map((shard) => checkShard(deps, shard, keys.get(shard.shard))));
      const faulty = examined.flatMap(({ faults }) => [...faults].map(([name, fault]) => ({ name, fault })));
      const cannotCommit = examined.flatMap(({ shard: { shard }, commitProblem: reason }) =>
        reason === undefined ? [] : [{ shard, reason }],
      );
      return jsonReply(await readClusterView(deps, { faulty, cannotCommit }), {});
    },
  }),
];

/**
 * Returns a test key for each shard that owns a slot. No such key ever has a row: it is the key of a rate limit, but
 * lacks the suffix that `limitKey` adds.
 */
export function testKeys({ slots }: Pick<Topology, "slots">): ReadonlyMap<number, string> {
  const keys = new Map<number, string>();
  const owners = new Set(slots).size;
  for (let count = 0; keys.size < owners && count < TEST_KEYS_MAX; count++) {
    const key = systemKey("limit", DEFAULT_NAMESPACE, `commit test ${count}`);
    keys.set(slots[slotOf(key)] ?? 0, key);
  }
  return keys;
}

/**
 * Tests a commit if there is a `key`, and then examines the shard. The commit comes first, because it may restore a
 * replica that has lost entries. The test, not the examination, then decides whether the shard can commit.
 */
async function checkShard(deps: EdgeDeps, shard: ShardView, key: string | undefined): Promise<Examination> {
  const failure = key === undefined ? undefined : await testCommit(deps, key);
  const examined = await examine(portsOf(deps, shard), shard, () => true);
  // The examination counts former voters, but edges call only the listed replica.
  const hasSilentSuccessor = shard.replicas.length === 1 && examined.answers.size === 0 && !examined.commitProblem;
  if (hasSilentSuccessor && (key === undefined || failure)) return { ...examined, commitProblem: SILENT_SUCCESSOR };
  if (key === undefined) return examined;
  return { ...examined, commitProblem: failure && (examined.commitProblem ?? failure) };
}

/** Deletes the absent key, which takes a log entry. Returns why that has failed, or undefined if it was committed. */
async function testCommit({ unguarded }: EdgeDeps, key: string): Promise<string | undefined> {
  const attempt = () => unguarded.write({ kind: "delete", slot: slotOf(key), key }, { urgency: 0 });
  const first = await attempt();
  // Repeats a write whose outcome is unknown. A single lost call can cause that, and the shard client does not retry.
  const result = first.status === "unknown" ? await attempt() : first;
  if (result.status === "ok") return undefined;
  return `a test write has failed: ${"reason" in result ? result.reason : result.status}`;
}

function portsOf({ port, reaches, timers }: EdgeDeps, { shard }: ShardView): ExaminationPorts {
  const call = <T>(answer: Promise<T>) => inTime(answer, ANSWER_DEADLINE_MS, timers);
  return {
    status: (replica, options) =>
      call(port.status({ ...replica, shard }, { v: PROTOCOL_VERSION, to: replica.name, ...options })),
    reaches: async (pinger, member) => reaches === undefined || call(reaches(pinger, member)),
  };
}
