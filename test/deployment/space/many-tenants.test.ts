// Tenants with a namespace each do not take the place of the application's own namespaces.

import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { checkNamespaces } from "../../../cli/doctor/namespaces.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { bytes, Halo, op, text } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { NAMESPACES_MAX, PART_BYTES_MAX, UNLISTED_NAMESPACES_MAX } from "../../../common/keys/limits.ts";
import { sealedSegment } from "../../../worker/admin/backup/segment-lines.ts";
import { runCli } from "../../support/platform/cli.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import { type Cluster, Platform, withCluster } from "../../support/platform/fixture.ts";

const SETTINGS = {
  HALO_SHARDS: "1",
  HALO_REPLICAS: "1",
  HALO_STANDBY: "off",
  HALO_NAMESPACES: '{"sessions": {"evict": false}}',
};
const EMPTY_SHARD = { shard: 0, namespaces: 0, tokenNamespaces: 0, usedBytes: 0, budgetBytes: 1 };
const LARGE = new Uint8Array(PART_BYTES_MAX + 1);

const WRITES: Readonly<Record<string, (halo: Halo) => Promise<unknown>>> = {
  set: (halo) => halo.set("value", 1),
  parts: (halo) => halo.set("large", LARGE, bytes),
  increment: (halo) => halo.increment("counter"),
  append: (halo) => halo.append("log", "line"),
  lock: (halo) => halo.withLock("job", async () => "ran"),
  rateLimit: (halo) => halo.rateLimit("caller", { limit: 5, windowMs: 60_000 }),
  batch: (halo) => halo.batch([op.set("batched", "v", text)]).catch((error) => Promise.reject(error.cause)),
  transaction: (halo) => halo.transaction(async (tx) => tx.set("changed", 1)),
};

/** Fills the shard by imports, which are much quicker than a request for each tenant. */
async function addTenants({ halo, operator }: Cluster): Promise<void> {
  await halo.namespace("t0").set("k", 1);
  const [header = "", entry = "", last = ""] = (await operator.export()).trim().split("\n");
  const { sha256: _, ...end } = JSON.parse(last);
  const entries = Array.from({ length: UNLISTED_NAMESPACES_MAX }, (_, at) => entry.replace('"t0"', `"t${at}"`));
  // A segment has at most 1,000 lines.
  for (const half of [entries.slice(0, entries.length / 2), entries.slice(entries.length / 2)]) {
    const file = await sealedSegment([header, ...half], { ...end, entries: half.length });
    await operator.import(new TextDecoder().decode(file));
  }
}

const withTenants = (work: (cluster: Cluster) => Promise<void>) =>
  withCluster(SETTINGS, async (cluster) => {
    await addTenants(cluster);
    await work(cluster);
  });

async function refusedWrites({ operator }: Cluster): Promise<number> {
  return Number(/^halo_replica_writes_refused_total\{.*\} (\d+)$/m.exec(await operator.send("GET", "/metrics"))?.[1]);
}

test("every kind of write to a new tenant is refused and counted, and none to a reserved or existing namespace", () =>
  withTenants(async (cluster) => {
    const halo = cluster.deployment.client({ retry: { attemptsMax: 1 }, onError() {} });
    for (const [name, write] of Object.entries(WRITES)) {
      const before = await refusedWrites(cluster);
      await expect(write(halo.namespace(`anon.new-${name.toLowerCase()}`)), name).rejects.toMatchObject({
        slug: "table-full",
      });
      expect(await refusedWrites(cluster), name).toBeGreaterThan(before);
      for (const client of [halo, halo.namespace("sessions"), halo.namespace("t7")]) await write(client);
    }
    const tenant = halo.namespace("new");
    expect(await tenant.getOrSetEntry("profile", () => "loaded")).toMatchObject({
      value: "loaded",
      source: "unstored",
    });
    // These calls add no row.
    await tenant.delete("profile");
    await tenant.purge({ all: true });
  }));

test("both cures that the refusal of a new tenant names work", () =>
  withTenants(async ({ deployment, halo }) => {
    await expect(halo.namespace("new").set("k", 1)).rejects.toThrow(/a prefix of the key, or list this namespace/);
    await halo.set("new:k", 1);
    // A pattern takes nothing from the reserve.
    deployment.deploy({ HALO_NAMESPACES: '{"new*": {}, "*": {}}' });
    await expect(halo.namespace("new").set("k", 1)).rejects.toMatchObject({ slug: "table-full" });
    deployment.deploy({ HALO_NAMESPACES: '{"new": {}}' });
    await halo.namespace("new").set("k", 1);
  }));

test("the KV interface and the adapters can begin to store, but not for a new tenant", () =>
  withTenants(async ({ deployment }) => {
    const halo = deployment.client({ retry: { attemptsMax: 1 } });
    const stores: readonly ((client: Halo) => unknown)[] = [
      (client) => haloKV(client).put("k", "v"),
      (client) => haloStorage(client).set("other", "v"),
      (client) => haloStorage(client).set("verification:link", "v", 60),
      (client) => haloStorage(client, { onUnavailable: "throw" }).consume("caller", { window: 60, max: 5 }),
      (client) => {
        const store = new HaloStore(client, { prefix: "api", onUnavailable: "throw" });
        store.init({ limit: 5, windowMs: 60_000 });
        return store.increment("caller");
      },
    ];
    for (const store of stores) {
      await store(halo);
      await expect(store(halo.namespace("new"))).rejects.toThrow(/too many namespaces/);
    }
  }));

test("an import adds a namespace beyond the limit, also with a value in parts", async () => {
  const platform = new Platform();
  try {
    const [source, target] = [platform.deploy(SETTINGS), platform.deploy(SETTINGS)];
    await source.halo.namespace("large").set("k", LARGE, bytes);
    await source.halo.namespace("small").set("k", 1);
    await addTenants(target);
    await target.operator.import(await source.operator.export());
    expect(await target.halo.namespace("large").get("k", bytes)).toHaveLength(LARGE.length);
    expect(await target.halo.namespace("small").get("k")).toBe(1);
  } finally {
    platform.close();
  }
});

test("a shrink by hand can use up the reserve", () =>
  withCluster({ ...SETTINGS, HALO_SHARDS: "1-2" }, async (cluster) => {
    await cluster.operator.change({ kind: "resize", shards: 2 });
    await addTenants(cluster);
    const halo = cluster.deployment.client({ retry: { attemptsMax: 1 } });
    const more = Array.from({ length: NAMESPACES_MAX - UNLISTED_NAMESPACES_MAX }, (_, at) => `more${at}`);
    await Promise.all(more.map((name) => halo.namespace(name).set("k", 1)));
    await cluster.operator.change({ kind: "resize", shards: 1 });
    await expect(halo.namespace("sessions").set("k", 1)).rejects.toMatchObject({ slug: "table-full" });
  }));

test("`doctor` names the shard that refuses namespaces", () =>
  withTenants(async (cluster) => {
    const { checks } = JSON.parse((await runCli(cluster, ["doctor", "--json"])).stdout);
    const text = expect.stringMatching(/^shard 0 has 179\d namespaces, and refuses new ones$/);
    expect(checks).toContainEqual(expect.objectContaining({ name: "namespaces", verdict: "warn", text }));
  }));

test("`doctor` warns before the limit, by the fullest shard and not by the sum", () => {
  const check = (...counts: number[]) =>
    checkNamespaces({
      shards: counts.map((namespaces, shard) => ({ ...EMPTY_SHARD, shard, namespaces })),
    });
  expect([check(), check(1_400, 1_400)]).toEqual([[], []]);
  expect(check(3, 1_500)).toMatchObject([{ text: "shard 1 has 1500 namespaces, and will refuse new ones at 1792" }]);
});

test("`doctor` warns before a token has used up its share, which the namespaces of others make smaller", () => {
  const check = (namespaces: number, tokenNamespaces: number) =>
    checkNamespaces({
      shards: [
        { ...EMPTY_SHARD, namespaces: 1_000 },
        { ...EMPTY_SHARD, shard: 1, namespaces, tokenNamespaces },
      ],
    });
  expect([check(700, 700), check(1_300, 1)]).toEqual([[], []]);
  const text = (count: number, limit: number) =>
    `shard 1 has ${count} namespaces, and will refuse new ones from a token without the scope admin at ${limit}`;
  expect([check(720, 720), check(1_200, 300)]).toMatchObject([
    [{ text: text(720, 896) }],
    [{ text: text(1_200, 1_346) }],
  ]);
});

test("`doctor` names a shard that refuses all callers before one that refuses only a token", () => {
  const shards = [
    { ...EMPTY_SHARD, namespaces: 1_792 },
    { ...EMPTY_SHARD, shard: 1, namespaces: 897, tokenNamespaces: 896 },
  ];
  expect(checkNamespaces({ shards })).toMatchObject([{ text: "shard 0 has 1792 namespaces, and refuses new ones" }]);
});

test("a token that has used up its share of namespaces is counted and reported, until it gets the scope `admin`", () => {
  const token = `halo_app_${"s".repeat(32)}`;
  const sha256 = createHash("sha256").update(token).digest("hex");
  const tokenWith = (...scopes: string[]) => ({ HALO_TOKENS: JSON.stringify([{ id: "app", sha256, scopes }]) });
  return withCluster({ ...SETTINGS, ...tokenWith("read", "write") }, async (cluster) => {
    const fetch = (url: string, init: RequestInit) => cluster.deployment.fetch(url, init);
    const app = new Halo({ url: ORIGIN, token, fetch, retry: { attemptsMax: 1 } });
    const warning = async () => {
      const { checks } = JSON.parse((await runCli(cluster, ["doctor", "--json"])).stdout);
      return checks.find(({ name }: { name: string }) => name === "namespaces")?.text;
    };
    for (let from = 0; from < 896; from += 64)
      await Promise.all(Array.from({ length: 64 }, (_, at) => app.namespace(`t${from + at}`).set("k", 1)));
    expect(await refusedWrites(cluster)).toBe(0);
    for (const [name, write] of Object.entries(WRITES)) {
      const before = await refusedWrites(cluster);
      await expect(write(app), name).rejects.toThrow(/new namespaces of this caller/);
      expect(await refusedWrites(cluster), name).toBeGreaterThan(before);
    }
    expect(await warning()).toBe(
      "shard 0 has 896 namespaces, and refuses new ones from a token without the scope admin",
    );
    cluster.deployment.deploy(tokenWith("read", "write", "admin"));
    await app.withLock("job", async () => "ran");
    expect(await warning()).toBeUndefined();
  });
});
