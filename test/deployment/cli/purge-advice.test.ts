// `purge` says how to purge a cached page if it gets a URL. These tests follow that advice.

import { expect, onTestFinished, test, vi } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { runCli } from "../../support/platform/cli.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const SITE = "https://origin.test";
const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1" };
const LANGUAGES = ["en", "de", "fr"];
const HEADERS = { "Cache-Control": "max-age=3600, stale-if-error=3600", Vary: "Accept-Language" };

/** Requests every variant of a page, and returns how many of them the origin had to produce. */
async function loadsOf({ deployment, halo, time }: Cluster, through: string, path: string): Promise<number> {
  let loads = 0;
  vi.stubGlobal("fetch", async () => new Response(`${++loads}`, { headers: HEADERS }));
  onTestFinished(() => void vi.unstubAllGlobals());
  for (const language of LANGUAGES) {
    const init = { headers: { "Accept-Language": language } };
    const response = await (through === "the proxy"
      ? deployment.fetch(`${ORIGIN}${path}`, init)
      : httpCache(halo).fetch(`${SITE}${path}`, init));
    await response.text();
    // The response is stored in the background.
    await time.pass(2_000);
  }
  return loads;
}

/** Splits options into words as a shell does. */
function wordsOf(options: string): string[] {
  return [...options.matchAll(/(?:'[^']*'|\\.|[^\s'\\])+/g)].map(([word]) => word.replace(/'([^']*)'|\\(.)/g, "$1$2"));
}

const LONG_PATH = `/${"long".repeat(200)}`;
const KEY = `halo:response:${SITE}`;
const CASES = [
  { name: "a URL", path: "/tea?a=1&b=2", given: ["--key", `${SITE}/tea?a=1&b=2`] },
  { name: "a URL in another form", path: "/", given: ["--key", "HTTPS://Origin.test:443#top"] },
  { name: "a URL that needs quoting", path: "/it's $5/ü", given: ["--key", `${SITE}/it's $5/ü`] },
  { name: "a URL that is too long for a key", path: LONG_PATH, given: ["--key", `${SITE}${LONG_PATH}`] },
  { name: "a key that is not percent-encoded", path: "/café au lait", given: ["--key", `${KEY}/café au lait`] },
  { name: "a key without its final slash", path: "/", given: ["--key", KEY] },
  { name: "a key that is not shortened", path: LONG_PATH, given: ["--key", `${KEY}${LONG_PATH}`] },
  { name: "a prefix that is not percent-encoded", path: "/café/tea", given: ["--prefix", `${KEY}/café/`] },
  { name: "a prefix", path: "/blog/tea", given: ["--prefix", `${SITE}/blog/`] },
  { name: "a long prefix", path: `${LONG_PATH}/tea`, given: ["--prefix", `${SITE}${LONG_PATH}`] },
  { name: "a soft purge of a URL", path: "/tea", given: ["--key", `${SITE}/tea`], more: ["--soft"] },
].flatMap((one) => ["the client", "the proxy"].map((through) => ({ more: [], ...one, through })));

test.each(CASES)("the advice for $name purges all variants that $through has cached", (scenario) =>
  withCluster({ ...SMALL, HALO_ORIGIN: SITE }, async (cluster) => {
    const { through, path, given, more } = scenario;
    const loads = () => loadsOf(cluster, through, path);
    const other = () => loadsOf(cluster, through, "/teapot");
    expect([await loads(), await other()]).toEqual([3, 3]);
    const { stderr } = await runCli(cluster, ["purge", ...given, ...more]);
    expect(await loads()).toBe(0);
    expect(stderr).toMatch(/^ {2}--.*\n.*--namespace proxy/m);
    const advised = wordsOf(/^ {2}(--.*)/m.exec(stderr)?.[1] ?? "");
    const namespace = through === "the proxy" ? ["--namespace", "proxy"] : [];
    expect(await runCli(cluster, ["purge", ...advised, ...more, ...namespace])).toMatchObject({
      status: 0,
      stderr: "",
    });
    expect([await loads(), await other()]).toEqual([3, 0]);
  }),
);

test.for([
  ["page:*", 'write "page:" instead'],
  ["page:**", 'write "page:" instead'],
  ["*", "purge all keys instead"],
] as const)(
  "the prefix %s is refused by the command, the client and the API, and nothing is purged",
  ([prefix, cure]) =>
    withCluster(SMALL, async (cluster) => {
      await cluster.halo.setMany([
        ["page:tea", 1],
        ["other", 1],
      ]);
      const { status, stderr } = await runCli(cluster, [
        "purge",
        "--key",
        "other",
        "--prefix",
        "page:t",
        "--prefix",
        prefix,
      ]);
      expect([status === 0, stderr]).toEqual([false, expect.stringContaining(cure)]);
      await expect(cluster.halo.purge({ prefixes: [prefix], soft: true })).rejects.toMatchObject({
        name: "HaloInvalidRequestError",
        status: 400,
        detail: expect.stringContaining(cure),
      });
      expect(await cluster.halo.getMany(["page:tea", "other"])).toEqual([1, 1]);
    }),
);

test("a star is an ordinary character inside a prefix, and at the end of a key or a tag", () =>
  withCluster(SMALL, async ({ halo }) => {
    for (const key of ["accept:*/*:tea", "accept:text/html:tea", "key*", "key1"]) await halo.set(key, 1);
    await halo.set("tagged", 1, { tags: ["tag*"] });
    await halo.purge({ prefixes: ["accept:*/*:"], keys: ["key*"], tags: ["tag*"] });
    expect((await halo.scanPage()).items.map(({ key }) => key)).toEqual(["accept:text/html:tea", "key1"]);
  }));

test("the advised prefix has no final star", () =>
  withCluster(SMALL, async (cluster) => {
    const { stderr } = await runCli(cluster, ["purge", "--prefix", `${SITE}/a*#top`]);
    expect(stderr).toContain(`--prefix '${KEY}/a'`);
  }));

test("a value whose key is a URL is purged, and other keys get no advice", () =>
  withCluster(SMALL, async (cluster) => {
    await cluster.halo.set(SITE, 1);
    await runCli(cluster, ["purge", "--key", SITE]);
    expect(await cluster.halo.get(SITE)).toBeUndefined();
    expect((await runCli(cluster, ["purge", "--key", "user:1", "--prefix", "http:", "--tag", SITE])).stderr).toBe("");
  }));

test("the exact key of a variant, and prefixes that match pages, get no advice", () =>
  withCluster(SMALL, async (cluster) => {
    const keys = [
      `${KEY}/caf%C3%A9`,
      `${KEY}/tea ${crypto.randomUUID()} ${"0".repeat(64)}`,
      "halo:response:miss-report",
    ];
    const prefixes = ["halo:response:", "halo:response:https://", KEY, `${KEY}:44`, `${KEY}/.`, `${KEY}/tea `];
    const given = [...keys.flatMap((key) => ["--key", key]), ...prefixes.flatMap((prefix) => ["--prefix", prefix])];
    expect(await runCli(cluster, ["purge", ...given])).toMatchObject({ status: 0, stderr: "" });
  }));
