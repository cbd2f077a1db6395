// Which tokens reach the data of OpenNext (docs/use/frameworks/nextjs.md, "Keep other tokens out").

import { expect, test } from "vitest";
import { haloIncrementalCache, haloTagCache } from "../../../client/adapters/opennext.ts";
import { Halo } from "../../../client/index.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { SIGNING_KEY, scoped, signed, tokensVariable } from "../../unit/worker/access/tokens.ts";

const SHOP = scoped("shop", { scopes: ["write"], namespaces: ["shop"] });
const NEXT = scoped("next", { scopes: ["write"], namespaces: ["next", "next-tags"] });
const UNLIMITED = scoped("unlimited", { scopes: ["write"] });
const VARIABLES = {
  HALO_SHARDS: "1",
  HALO_REPLICAS: "1",
  HALO_SIGNING_KEY: SIGNING_KEY,
  ...tokensVariable(SHOP, NEXT, UNLIMITED),
};

test("a token with write replaces a page and undoes a revalidation, unless it is limited to other namespaces", () =>
  withCluster(VARIABLES, async ({ deployment, halo, time }) => {
    const pages = haloIncrementalCache({ halo: () => halo.namespace("next") });
    const tags = haloTagCache({ halo: () => halo.namespace("next-tags") });
    const firstKeyIn = async (namespace: string) => (await halo.namespace(namespace).scanPage()).items[0]?.key ?? "";

    async function attackWith(token: string) {
      await time.pass(1_000);
      await pages.set("/", "rendered");
      await tags.writeTags(["posts"]);
      const attacker = new Halo({ url: ORIGIN, token, fetch: (url, init) => deployment.fetch(url, init) });
      const [pageKey, tagKey] = [await firstKeyIn("next"), await firstKeyIn("next-tags")];
      const results = await Promise.allSettled([
        attacker.namespace("next").set(pageKey, { value: "planted" }),
        attacker.namespace("next-tags").delete(tagKey),
      ]);
      return {
        refusals: results.flatMap((result) => (result.status === "rejected" ? [result.reason.slug] : [])),
        page: (await pages.get("/"))?.value,
        isRevalidated: await tags.hasBeenRevalidated(["posts"], 0),
      };
    }

    const expiresSeconds = Math.floor(Date.now() / 1_000) + 3_600;
    for (const token of [NEXT.token, UNLIMITED.token, await signed({ scope: "write" }, expiresSeconds)]) {
      expect(await attackWith(token)).toEqual({ refusals: [], page: "planted", isRevalidated: false });
    }
    const limited = [{ ns: ["shop"] }, { prefix: ["next"] }].map((limit) =>
      signed({ scope: "write", ...limit }, expiresSeconds),
    );
    for (const token of [SHOP.token, ...(await Promise.all(limited))]) {
      const refusals = ["forbidden", "forbidden"];
      expect(await attackWith(token)).toEqual({ refusals, page: "rendered", isRevalidated: true });
    }
  }));
