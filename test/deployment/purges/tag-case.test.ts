// A purge matches the tags of a kept value exactly, and those of a cached value in any case.

import { expect, test } from "vitest";
import { type Halo, op, type SetOptions, text } from "../../../client/index.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const ADA = { tags: ["user:Ada"] };

type Steps = Record<string, (cluster: Cluster) => Promise<unknown>>;

const has = async (halo: Halo) => (await halo.head("k")) !== undefined;
const put = (key: string, headers: object) => (cluster: Cluster) =>
  cluster.deployment.fetch(`${ORIGIN}/v1/kv/${key}`, {
    method: "PUT",
    headers: { Authorization: `Bearer ${TOKEN}`, ...headers },
    body: "1",
  });
const inBatch =
  (operation: object) =>
  ({ operator }: Pick<Cluster, "operator">) =>
    operator.send("POST", "/v1/batch", JSON.stringify({ operations: [operation] }));

const EXACT: Steps = {
  set: ({ halo }) => halo.set("k", 1, ADA),
  "a batch": ({ halo }) => halo.batch([op.set("k", 1, ADA)]),
  setMany: ({ halo }) => halo.setMany([["k", 1]], ADA),
  "a transaction": ({ halo }) => halo.transaction(async (tx) => tx.set("k", 1, ADA)),
  "a large value": ({ halo }) => halo.set("k", "x".repeat(1_500_000), text, ADA),
  "Halo-Tags": put("k", { "Halo-Tags": "user:Ada" }),
};
const IGNORING_CASE: Steps = {
  "an evictable set": ({ halo }) => halo.set("k", 1, { ...ADA, evictable: true }),
  "an evictable set in a batch": ({ halo }) => halo.batch([op.set("k", 1, { ...ADA, evictable: true })]),
  getOrSet: ({ halo }) => halo.getOrSet("k", () => 1, ADA),
  "Cache-Tag": put("k", { "Cache-Tag": "user:Ada" }),
  "Halo-Tags beside Cache-Tag": put("k", { "Halo-Tags": "user:Ada", "Cache-Tag": "other" }),
  tagsIgnoreCase: inBatch({ op: "set", key: "k", value: { text: "1" }, ...ADA, tagsIgnoreCase: true }),
};

/** Returns whether the value exists after each of three purges, which end with its own spelling. */
async function survival({ halo }: Cluster) {
  const exists = [await has(halo)];
  for (const tag of ["USER:ADA", "user:ada", "user:Ada"]) {
    await halo.purge({ tags: [tag] });
    exists.push(await has(halo));
  }
  return exists;
}

test.each(Object.entries(EXACT))("the tags of %s are exact, also in a namespace that evicts all values", (_, step) =>
  withCluster({ ...ONE, HALO_NAMESPACES: '{"": {"evict": true}}' }, async (cluster) => {
    await step(cluster);
    expect((await cluster.halo.head("k"))?.tags).toEqual(["user:Ada"]);
    expect(await survival(cluster)).toEqual([true, true, true, false]);
  }),
);

test.each(Object.entries(IGNORING_CASE))(
  "the tags of %s ignore case, also in a namespace that evicts nothing",
  (_, step) =>
    withCluster({ ...ONE, HALO_NAMESPACES: '{"": {"evict": false}}' }, async (cluster) => {
      await step(cluster);
      expect((await cluster.halo.head("k"))?.tags).toContain("user:ada");
      expect(await survival(cluster)).toEqual([true, false, false, false]);
    }),
);

const CHANGES: Steps = {
  touch: ({ halo }) => halo.touch("k", { ttlMs: 86_400_000 }),
  append: ({ halo }) => halo.append("k", "0"),
  increment: ({ halo }) => halo.increment("k"),
  "a slot move": ({ operator }) => operator.change({ kind: "move_slots", key: "k", to: (owner) => 1 - owner }),
  hibernation: ({ operator }) => operator.untilHibernated(),
};

test.each(Object.entries(CHANGES))("%s changes neither kind of tag", async (_, step) => {
  const after = (options: SetOptions) =>
    withCluster({ HALO_STANDBY: "off" }, async (cluster) => {
      await cluster.halo.set("k", 1, options);
      await step(cluster);
      return await survival(cluster);
    });
  expect(await after(ADA)).toEqual([true, true, true, false]);
  expect(await after({ ...ADA, evictable: true })).toEqual([true, false, false, false]);
});

test("a purge in one spelling does not undo one in another, also after a restart", () =>
  withCluster(ONE, async ({ halo, operator }) => {
    const spellings = ["Ada", "ADA", "ada"];
    for (const tag of spellings) await halo.set(tag, 1, { tags: [tag] });
    await halo.set("cached", 1, { tags: ["ada"], evictable: true });
    await halo.purge({ tags: ["Ada"] });
    await halo.purge({ tags: ["ADA"], soft: true });
    await operator.untilHibernated();
    expect(await halo.getMany([...spellings, "cached"])).toEqual([undefined, undefined, 1, undefined]);
  }));

test("a kept value may have tags that differ only in case, and tags are normalized", () =>
  withCluster(ONE, async ({ halo }) => {
    await halo.set("k", 1, { tags: ["Zoe\u0308", "zoë", "Zoë"] });
    expect((await halo.head("k"))?.tags).toEqual(["Zoë", "zoë"]);
    await halo.purge({ tags: ["Zoe\u0308"] });
    expect(await has(halo)).toBe(false);
  }));

test.each(["A".repeat(128), "İ".repeat(128)])("an exact tag may have the full length", (tag) =>
  withCluster(ONE, async ({ operator, halo }) => {
    await inBatch({ op: "set", key: "k", value: { text: "1" }, tags: [tag] })({ operator });
    expect((await halo.head("k"))?.tags).toEqual([tag]);
    await halo.purge({ tags: [tag] });
    expect(await has(halo)).toBe(false);
  }),
);

test("tags that differ only in case count once for a cached value, and twice for a kept one", () =>
  withCluster(ONE, async ({ halo }) => {
    const tags = Array.from({ length: 64 }, (_, at) => `t${at}`).concat("T0");
    await halo.getOrSet("loaded", () => 1, { tags });
    await halo.batch([op.set("evictable", 1, { tags, evictable: true })]);
    await expect(halo.set("kept", 1, { tags })).rejects.toMatchObject({ slug: "malformed-tags" });
    expect(await halo.getMany(["loaded", "evictable", "kept"])).toEqual([1, 1, undefined]);
  }));

test.each([0, 1])("the near cache of isolate %i drops a value whose exact tag was purged", (isolate) =>
  withCluster(ONE, async ({ deployment, halo, time }) => {
    const reader = deployment.client({ consistency: { boundedMs: 1_000 } }, undefined, isolate);
    await halo.set("k", 1, ADA);
    await halo.set("other", 1);
    for (let round = 0; round < 3; round++) await reader.getMany(["k", "other"]);
    await halo.purge(ADA);
    if (isolate === 1) await time.pass(1_500);
    await reader.get("other");
    expect(await reader.get("k")).toBeUndefined();
  }),
);
