// GET /admin/v1/slow-log: the slow requests of this isolate and of every replica, newest first. Entries name keys, so
// only tokens that may see the whole cluster can read them.

import { newestFirst, SLOW_ENTRIES_MAX, type SlowEntry } from "../../../common/telemetry/slow-log.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import type { ReplicaAddress } from "../../shards/ports.ts";
import type { EdgeTelemetry } from "../../telemetry/edge-telemetry.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { slowLogQuerySchema } from "../admin-schemas.ts";
import { STATUS_DEADLINE_MS, type StatusDeps } from "./status.ts";

export const SLOW_LOG_PATH = "/admin/v1/slow-log";

export interface SlowLogDeps extends Pick<StatusDeps, "topology" | "timers"> {
  readonly telemetry: Pick<EdgeTelemetry, "slowLog">;
  /** Reads a replica's slow log. Absent: replicas have none. */
  readonly readSlowLog?: ((address: ReplicaAddress) => Promise<readonly SlowEntry[]>) | undefined;
}

export async function handleSlowLog(deps: SlowLogDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, slowLogQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const limit = query.value.limit === undefined ? SLOW_ENTRIES_MAX : Number(query.value.limit);
  const { readSlowLog, telemetry, timers, topology } = deps;
  const addresses = topology.view.shards.flatMap(({ shard, replicas }) =>
    replicas.map(({ replica, generation, region, name }) => ({ shard, replica, generation, region, name })),
  );
  const unanswered: string[] = [];
  const logs = await Promise.all(
    addresses.map((address) =>
      inTime(readSlowLog?.(address) ?? Promise.resolve([]), STATUS_DEADLINE_MS, timers, (): readonly SlowEntry[] => {
        unanswered.push(address.name);
        return [];
      }),
    ),
  );
  const entries = newestFirst([...telemetry.slowLog.list(limit), ...logs.flat()], limit);
  return jsonReply({ entries, unanswered }, {});
}
