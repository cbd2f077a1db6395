// A `fetch` that retries, for commands that send one request after another. An overloaded shard may shed a request
// without executing it, and its reply says when to retry. The load generator (`tools/load`) counts such replies instead
// of retrying.

const ATTEMPTS_MAX = 10;

/** Repeats a request that was refused with 503 `overloaded`, after the pause that the reply asks for. */
export async function retryingFetch(url: string, init: RequestInit): Promise<Response> {
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(url, init);
    if (response.status !== 503 || attempt === ATTEMPTS_MAX) return response;
    const problem = (await response.clone().json()) as { type?: string };
    if (problem.type !== "/problems/overloaded") return response;
    await response.body?.cancel();
    const pauseMs = Number(response.headers.get("Retry-After") ?? 1) * 1_000;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
