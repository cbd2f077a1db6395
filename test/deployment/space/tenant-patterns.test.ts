// A pattern in HALO_NAMESPACES gives each matching namespace the rule for itself.

import { expect, test } from "vitest";
import { type Halo, text } from "../../../client/index.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { slotOf } from "../../../routing/slots.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const QUOTA_BYTES = 50_000;
const QUOTA = { quotaBytesPerShard: QUOTA_BYTES };
const VALUE = "x".repeat(2_000);

const rules = (document: object) => ({ HALO_NAMESPACES: JSON.stringify(document) });
const range = (length: number) => Array.from({ length }, (_, at) => at);

/** Writes ever smaller values, until the smallest is refused. */
async function fill(halo: Halo): Promise<void> {
  for (let at = 0, bytes = 10_000; bytes >= 10; at++)
    await halo.set(`{flood}${at}`, "x".repeat(bytes)).catch(() => (bytes /= 10));
}

async function bytesIn({ operator }: Cluster, name: string): Promise<number> {
  const { namespaces } = JSON.parse(await operator.send("GET", "/admin/v1/namespaces?wake=true"));
  return namespaces.find(({ namespace }: { namespace: string }) => namespace === name)?.bytes ?? 0;
}

test("of 1,500 tenants, one that floods is refused and named, also after hibernation, and the others go on", () =>
  withCluster({ ...ONE, ...rules({ "tenant-*": QUOTA }) }, async (cluster) => {
    const tenant = (at: number) => cluster.halo.namespace(`tenant-${at}`);
    for (const hundred of range(15)) await Promise.all(range(100).map((at) => tenant(100 * hundred + at).set("k", at)));
    await fill(tenant(777));
    for (const step of [() => {}, () => cluster.operator.untilHibernated()]) {
      await step();
      for (const command of ["status", "doctor"])
        expect((await runCli(cluster, [command])).output).toContain('being refused, because the quota of "tenant-777"');
      await expect(tenant(777).set("more", VALUE)).rejects.toMatchObject({ status: 507 });
      for (const at of [0, 77, 778, 1_499, 1_500]) await tenant(at).set("more", VALUE);
    }
    await tenant(777).purge({ all: true });
    await tenant(777).set("more", VALUE);
  }));

test("a pattern gives lifetimes and limits on sizes, unless another rule wins", () =>
  withCluster(rules({ "*": { ttlMs: 60_000, maxValueBytes: 100 }, "big-*": {} }), async ({ halo, time }) => {
    const [tenant, ...others] = [halo.namespace("t"), halo.namespace("big-1"), halo.namespace("kv.t"), halo] as const;
    await tenant.set("k", "v");
    await expect(tenant.set("large", VALUE)).rejects.toMatchObject({ status: 413 });
    for (const other of others) await other.set("k", VALUE);
    expect(await tenant.get("k")).toBe("v");
    await time.pass(61_000);
    expect(await tenant.get("k")).toBeUndefined();
    for (const other of others) expect(await other.get("k")).toBe(VALUE);
  }));

test("a leader that wakes evicts for a tenant to which it has seen no write", () =>
  withCluster({ ...ONE, HALO_REPLICAS: "3" }, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    for (const name of ["tenant-1", "other"])
      await Promise.all(range(100).map((at) => halo.namespace(name).set(`${at}`, VALUE, text)));
    deployment.deploy(rules({ "tenant-*": { ...QUOTA, evict: true } }));
    await operator.untilHibernated();
    await halo.set("unrelated", 1);
    await operator.untilHibernated();
    expect(await bytesIn(cluster, "tenant-1")).toSatisfy((bytes) => bytes > QUOTA_BYTES / 2 && bytes <= QUOTA_BYTES);
    expect(await halo.namespace("other").count()).toBe(100);
  }));

test("a full tenant's data moves to a new shard, where its quota holds too", () =>
  withCluster({ ...ONE, HALO_SHARDS: "1-4", ...rules({ "tenant-*": QUOTA }) }, async ({ halo, operator }) => {
    const tenant = halo.namespace("tenant-1");
    await fill(tenant);
    const count = await tenant.count();
    const before = await operator.slots();
    await operator.change({ kind: "resize", shards: 4 });
    const slot = slotOf(storedKey("tenant-1", "{flood}0"));
    expect((await operator.slots())[slot]).not.toBe(before[slot]);
    expect(await tenant.count()).toBe(count);
    await expect(tenant.set("{flood}more", VALUE + VALUE)).rejects.toMatchObject({ status: 507 });
    await halo.namespace("tenant-2").set("{flood}more", VALUE);
  }));

test("neither a command nor a client takes a pattern for a namespace", () =>
  withCluster({ ...ONE, ...rules({ "tenant-*": QUOTA }) }, async (cluster) => {
    await cluster.halo.namespace("tenant-1").set("k", 1);
    expect(() => cluster.halo.namespace("tenant-*")).toThrow(/expected 1 to 64/);
    const { output } = await runCli(cluster, ["purge", "--all", "--yes", "-n", "tenant-*"]);
    expect(output).toMatch(/namespace/);
    expect(await cluster.halo.namespace("tenant-1").get("k")).toBe(1);
  }));
