// Each cure that a refusal names works in the state that has caused the refusal. Every test fills a limit, finds the cure
// in the error, follows it, and repeats the write. account.test.ts does so for a full account.

import { describe, expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import type { Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off", HALO_STORAGE_BYTES_MAX: "1000000" };
const SMALL_LIMITS = releaseWith(
  ["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"],
  ["FREE_STORAGE_BYTES_MAX = 448 * 1024 * 1024", "FREE_STORAGE_BYTES_MAX = 1_500_000"],
);
const PAGE = "p".repeat(20_000);

type Follow = (cluster: Cluster, shop: Halo) => unknown;

const shopWith = (rule: object): Variables => ({ HALO_NAMESPACES: JSON.stringify({ shop: rule }) });
const deploy =
  (changed: Variables): Follow =>
  ({ deployment }) =>
    deployment.deploy(changed);

/** Fills the namespace `shop` with keys that begin with `prefix`, and runs `work` with the last refusal. */
function withFull(
  variables: Variables,
  prefix: string,
  work: (cluster: Cluster, shop: Halo, error: string) => Promise<void>,
) {
  return withCluster({ ...SMALL, ...variables }, async (cluster) => {
    cluster.deployment.releaseOf = () => SMALL_LIMITS;
    const shop = cluster.halo.namespace("shop");
    let error: unknown;
    for (let id = 0; error === undefined; id++)
      error = await shop.set(`${prefix}${id}`, PAGE).then(
        () => undefined,
        (one) => one,
      );
    expect(error).toMatchObject({ slug: "storage-full" });
    await work(cluster, shop, String(error));
  });
}

const remove: Follow = (_, shop) => shop.delete("page:0");
const purge: Follow = (_, shop) => shop.purge({ prefixes: ["page:"] });
const QUOTA = { quotaBytesPerShard: 400_000 };
const FREE = { HALO_PLAN: "free" };

describe.each<[string, Variables, [string, Follow][]]>([
  [
    "budget",
    {},
    [
      ["delete", remove],
      ["purge", purge],
      ['"evict": true', deploy(shopWith({ evict: true }))],
      ["raise the maximum of HALO_SHARDS", deploy({ HALO_SHARDS: "1-2" })],
      ["raise HALO_STORAGE_BYTES_MAX", deploy({ HALO_STORAGE_BYTES_MAX: "2000000" })],
    ],
  ],
  [
    "quota",
    shopWith(QUOTA),
    [
      ["delete", remove],
      ["purge", purge],
      ['"evict": true', deploy(shopWith({ ...QUOTA, evict: true }))],
      ["raise its quotaBytesPerShard", deploy(shopWith({ quotaBytesPerShard: 800_000 }))],
    ],
  ],
  [
    "budget of the free plan",
    { ...FREE, HALO_STORAGE_BYTES_MAX: "3000000" },
    [
      ["raise the maximum of HALO_SHARDS", deploy({ HALO_SHARDS: "1-2" })],
      ['set HALO_PLAN to "paid"', deploy({ HALO_PLAN: "paid" })],
    ],
  ],
  [
    "lowered budget on the free plan",
    FREE,
    [["raise HALO_STORAGE_BYTES_MAX", deploy({ HALO_STORAGE_BYTES_MAX: "1400000" })]],
  ],
])("in a full %s", (_, variables, cures) => {
  test.each(cures)("the cure %s works", (words, follow) =>
    withFull(variables, "page:", async (cluster, shop, error) => {
      expect(error).toContain(words);
      await follow(cluster, shop);
      await shop.set("another", PAGE);
    }),
  );

  test("an evictable write is refused too, and no error advises that option", () =>
    withFull(variables, "page:", async (_, shop, error) => {
      const ofEvictable = await shop.set("another", PAGE, { evictable: true }).then(() => "stored", String);
      expect(ofEvictable).toContain("storage-full");
      expect(error + ofEvictable).not.toContain("evictable");
    }));
});

test("the paid plan is not advised while it would leave the budget as it is", () =>
  withFull(FREE, "page:", async (_, __, error) => expect(error).not.toContain("HALO_PLAN")));

test.each(["1", "2"])("if one hash tag fills one of %s shards, moving its keys works", (HALO_SHARDS) =>
  withFull({ HALO_SHARDS }, "{all}", async (cluster, shop, error) => {
    expect(error).toContain("move keys to other hash tags");
    if (error.includes("HALO_SHARDS")) cluster.deployment.deploy({ HALO_SHARDS: `${HALO_SHARDS}-4` });
    for (let id = 0; id < 40; id++) {
      await shop.delete(`{all}${id}`);
      await shop.set(`{${id}}`, PAGE);
    }
    for (let id = 0; id < 10; id++) await shop.set(`another ${id}`, PAGE);
  }),
);

describe("in a database at its limit", () => {
  const SMALL_DATABASE = releaseWith(["objectStorageBytes: 1e10", "objectStorageBytes: 24e6"]);
  const FILE = "f".repeat(200_000);

  test.each<[string, Follow]>([
    ["delete values", (_, shop) => Promise.all(Array.from({ length: 40 }, (_, id) => shop.delete(`page:${id}`)))],
    ["add a shard", ({ operator }) => operator.change({ kind: "resize", shards: 2 })],
  ])("the cure %s works", (words, follow) =>
    withCluster({ ...SMALL, HALO_SHARDS: "1-2", HALO_STORAGE_BYTES_MAX: `${2 ** 30}` }, async (cluster) => {
      cluster.deployment.releaseOf = () => SMALL_DATABASE;
      const shop = cluster.halo.namespace("shop");
      const write = (key: string) => shop.set(key, FILE).then(() => "", String);
      // The first refusals end by themselves, once the log is cut.
      for (let id = 0, refusals = 0; refusals < 3; id++) {
        refusals = (await write(`page:${id}`)) === "" ? 0 : refusals + 1;
        if (refusals > 0) await cluster.time.pass(60_000);
      }
      expect(await write("another")).toContain(words);
      await follow(cluster, shop);
      for (let round = 0; round < 6; round++) {
        await write(`another ${round}`);
        await cluster.time.pass(30_000);
      }
      for (let id = 0; id < 6; id++) expect(await write(`another ${id}`)).toBe("");
    }),
  );
});
