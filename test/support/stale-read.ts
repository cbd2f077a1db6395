// A proxy that plants exactly one stale read into a healthy cluster.

import type { Fetch } from "../../client/wire/transport.ts";

/** Among this many writes of six clients, three are of one client. Its second began and ended after the first reply. */
const WRITES_BETWEEN = 13;

/** Answers one strong read with the first reply for its key, after the key has certainly been overwritten. */
export function withStaleRead(fetch: Fetch): Fetch {
  const firstReplies = new Map<string, { readonly reply: Response; writes: number }>();
  let isPlanted = false;
  return async (url, init) => {
    const headers = new Headers(init.headers);
    const key = `${headers.get("Halo-Namespace")} ${url}`;
    const first = firstReplies.get(key);
    const isStrongRead = init.method === "GET" && headers.get("Halo-Consistency") === "strong";
    if (isStrongRead && !isPlanted && first !== undefined && first.writes >= WRITES_BETWEEN) {
      isPlanted = true;
      return first.reply;
    }
    const response = await fetch(url, init);
    if (init.method === "PUT" && response.ok && first !== undefined) first.writes++;
    if (!isStrongRead || response.status !== 200 || firstReplies.has(key)) return response;
    const body = await response.arrayBuffer();
    firstReplies.set(key, { reply: new Response(body, response), writes: 0 });
    return new Response(body, response);
  };
}
