// The trial's own requests to its Worker. Each uses a new connection, because one connection stays on one machine.

import { setTimeout as sleep } from "node:timers/promises";
import { CliError, EXIT } from "../../cli/exit.ts";
import { messageOf } from "../../cli/selftest/outcome.ts";
import { CACHE_PROBE_PATH, type Experiment, type Reply, replySchema } from "./cache-probe.ts";

export interface Address {
  readonly url: string;
  readonly token: string;
}

/** How long a new address may take to answer. A new subdomain needs DNS records and a certificate first. */
export const ANSWER_MS_MAX = 300_000;
/** A new Worker reaches Cloudflare's machines one by one, so a single answer does not show that it is ready. */
const ANSWERS_IN_A_ROW = 8;
const RETRY_MS = 1_000;
const REQUEST_MS_MAX = 20_000;

async function send({ url, token }: Address, method: string, path: string, signal: AbortSignal): Promise<unknown> {
  const response = await fetch(`${url}${path}`, {
    method,
    headers: { Authorization: `Bearer ${token}`, Connection: "close" },
    redirect: "manual",
    signal: AbortSignal.any([signal, AbortSignal.timeout(REQUEST_MS_MAX)]),
  });
  if (response.ok) return await response.json();
  await response.body?.cancel();
  throw new Error(`the reply had the status ${response.status}`);
}

/** Resolves when the Worker accepts the token. Rejects with the last failure after `msMax`. */
export async function untilAnswering(address: Address, signal: AbortSignal, msMax = ANSWER_MS_MAX): Promise<void> {
  const endMs = performance.now() + msMax;
  for (let answers = 0; answers < ANSWERS_IN_A_ROW; ) {
    try {
      await send(address, "GET", "/v1/whoami", signal);
      answers++;
    } catch (error) {
      signal.throwIfAborted();
      if (performance.now() >= endMs) {
        const reason = messageOf((error as Error).cause ?? error);
        throw new CliError(EXIT.unreachable, `the Worker did not answer within ${msMax / 1_000} s: ${reason}`);
      }
      answers = 0;
      await sleep(RETRY_MS, undefined, { signal });
    }
  }
}

export async function sendExperiment(address: Address, experiment: Experiment, signal: AbortSignal): Promise<Reply> {
  return replySchema.parse(await send(address, "POST", `${CACHE_PROBE_PATH}${experiment}`, signal));
}
