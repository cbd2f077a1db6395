// Looks up one key on every replica (GET /admin/v1/keys/{key}), and lists the hot keys (GET /admin/v1/hot-keys).

import { parseKey } from "../../../common/keys/keyspace.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { PROTOCOL_VERSION, type ReadEntry, type Refusal, type ReplicaStatus } from "../../../durable/wire/protocol.ts";
import type { ReplicaView, ShardView } from "../../../routing/topology/topology-view.ts";
import { evictionOf } from "../../../settings/namespace-settings.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { rulesInForce } from "../../../settings/rules-in-force.ts";
import { keyRefusal } from "../../auth/guarded-client.ts";
import { requestClient } from "../../client-stack/client-stack.ts";
import type { KeyTarget } from "../../http/key-target.ts";
import type { EdgeDeps } from "../../router/context.ts";
import { jsonReply, orThrow, problemOfRefusal, refusalReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { NAMESPACE } from "../../router/route-headers.ts";
import { SHARD_PROBLEMS } from "../../router/route-problems.ts";
import { readTarget } from "../../v1/kv/key-request.ts";
import { valueOfBytes } from "../../v1/schemas/values.ts";
import { reasonOf, replicaReport, reportedView, STATUS_DEADLINE_MS } from "../../v1/status.ts";
import {
  type HotKeysReply,
  hotKeysReplySchema,
  inspectQuerySchema,
  type KeyView,
  keyViewSchema,
} from "../admin-schemas.ts";
import { addressesIn, readTopology } from "./cluster-view.ts";

type ReplicaOfKey = KeyView["replicas"][number];

export const keyRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/keys/{key}",
    id: "inspectKey",
    summary: "Returns the leader's entry for a key, and its version on each replica.",
    scope: OBSERVING,
    headers: NAMESPACE,
    query: inspectQuerySchema,
    responses: {
      200: {
        description: "The body describes the key. `entry` is null if the key does not exist.",
        body: keyViewSchema,
      },
    },
    problems: SHARD_PROBLEMS,
    async handler(c) {
      const { deps } = c.var;
      const query = c.req.valid("query");
      const target = orThrow(readTarget(c.req.raw, "with a query"));
      const { slot, key: stored } = target;
      const name = parseKey(stored);
      if (name === undefined) throw new Error("halo: the key of a request is one of a user");
      const { principal } = deps;
      const refusal = principal.scopes.has("admin") ? undefined : keyRefusal(principal, "read", stored);
      if (refusal !== undefined) return refusalReply(refusal);
      const reported = await reportedView(deps);
      const [shard, epoch] = [reported.ownerOf(slot), reported.epoch];
      const client = requestClient(deps.unguarded, "unrestricted", deps.memory);
      const [answer, replicas] = await Promise.all([
        client.batch([{ kind: "get", slot, key: stored }], { level: "strong" }),
        Promise.all(shard.replicas.map((replica) => askReplica(deps, shard, replica, target, epoch))),
      ]);
      const [item] = answer.items;
      if (item !== undefined && item.kind === undefined) return refusalReply(item);
      const entry = item?.kind === "entry" ? item.entry : undefined;
      const rules = rulesInForce(deps.settings);
      const view: KeyView = {
        key: name.key,
        namespace: name.namespace,
        slot,
        // Reports the shard that answered, because the slot may have moved after the replicas were chosen.
        shard: answer.from[0]?.shard ?? shard.shard,
        entry: entry === undefined ? null : entryOf(entry, query.value === "true"),
        eviction: {
          budget: evictionOf(rules, name.namespace, "budget"),
          quota: evictionOf(rules, name.namespace, "quota"),
        },
        replicas,
      };
      return jsonReply(view, {});
    },
  }),
  route({
    method: "GET",
    path: "/admin/v1/hot-keys",
    id: "hotKeys",
    summary: "Lists the most frequently read and written keys.",
    scope: OBSERVING,
    responses: { 200: { description: "The body lists the hot keys, busiest first.", body: hotKeysReplySchema } },
    async handler(c) {
      const { deps } = c.var;
      const addresses = addressesIn(await readTopology(deps));
      const reports = await Promise.all(addresses.map((address) => replicaReport(deps, address)));
      const keys = reports.flatMap((report) => ("error" in report ? [] : hotKeysOf(report)));
      const reply: HotKeysReply = { keys: keys.sort((one, other) => other.perSecond - one.perSecond) };
      return jsonReply(reply, {});
    },
  }),
];

function entryOf(entry: ReadEntry, wantsValue: boolean): NonNullable<KeyView["entry"]> {
  const { version, size, contentType, modifiedMs, expiresMs, extras, stale, value } = entry;
  return {
    version,
    size,
    contentType,
    modifiedAt: modifiedMs,
    expiresAt: expiresMs ?? null,
    staleAt: extras?.staleMs ?? null,
    stale: stale !== undefined,
    tags: [...(extras?.tags ?? [])],
    metadata: extras?.metadata ?? null,
    sourceVersion: extras?.sourceVersion ?? null,
    // Leaves out a value that is stored in parts. All other values have at most VALUE_BYTES_MAX.
    ...(wantsValue && extras?.parts === undefined && value !== undefined ? { value: valueOfBytes(value) } : {}),
  };
}

/** Asks a replica for its own version of the key, which may be older than the leader's. */
function askReplica(
  { port, timers }: EdgeDeps,
  { shard }: ShardView,
  replica: ReplicaView,
  { slot, key }: KeyTarget,
  epoch: number,
): Promise<ReplicaOfKey> {
  const { name } = replica;
  const nothing = { name, role: null, appliedIndex: null, version: null };
  const request = { v: PROTOCOL_VERSION, to: name, epoch, slot, key, level: "eventual", omitValue: true } as const;
  const asked = port.read({ ...replica, shard }, request).then((answer): ReplicaOfKey => {
    if (answer.status !== "ok") return { ...nothing, error: describeRefusal(answer) };
    const { role, index } = answer.from;
    return { name, role, appliedIndex: index, version: answer.entry?.version ?? null, error: null };
  });
  return inTime(asked, STATUS_DEADLINE_MS, timers, (error) => ({ ...nothing, error: reasonOf(error) }));
}

function describeRefusal(refusal: Refusal): string {
  switch (refusal.status) {
    case "not_leader":
      return "does not answer reads: it is catching up";
    case "wrong_owner":
      return "does not own the slot";
    default:
      return problemOfRefusal(refusal).detail;
  }
}

function hotKeysOf({ shard, replica, hotKeys }: ReplicaStatus) {
  return hotKeys.flatMap(({ key: stored, readsPerSecond, writesPerSecond }): HotKeysReply["keys"] => {
    const name = parseKey(stored);
    // Leaves out parts of large values: their names mean nothing to operators.
    if (name === undefined) return [];
    const perSecond = readsPerSecond + writesPerSecond;
    return [{ ...name, shard, replica, perSecond, readsPerSecond, writesPerSecond }];
  });
}
