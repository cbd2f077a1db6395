// Sends the same random calls to Miniflare's KV and to Halo, and responds with the differences. Calls alternate at random
// between the ways to reach one namespace of Halo.

import { Halo } from "../../../../client/index.ts";
import { haloKV } from "../../../../client/kv/index.ts";
import type { HaloBinding } from "../../../../client/wire/transport.ts";
import { SeededRandom } from "../../../../tools/load/seeded-random.ts";
import { LONG_CLIENT_TIMEOUTS } from "../../../support/real-time.ts";
import { callsWithAnyArguments, type DescribedCall } from "./any-arguments.ts";
import { outcomeOf, randomCall } from "./calls.ts";
import { withRareReplies } from "./rare-replies.ts";

export { HaloDirectory, HaloEntrypoint, HaloKV, HaloReplica } from "../../../../worker/kv.ts";

interface Exports {
  readonly HaloEntrypoint: HaloBinding;
  readonly HaloKV: (options: { readonly props: object }) => KVNamespace;
}

interface Env {
  /** The reference. */
  readonly KV: KVNamespace;
  /** HALO_KV lists it. */
  readonly REPLACED: KVNamespace;
  readonly HALO_KV: { readonly REPLACED: { readonly read?: "kv" } };
}

interface Run {
  /** `usual`: arguments of the documented types, at their limits. `any`: arguments of every kind. */
  readonly args: "usual" | "any";
  readonly first: number;
  readonly count: number;
}

/** How a service binding refuses arguments that are not plain data. */
const REFUSED_BY_RPC = /^DataCloneError|through a service binding|Unable to deserialize/;
/** Mistakes that both stores refuse in different words: Miniflare's error, and Halo's. */
const REWORDED: readonly (readonly [RegExp, RegExp])[] = [[/PUT failed: 500/, /only metadata that can be serialized/]];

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

function usualCalls(random: SeededRandom, { first, count }: Run): readonly DescribedCall[] {
  return Array.from({ length: count }, (_, at) => {
    const call = randomCall(random, `${first + at}`, Math.floor(Date.now() / 1_000));
    return { ...call, text: JSON.stringify([call.method, call.args()]), isData: true };
  });
}

export default {
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const run = await request.json<Run>();
    const { HaloEntrypoint, HaloKV } = ctx.exports as unknown as Exports;
    const random = new SeededRandom(run.first);
    const { read } = env.HALO_KV.REPLACED;
    const ways: [string, KVNamespace][] = [
      ["HALO_KV", env.REPLACED],
      ["HaloKV", HaloKV({ props: read ? { kv: "REPLACED", read } : {} })],
    ];
    if (read === undefined)
      ways.push([
        "haloKV",
        haloKV(new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: withRareReplies(HaloEntrypoint, random) })),
      ]);
    const [differences, errors]: [string[], string[]] = [[], []];
    for (const call of run.args === "any" ? callsWithAnyArguments(run.first, run.count) : usualCalls(random, run)) {
      const [way, halo] = ways[random.below(ways.length)] as [string, KVNamespace];
      const started = call.isData ? outcomeOf(env.KV, call) : undefined;
      const found = await outcomeOf(halo, call);
      const error = "error" in found ? found.error : "";
      // A refused call must have changed nothing, which the later reads show.
      if (way === "HaloKV" && !call.isData && REFUSED_BY_RPC.test(error)) continue;
      const expected = await (started ?? outcomeOf(env.KV, call));
      if ("error" in expected) errors.push(expected.error);
      const isReworded =
        "error" in expected && REWORDED.some(([kv, own]) => kv.test(expected.error) && own.test(error));
      if (!isReworded && !isSame(expected, found)) differences.push(JSON.stringify([way, call.text, expected, found]));
    }
    return Response.json({ differences, errors });
  },
};
