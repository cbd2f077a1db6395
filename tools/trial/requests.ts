// The trial's own requests to its Worker. Each uses a new connection, because one connection stays on one machine.

import { setTimeout as sleep } from "node:timers/promises";
import { CliError, EXIT } from "../../cli/exit.ts";
import type { Deployment } from "../../cli/selftest/connection.ts";
import { messageOf } from "../../cli/selftest/outcome.ts";
import { errorOfReply, type HaloError } from "../../client/wire/errors.ts";
import type { Fetch } from "../../client/wire/transport.ts";
import { CACHE_PROBE_PATH, type Experiment, type Reply, replySchema } from "./cache-probe.ts";
import { EMBEDDED_PROBE_PATH, type Sample, sampleSchema } from "./embedded-probe.ts";

/** How long a new address may take to answer. A new subdomain needs DNS records and a certificate first. */
export const ANSWER_MS_MAX = 300_000;
/** A new Worker reaches Cloudflare's machines one by one, so a single answer does not show that it is ready. */
const ANSWERS_IN_A_ROW = 8;
const RETRY_MS = 1_000;
const REQUEST_MS_MAX = 20_000;
/** The pauses before the repetitions of a request that has not reached the Worker. They fit into one attempt of the client. */
const MISSING_PAUSES_MS = [100, 300, 900, 2_700];

async function errorIn(response: Response): Promise<HaloError> {
  const body = new Uint8Array(await response.arrayBuffer().catch(() => new ArrayBuffer(0)));
  return errorOfReply({ status: response.status, headers: Object.fromEntries(response.headers) }, body);
}

/** Node's `fetch` says only "fetch failed", and has the reason in `cause`. */
const reasonOf = (error: unknown) => messageOf((error as Error).cause ?? "") || messageOf(error);

/**
 * Returns a `fetch` that passes the cause of each failure to `onFailure`, unless Halo's API has answered. A successful
 * retry or an interruption would otherwise hide the failure.
 */
export function observedFetch(onFailure: (cause: string) => void): Fetch {
  return async (url, init) => {
    const response = await fetch(url, init).catch((error) => {
      if (error?.name !== "AbortError") onFailure(`no reply: ${reasonOf(error)}`);
      throw error;
    });
    // Reports no failed HEAD: without a body, Halo's own refusal would look like an error page of the platform.
    if (response.ok || init.method === "HEAD") return response;
    const { slug, message } = await errorIn(response.clone());
    if (slug.startsWith("http-") || slug === "experiment-failed") onFailure(message);
    return response;
  };
}

/**
 * Whether the message comes from Cloudflare's error page for an address without a Worker. Such a request has had no
 * effect.
 */
export function isWorkerMissing(message: string): boolean {
  return /^http-404:|^http-500:.*Script not found/i.test(message);
}

async function hasMissedWorker(response: Response, method: string | undefined): Promise<boolean> {
  if (response.status !== 404 && response.status !== 500) return false;
  // The reply to a HEAD has no body, so its content type decides. Halo's own refusals never have a text type.
  if (method === "HEAD") return response.headers.get("Content-Type")?.startsWith("text/") === true;
  return isWorkerMissing((await errorIn(response.clone())).message);
}

/**
 * Returns a `fetch` that repeats a request if it has reached a machine that does not have the new Worker yet. The
 * client would report that machine's error page as an invalid request, or as a write with an unknown outcome.
 */
export function repeatingFetch(fetch: Fetch, pausesMs: readonly number[] = MISSING_PAUSES_MS): Fetch {
  return async (url, init) => {
    let response = await fetch(url, init);
    // A stream can be sent only once.
    for (const ms of init.body instanceof ReadableStream ? [] : pausesMs) {
      if (!(await hasMissedWorker(response, init.method))) break;
      await sleep(ms, undefined, { signal: init.signal ?? undefined });
      // Closes the connection after each repetition. Otherwise all repetitions may reuse the connection of the failed
      // request, and reach the same machine.
      const headers = { ...Object.fromEntries(new Headers(init.headers)), connection: "close" };
      response = await fetch(url, { ...init, headers });
    }
    return response;
  };
}

async function send(
  { url, token, fetch }: Deployment,
  method: string,
  path: string,
  signal: AbortSignal,
): Promise<unknown> {
  const response = await fetch(`${url}${path}`, {
    method,
    headers: { Authorization: `Bearer ${token}`, Connection: "close" },
    redirect: "manual",
    signal: AbortSignal.any([signal, AbortSignal.timeout(REQUEST_MS_MAX)]),
  });
  if (response.ok && response.headers.get("Content-Type")?.includes("json")) return await response.json();
  throw await errorIn(response);
}

/** Resolves when the Worker accepts the token. Rejects with the last failure after `msMax`. */
export async function untilAnswering(address: Deployment, signal: AbortSignal, msMax = ANSWER_MS_MAX): Promise<void> {
  const endMs = performance.now() + msMax;
  for (let answers = 0; answers < ANSWERS_IN_A_ROW; ) {
    try {
      await send(address, "GET", "/v1/whoami", signal);
      answers++;
    } catch (error) {
      signal.throwIfAborted();
      if (performance.now() >= endMs) {
        throw new CliError(EXIT.unreachable, `the Worker did not answer within ${msMax / 1_000} s: ${reasonOf(error)}`);
      }
      answers = 0;
      await sleep(RETRY_MS, undefined, { signal });
    }
  }
}

export async function sendExperiment(address: Deployment, experiment: Experiment, signal: AbortSignal): Promise<Reply> {
  return replySchema.parse(await send(address, "POST", `${CACHE_PROBE_PATH}${experiment}`, signal));
}

export async function requestSample(address: Deployment, signal: AbortSignal): Promise<Sample> {
  return sampleSchema.parse(await send(address, "POST", EMBEDDED_PROBE_PATH, signal));
}
