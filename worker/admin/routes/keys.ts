// Looks up one key on every replica (GET /admin/v1/keys/{key}), and lists the hot keys (GET /admin/v1/hot-keys).

import { parseKey } from "../../../common/keys/keyspace.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { PROTOCOL_VERSION, type ReadEntry, type Refusal } from "../../../durable/wire/protocol.ts";
import type { ReplicaView, ShardView } from "../../../routing/topology/topology-view.ts";
import type { AccessDeps } from "../../audit/audit.ts";
import { keyRefusal } from "../../auth/guarded-client.ts";
import type { KeyTarget } from "../../http/key-target.ts";
import { budgetedClient } from "../../memory/budgeted-client.ts";
import type { RequestMemory } from "../../memory/request-memory.ts";
import { jsonReply, problemOfRefusal, problemReply, refusalReply } from "../../router/replies.ts";
import { classifyTransportError } from "../../shards/call/transport-errors.ts";
import type { ShardClient } from "../../shards/operations.ts";
import type { ReplicaPort } from "../../shards/ports.ts";
import { readTarget } from "../../v1/kv/key-request.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { valueOfBytes } from "../../v1/schemas/values.ts";
import { type HotKeysReply, inspectQuerySchema, type KeyView } from "../admin-schemas.ts";
import { type ClusterViewDeps, readTopology } from "./cluster-view.ts";
import { replicaReport, STATUS_DEADLINE_MS } from "./status.ts";

export const INSPECT_PATH = "/admin/v1/keys/";
export const HOT_KEYS_PATH = "/admin/v1/hot-keys";

export interface KeyAdminDeps extends ClusterViewDeps, Pick<AccessDeps, "principal"> {
  readonly whole: ShardClient;
  readonly memory: RequestMemory;
  readonly port: ClusterViewDeps["port"] & Pick<ReplicaPort, "read">;
}

type ReplicaOfKey = KeyView["replicas"][number];

export async function handleInspect(deps: KeyAdminDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, inspectQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const target = readTarget(request, INSPECT_PATH, "with a query");
  if (!target.ok) return problemReply(target.problem);
  const { slot, key: stored } = target.value;
  const name = parseKey(stored);
  if (name === undefined) throw new Error("halo: the key of a request is one of a user");
  const { principal } = deps;
  const refusal = principal.scopes.has("admin") ? undefined : keyRefusal(principal, "read", stored);
  if (refusal !== undefined) return refusalReply(refusal);
  const shard = deps.topology.view.ownerOf(slot);
  const { epoch } = deps.topology.view;
  const [answer, replicas] = await Promise.all([
    budgetedClient(deps.whole, deps.memory).batch([{ kind: "get", slot, key: stored }], { level: "strong" }),
    Promise.all(shard.replicas.map((replica) => askReplica(deps, shard, replica, target.value, epoch))),
  ]);
  const [item] = answer.items;
  if (item !== undefined && "status" in item) return refusalReply(item);
  const entry = item?.kind === "entry" ? item.entry : undefined;
  const view: KeyView = {
    key: name.key,
    namespace: name.namespace,
    slot,
    // Race: the slot may have moved after the replicas were chosen. The shard that answered owns it.
    shard: answer.from[0]?.shard ?? shard.shard,
    entry: entry === undefined ? null : entryOf(entry, query.value.value === "true"),
    replicas,
  };
  return jsonReply(view, {});
}

function entryOf(entry: ReadEntry, wantsValue: boolean): NonNullable<KeyView["entry"]> {
  const { version, size, contentType, modifiedMs, expiresMs, extras, stale, value } = entry;
  return {
    version,
    size,
    contentType,
    modifiedMs,
    expiresMs: expiresMs ?? null,
    staleMs: extras?.staleMs ?? null,
    stale: stale !== undefined,
    tags: [...(extras?.tags ?? [])],
    metadata: extras?.metadata ?? null,
    sourceVersion: extras?.sourceVersion ?? null,
    // A value in one row has at most VALUE_BYTES_MAX. Larger ones are in parts and are left out.
    ...(wantsValue && extras?.parts === undefined && value !== undefined ? { value: valueOfBytes(value) } : {}),
  };
}

/** Asks a replica for its own version of the key, which may be older than the leader's. */
function askReplica(
  { port, timers }: KeyAdminDeps,
  { shard }: ShardView,
  replica: ReplicaView,
  { slot, key }: KeyTarget,
  epoch: number,
): Promise<ReplicaOfKey> {
  const { name } = replica;
  const nothing = { name, role: null, appliedIndex: null, version: null };
  const request = { v: PROTOCOL_VERSION, to: name, epoch, slot, key, level: "eventual", omitValue: true } as const;
  const asked = port.read({ ...replica, shard }, request).then((answer): ReplicaOfKey => {
    if (answer.status !== "ok") return { ...nothing, error: wordOf(answer) };
    const { role, index } = answer.from;
    return { name, role, appliedIndex: index, version: answer.entry?.version ?? null, error: null };
  });
  return inTime(asked, STATUS_DEADLINE_MS, timers, (error) => ({
    ...nothing,
    error: error === undefined ? `no answer within ${STATUS_DEADLINE_MS} ms` : classifyTransportError(error).kind,
  }));
}

function wordOf(refusal: Refusal): string {
  switch (refusal.status) {
    case "not_leader":
      return "does not answer reads: it is catching up";
    case "wrong_owner":
      return "does not own the slot";
    default:
      return problemOfRefusal(refusal).detail;
  }
}

export async function handleHotKeys(deps: ClusterViewDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { shards } = await readTopology(deps);
  const addresses = shards.flatMap(({ shard, replicas }) => replicas.map((replica) => ({ ...replica, shard })));
  const reports = await Promise.all(addresses.map((address) => replicaReport(deps, address)));
  const keys = reports.flatMap((report) => ("error" in report ? [] : hotKeysOf(report)));
  const reply: HotKeysReply = { keys: keys.sort((one, other) => other.perSecond - one.perSecond) };
  return jsonReply(reply, {});
}

function hotKeysOf({
  shard,
  replica,
  hotKeys = [],
}: Extract<Awaited<ReturnType<typeof replicaReport>>, { term: number }>) {
  return hotKeys.flatMap(({ key: stored, readsPerSecond, writesPerSecond }): HotKeysReply["keys"] => {
    const name = parseKey(stored);
    // Leaves out parts of large values and Halo's own keys: their names mean nothing to operators.
    if (name === undefined || name.kind === "audit" || name.kind === "quota") return [];
    return [
      {
        ...name,
        kind: name.kind,
        shard,
        replica,
        perSecond: readsPerSecond + writesPerSecond,
        readsPerSecond,
        writesPerSecond,
      },
    ];
  });
}
