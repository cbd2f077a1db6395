// Requests to the HTTP API for which the client has no method.

import type { RecentChanges } from "../../../../durable/wire/recent-changes.ts";
import { ORIGIN, TOKEN } from "../../../support/platform/deployment.ts";
import type { Call, Space } from "../call.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";

const LIST_FIELDS: readonly (keyof RecentChanges)[] = ["hashes", "indexes", "floor"];
const CHANGE_LIST = new RegExp(`\\b(${LIST_FIELDS.join("|")})("?:|=)`);

export interface HttpRequest {
  readonly space: Space;
  /** The method and the path, as in `GET /v1/status`. */
  readonly line: string;
  readonly body?: string | undefined;
  /** They replace the defaults: the root token, and the home and the namespace of `space`. Undefined removes one. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
}

export type HttpCall = Call<{ readonly status: number; readonly text: string }>;

export function fetchFrom({ deployment }: World, { edge }: Visit, request: HttpRequest): Promise<Response> {
  const { space, line, body } = request;
  const [method, path] = line.split(" ");
  const headers = Object.entries<string | undefined>({
    Authorization: `Bearer ${TOKEN}`,
    "Content-Type": "application/json",
    "Halo-Home": space.home,
    "Halo-Namespace": space.namespace || undefined,
    ...request.headers,
  }).filter((header): header is [string, string] => header[1] !== undefined);
  return deployment.fetch(`${ORIGIN}${path}`, { method, headers, body }, edge.region, edge.isolate);
}

/** Sends the request once, so it is entitled to succeed only while its whole home is healthy. */
export async function httpCall(world: World, visit: Visit, request: HttpRequest): Promise<HttpCall> {
  const { space, line: label } = request;
  const kind = label.startsWith("GET") ? "read" : "write";
  const call = await visit.call({ label, space, needs: "home", kind, role: "impatient" }, async () => {
    const response = await fetchFrom(world, visit, request);
    const text = await response.text();
    if (label.includes(" /v1/") && CHANGE_LIST.test(`${[...response.headers]} ${text}`))
      world.violation("safety", "list of changes reaches a client", `${label}: ${text}`);
    return { status: response.status, text };
  });
  const { status = 0, text } = call.value ?? {};
  // Concurrent exports and imports can use up the memory of one isolate.
  const isEntitled = () => world.health.of({ ...call, needs: "homes" }) === "healthy" && !/memory/.test(`${text}`);
  if (status === 500) world.violation("true errors", "internal error", `${label}: ${text}`, { call });
  else if (status > 500 && isEntitled())
    world.violation("containment", "healthy call fails", `${label}: ${text}`, { call });
  return call;
}
