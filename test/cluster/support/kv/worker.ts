// Sends the same random calls to Miniflare's KV and to Halo, and responds with the differences. Calls alternate at random
// between `haloKV` and the entrypoint, which share a namespace.

import { Halo } from "../../../../client/index.ts";
import { haloKV } from "../../../../client/kv/index.ts";
import type { HaloBinding } from "../../../../client/transport.ts";
import { SeededRandom } from "../../../../tools/load/seeded-random.ts";
import { outcomeOf, randomCall } from "./calls.ts";

export { HaloDirectory, HaloEntrypoint, HaloKV, HaloReplica } from "../../../../worker/kv.ts";

interface Exports {
  readonly HaloEntrypoint: HaloBinding;
  readonly HaloKV: KVNamespace;
}

/** Two stores start a TTL at different times, so their listings may differ by the duration of a call. */
function isSame(one: unknown, other: unknown, name = ""): boolean {
  if (name === "expiration") return Math.abs(Number(one) - Number(other)) < 30;
  if (typeof one !== "object" || typeof other !== "object" || !one || !other) return Object.is(one, other);
  const fields = Object.entries(one);
  return (
    fields.length === Object.keys(other).length &&
    fields.every(([key, value]) => key in other && isSame(value, other[key as keyof object], key))
  );
}

export default {
  async fetch(request: Request, env: { readonly KV: KVNamespace }, ctx: ExecutionContext): Promise<Response> {
    const { first, count } = await request.json<{ first: number; count: number }>();
    const { HaloEntrypoint, HaloKV } = ctx.exports as unknown as Exports;
    const library: KVNamespace = haloKV(new Halo({ binding: HaloEntrypoint }));
    const random = new SeededRandom(first);
    const [differences, errors]: [string[], string[]] = [[], []];
    for (let at = first; at < first + count; at++) {
      const call = randomCall(random, `${at}`, Math.floor(Date.now() / 1_000));
      const [name, halo] = random.below(2) === 0 ? ["haloKV", library] : ["HaloKV", HaloKV];
      const [expected, found] = await Promise.all([outcomeOf(env.KV, call), outcomeOf(halo, call)]);
      if ("error" in expected) errors.push(expected.error);
      if (!isSame(expected, found))
        differences.push(JSON.stringify([at, name, call.method, call.args(), expected, found]));
    }
    return Response.json({ differences, errors });
  },
};
