// POST /admin/v1/background: pauses or resumes the background work that replicas can postpone
// (durable/shard/background-pause.ts lists it). The Directory records the pause for the cluster view. The edge then
// tells each replica, which stores the pause.

import { problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { AccessDeps } from "../../audit/audit.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import type { AdminPort } from "../../shards/ports.ts";
import type { WaitUntil } from "../../v1/kv/kv-context.ts";
import { type BodyDeps, readJson, readQuery, SMALL_BODY_BYTES_MAX } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { type BackgroundReply, backgroundSchema, PAUSE_MS_DEFAULT } from "../admin-schemas.ts";
import { type ClusterViewDeps, readTopology } from "./cluster-view.ts";
import { STATUS_DEADLINE_MS } from "./status.ts";
import type { TopologyAdmin } from "./topology.ts";

export const BACKGROUND_PATH = "/admin/v1/background";

export interface BackgroundDeps extends BodyDeps, ClusterViewDeps, AccessDeps {
  readonly admin: Pick<TopologyAdmin, "read" | "pauseBackground">;
  readonly replicas: Pick<AdminPort, "pauseBackground">;
}

export async function handleBackground(deps: BackgroundDeps, request: Request, waitUntil: WaitUntil) {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const body = await readJson(deps, request, backgroundSchema, SMALL_BODY_BYTES_MAX);
  if (!body.ok) return problemReply(body.problem);
  const { paused, forMs = PAUSE_MS_DEFAULT } = body.value;
  // All replicas must be told even if the client disconnects.
  const act = pause(deps, paused ? forMs : 0);
  waitUntil(act);
  const reply = await act;
  if (reply !== undefined) return jsonReply(reply, {});
  const detail = "the Directory cannot be reached; no replica was told. Send it again";
  return problemReply(problem("unavailable", detail), { "Retry-After": "1" });
}

/** Pauses the work. Returns undefined if the Directory has not recorded the pause: then no replica was told. */
async function pause(deps: BackgroundDeps, forMs: number): Promise<BackgroundReply | undefined> {
  const { admin, audit, principal, replicas, timers } = deps;
  const untilMs = await inTime(admin.pauseBackground(forMs), STATUS_DEADLINE_MS, timers);
  const told = { paused: forMs > 0, forMs };
  if (untilMs === undefined) {
    await audit(principal, "background", "cluster", told, "unavailable");
    return undefined;
  }
  const { shards } = await readTopology(deps);
  const addresses = shards.flatMap((shard) => shard.replicas.map((replica) => ({ ...replica, shard: shard.shard })));
  const unreachable = await Promise.all(
    addresses.map((address) => {
      const telling = replicas.pauseBackground(address, forMs).then(() => []);
      return inTime<string[], string[]>(telling, STATUS_DEADLINE_MS, timers, () => [address.name]);
    }),
  );
  await audit(principal, "background", "cluster", told, "ok");
  return { paused: forMs > 0, untilMs: forMs > 0 ? untilMs : null, unreachable: unreachable.flat() };
}
