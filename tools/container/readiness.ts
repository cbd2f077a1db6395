// GET /readyz: whether the cluster answers reads and writes. The check reads from the leader of every shard, and
// commits one deletion of a key that does not exist. Only the container has this route: it needs no token, and on
// Cloudflare each request would cost money. The check asks only the main home, because the failure of another home must
// not take the remaining homes out of service.

import { fromBinding } from "../../worker/auth/binding-callers.ts";

/** Sends a request to Halo's own HTTP interface. */
export type Ask = (request: Request) => Promise<Response>;

/** A check that succeeded is valid for this long, so that many probes cost no more than one a second. */
const VALID_MS = 1_000;
/** The prefix that the check counts, and the key that it deletes. No stored key is expected to begin with it. */
const PROBE = "halo-readyz/probe";

export class Readiness {
  readonly #now: () => number;
  #readyMs = Number.NEGATIVE_INFINITY;
  #running: Promise<string | undefined> | undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Returns why the cluster is not ready, or undefined if it is ready. Concurrent probes share one check. */
  check(ask: Ask): Promise<string | undefined> {
    if (this.#now() - this.#readyMs < VALID_MS) return Promise.resolve(undefined);
    this.#running ??= problemOf(ask).then((problem) => {
      this.#running = undefined;
      if (problem === undefined) this.#readyMs = this.#now();
      return problem;
    });
    return this.#running;
  }
}

async function problemOf(ask: Ask): Promise<string | undefined> {
  const strong = { "Halo-Consistency": "strong" };
  const answers = await Promise.all([
    outcome("reads", ask(ownRequest("GET", `/v1/count?prefix=${encodeURIComponent(PROBE)}`, strong))),
    outcome("writes", ask(ownRequest("DELETE", `/v1/kv/${encodeURIComponent(PROBE)}`, {}))),
  ]);
  const problems = answers.filter((problem) => problem !== undefined);
  return problems.length === 0 ? undefined : problems.join("; ");
}

/** Makes a request that counts as a binding's call, so it needs no token and never goes to the reverse proxy. */
function ownRequest(method: string, path: string, headers: Record<string, string>): Request {
  return fromBinding(new Request(`http://localhost${path}`, { method, headers }));
}

async function outcome(what: string, answer: Promise<Response>): Promise<string | undefined> {
  try {
    const response = await answer;
    await response.body?.cancel();
    return response.ok ? undefined : `${what}: status ${response.status}`;
  } catch (error) {
    return `${what}: ${error instanceof Error ? error.name : "failed"}`;
  }
}
