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

async function errorIn(response: Response): Promise<HaloError> {
  const body = new Uint8Array(await response.arrayBuffer().catch(() => new ArrayBuffer(0)));
  return errorOfReply({ status: response.status, headers: Object.fromEntries(response.headers) }, body);
}

/** Node's `fetch` says only "fetch failed", and has the reason in `cause`. */
const reasonOf = (error: unknown) => messageOf((error as Error).cause ?? "") || messageOf(error);

/**
 * Returns a `fetch` that tells the cause of each failure that is not an answer of Halo's API. A successful retry or an
 * interruption would otherwise hide it.
 */
export function observedFetch(onFailure: (cause: string) => void): Fetch {
  return async (url, init) => {
    const response = await fetch(url, init).catch((error) => {
      if (error?.name !== "AbortError") onFailure(`no reply: ${reasonOf(error)}`);
      throw error;
    });
    // Halo's own refusal of a HEAD has no body either.
    if (response.ok || init.method === "HEAD") return response;
    const { slug, message } = await errorIn(response.clone());
    if (slug.startsWith("http-") || slug === "experiment-failed") onFailure(message);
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
