// Destructive calls beside neighbours with similar names: a prefix of the name, an extension of it, another case, the
// same name in another namespace or of another kind. Each call must remove its target and nothing else.

import { beforeEach, describe, expect, test } from "vitest";
import { type Halo, op, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { withCluster } from "../../support/platform/fixture.ts";

const NAMESPACES = [undefined, "use", "user", "users", "user.1", "user-1"];
/** Each is a key, and the tag of its value. */
const NAMES = ["use", "user", "User", "users", "user:1", "user:10", "user;", "user/1", "user%", "user_", "user*1"];

describe.for([undefined, "user"])("in the namespace %s", (namespace) => {
  const halo = createTestHalo();
  const clientIn = (name: string | undefined) => (name === undefined ? halo : halo.namespace(name));

  beforeEach(async () => {
    halo.clear();
    for (const client of NAMESPACES.map(clientIn)) {
      await client.batch(NAMES.map((name) => op.set(name, "v", text, { tags: [name] })));
    }
  });

  /** The values that reads no longer return. */
  async function gone(): Promise<string[]> {
    const found = await Promise.all(NAMESPACES.map((name) => clientIn(name).getEntries(NAMES, text)));
    return NAMESPACES.flatMap((name, at) => NAMES.filter((_, key) => !found[at]?.[key]).map((key) => `${name} ${key}`));
  }

  const CALLS: readonly (readonly [string, (client: Halo) => Promise<unknown>, readonly string[]])[] = [
    ["a delete", (client) => client.delete("user"), ["user"]],
    ["a purge of a key", (client) => client.purge({ keys: ["user:1"] }), ["user:1"]],
    ["a purge of a tag", (client) => client.purge({ tags: ["user:1"] }), ["user:1"]],
    ["a soft purge of a tag", (client) => client.purge({ tags: ["user:1"], soft: true }), ["user:1"]],
    ["a purge of a prefix", (client) => client.purge({ prefixes: ["user:"] }), ["user:1", "user:10"]],
    ["a purge of wildcards", (client) => client.purge({ prefixes: ["user%", "user_", "user*1"] }), NAMES.slice(-3)],
    ["a purge of all", (client) => client.purge({ all: true }), NAMES],
  ];

  test.for(CALLS)("%s removes only its targets", async ([, call, targets]) => {
    const client = clientIn(namespace);
    const limit = { limit: 1, windowMs: 3_600_000, algorithm: "sliding_window" } as const;
    const lease = await client.lock("user").acquire({ ttlMs: 3_600_000 });
    await client.rateLimit("user", limit);
    await call(client);
    expect(await gone()).toEqual(targets.map((key) => `${namespace} ${key}`));
    expect((await client.lock("user").inspect())?.token).toBe(lease.token);
    expect((await client.rateLimit("user", limit)).allowed).toBe(false);
  });

  test("a release frees only its lock", async () => {
    const locks = NAMESPACES.flatMap((name) => NAMES.map((key) => clientIn(name).lock(key)));
    const leases = await Promise.all(locks.map((lock) => lock.acquire({ ttlMs: 3_600_000 })));
    const target = NAMESPACES.indexOf(namespace) * NAMES.length + NAMES.indexOf("user");
    await leases[target]?.release();
    const states = await Promise.all(locks.map((lock) => lock.inspect()));
    expect([...states.keys()].filter((at) => states[at] === undefined)).toEqual([target]);
    expect(await gone()).toEqual([]);
  });
});

test("a namespace over its quota evicts nothing of a namespace with a longer name", () => {
  const HALO_NAMESPACES = JSON.stringify({ user: { quotaBytesPerShard: 1_048_576 } });
  return withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_NAMESPACES }, async ({ halo, time }) => {
    const value = "v".repeat(20_000);
    for (let at = 0; at < 20; at++) await halo.namespace("users").set(`${at}`, value, text, { evictable: true });
    for (let at = 0; at < 100; at++) await halo.namespace("user").set(`${at}`, value, text, { evictable: true });
    await time.pass(1_000);
    expect(await halo.namespace("user").count()).toBeLessThan(60);
    expect(await halo.namespace("users").count()).toBe(20);
  });
});

test("of the replicas with the same number, only the replaced ones are wiped, each in its own time", () =>
  withCluster({ HALO_STANDBY: "off" }, async ({ deployment, halo, operator }) => {
    await halo.setMany([..."abcdefgh"].map((key) => [key, key]));
    await operator.shards();
    for (const shard of [0, 1]) await operator.change({ kind: "replace_replica", shard, replica: 1, region: "weur" });
    const healthCheck = async () => {
      for (let times = 0; times < 3; times++) await deployment.cron();
      const replicas = [...deployment.objects.values()].filter(({ className }) => className === "HaloReplica");
      return replicas
        .filter(({ stored }) => stored.tables.length === 0)
        .map(({ name }) => name)
        .sort();
    };
    const late = operator.object("halo:halo:s1:r1:g1");
    late.stop();
    expect(await healthCheck()).toEqual(["halo:halo:s0:r1:g1"]);
    late.isDown = false;
    expect(await healthCheck()).toEqual(["halo:halo:s0:r1:g1", late.name]);
    expect(await halo.count()).toBe(8);
  }));
