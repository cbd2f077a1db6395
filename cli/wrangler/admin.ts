// Sends the requests of the HTTP API to the entrypoint HaloAdmin (worker/admin-entrypoint.ts), through Wrangler.

import type { Fetch } from "../../client/wire/transport.ts";
import type { Target } from "../connection.ts";
import { CliError, EXIT } from "../exit.ts";
import { ADMIN_ENTRYPOINT, ADMIN_EXPORT_LINE } from "../init/requirements.ts";
import type { Session } from "../session.ts";
import { openBinding } from "./binding.ts";
import { findProject, haloWorkerOf } from "./halo-project.ts";

/** How long the first request may take. It may start the Worker, but calls no object. */
const PROBE_MS = 30_000;
const REASON_CHARS_MAX = 300;

/**
 * Connects to the project's cluster until the session ends. Returns undefined if there is no project and none is
 * required. Throws a `CliError` if HaloAdmin does not answer.
 */
export async function connectToProject(session: Session, isRequired: boolean): Promise<Target | undefined> {
  const project = await findProject(session.options.config, isRequired);
  if (project === undefined) return undefined;
  const { local, namespace } = session.options;
  const { service, label, worker } = await openBinding(session, project, (config) => ({
    service: haloWorkerOf(config),
    entrypoint: ADMIN_ENTRYPOINT,
  }));
  const fetch = fetchThrough(service as { fetch: Fetch });
  // The binding decides where a request goes and what it may do. The host only says whether that is this machine, and
  // the token is there because the client expects one.
  const url = local === true ? "http://localhost" : "https://halo.internal";
  const reason = await failureOf(fetch, url, session.signal);
  if (reason === undefined) return { url, token: "no-token-needed", namespace, source: label, binding: fetch, worker };
  const start = local === true ? "`wrangler dev`, `vite dev` or `cf dev` is running" : "it is deployed";
  const advice = `check that ${start}, and that its entry file has \`${ADMIN_EXPORT_LINE}\``;
  throw new CliError(EXIT.unreachable, `cannot reach ${label} (${advice}): ${reason}`);
}

function fetchThrough(service: { fetch: Fetch }): Fetch {
  return async (url, init) => {
    const headers = new Headers(init.headers);
    headers.delete("Authorization");
    // Sets Content-Length, which is lost because Miniflare turns every body into a stream. With the length, the edge
    // reserves only the memory that the body needs.
    const { body } = init;
    const size = body instanceof Blob ? body.size : body instanceof Uint8Array ? body.byteLength : undefined;
    if (size !== undefined) headers.set("Content-Length", String(size));
    // Miniflare would otherwise compress replies, and they would lose their length.
    headers.set("Accept-Encoding", "identity");
    return await service.fetch(url, { ...init, headers: [...headers] });
  };
}

/**
 * Sends a test request, and returns the reason if Halo does not answer it. Wrangler reports a missing Worker or
 * entrypoint only in the reply to a request.
 */
async function failureOf(fetch: Fetch, url: string, signal: AbortSignal): Promise<string | undefined> {
  try {
    const response = await fetch(`${url}/healthz`, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(PROBE_MS)]),
    });
    const text = await response.text();
    // A problem reply counts as an answer. A deployment with invalid settings sends one, and the command reports it.
    if (response.ok || response.headers.get("Content-Type")?.startsWith("application/problem+json")) return undefined;
    return text.trim().split("\n")[0]?.slice(0, REASON_CHARS_MAX) || `status ${response.status}`;
  } catch (error) {
    signal.throwIfAborted();
    return (error as Error).message;
  }
}
