// Which namespaces a token with prefixes reaches, for each kind of token and each kind of call.

import { describe, expect, test } from "vitest";
import { Halo, type HaloError, op } from "../../../client/index.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { SIGNING_KEY, scoped, signed, tokensVariable } from "../../unit/worker/access/tokens.ts";

const KEY = "7/credits";
const OTHERS = ["billing", "pages", "ledger", "kv", "kv.carts", "kv-migration", "anon.visits"];
const RULES = { pages: { evict: true }, ledger: { evict: false }, "kv.carts": { evict: true } };

const CALLS: Readonly<Record<string, (halo: Halo) => Promise<unknown>>> = {
  get: (halo) => halo.get(KEY),
  "a weaker get": (halo) => halo.get(KEY, { consistency: "eventual" }),
  head: (halo) => halo.head(KEY),
  set: (halo) => halo.set(KEY, 1),
  increment: (halo) => halo.increment(KEY),
  delete: (halo) => halo.delete(KEY),
  getOrSet: (halo) => halo.getOrSet(KEY, () => 1),
  batch: (halo) => halo.batch([op.set(KEY, 1)]),
  transaction: (halo) => halo.transaction({ onSuccess: [op.set(KEY, 1)] }),
  scan: (halo) => halo.scanPage({ prefix: "7/" }),
  count: (halo) => halo.count({ prefix: "7/" }),
  "a purge of a key": (halo) => halo.purge({ keys: [KEY] }),
  "a purge of a prefix": (halo) => halo.purge({ prefixes: ["7/"] }),
  lock: (halo) => halo.withLock(KEY, async () => 1),
  rateLimit: (halo) => halo.rateLimit(KEY, { limit: 9, windowMs: 1_000 }),
};

interface Limits {
  readonly prefixes?: string[];
  readonly namespaces?: string[];
}

const scopedWith = (limits: Limits) => scoped("user", { scopes: ["read", "write", "purge"], ...limits });

const TOKENS: Readonly<Record<string, (limits: Limits) => Promise<string>>> = {
  scoped: async (limits) => scopedWith(limits).token,
  signed: ({ prefixes, namespaces }) =>
    signed({ scope: "read write purge", prefix: prefixes, ns: namespaces }, Math.floor(Date.now() / 1_000) + 3_600),
};

describe.for(Object.entries(TOKENS))("a %s token", ([, create]) => {
  test.for<[string, Limits, object, string[]]>([
    ["with only a prefix reaches the default namespace", { prefixes: ["7/"] }, {}, [""]],
    ["with only a prefix reaches nothing if that is closed", { prefixes: ["7/"] }, { "": { evict: false } }, []],
    ["with a prefix reaches what it names", { prefixes: ["7/"], namespaces: ["ledger", "kv"] }, {}, ["ledger", "kv"]],
    ["may name a closed default namespace", { prefixes: ["7/"], namespaces: [""] }, { "": { evict: false } }, [""]],
    ["without limits reaches all namespaces", {}, { "": { evict: false } }, ["", ...OTHERS]],
  ])("%s", async ([, limits, rules, reached]) => {
    const variables = { HALO_SIGNING_KEY: SIGNING_KEY, ...tokensVariable(scopedWith(limits)) };
    const HALO_NAMESPACES = JSON.stringify({ ...RULES, ...rules });
    await withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_NAMESPACES, ...variables }, async (cluster) => {
      const token = await create(limits);
      const user = new Halo({ url: ORIGIN, token, fetch: (url, init) => cluster.deployment.fetch(url, init) });
      for (const namespace of ["", ...OTHERS]) {
        const inNamespace = (halo: Halo) => (namespace === "" ? halo : halo.namespace(namespace));
        await inNamespace(cluster.halo).set(KEY, 3);
        // The near cache then has the value too.
        await inNamespace(cluster.halo).get(KEY, { consistency: "eventual" });
        const isReached = reached.includes(namespace);
        for (const [name, call] of Object.entries(CALLS)) {
          const outcome = await call(inNamespace(user)).then(
            () => "served",
            (error: HaloError) => error.message,
          );
          // The reply to a HEAD request has no detail.
          const refusal = name === "head" ? /forbidden|403/ : /^forbidden: .*--for-namespace.* claim ns/;
          expect(outcome, `${name} in "${namespace}"`).toMatch(isReached ? /^served$/ : refusal);
        }
        if (!isReached) expect(await inNamespace(cluster.halo).get(KEY)).toBe(3);
      }
    });
  });
});
