// A caller's flood uses up neither a limit nor its reserve, and loses no increment.

import { expect, test } from "vitest";
import { HaloFullError, text } from "../../../client/index.ts";
import { ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import { scoped, tokensVariable } from "../../unit/worker/access/tokens.ts";

const USER = scoped("ada", { scopes: ["read", "write"], prefixes: ["ada:"] });
const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off", ...tokensVariable(USER) };
const SMALL = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const range = (length: number) => Array.from({ length }, (_, at) => at);
const quota = (quotaBytesPerShard: number): Variables => ({
  ...ONE,
  HALO_NAMESPACES: JSON.stringify({ "": { quotaBytesPerShard } }),
});
const bytesOf = async ({ operator }: Cluster) => (await operator.shards()).reduce((sum, { bytes }) => sum + bytes, 0);
const fits = (write: Promise<unknown>) =>
  write.then(
    () => true,
    (error) => {
      if (error instanceof HaloFullError) return false;
      throw error;
    },
  );
async function untilFull(write: (at: number) => Promise<unknown>) {
  for (let at = 0; at < 3_000; at++) if (!(await fits(write(at)))) return at;
  throw new Error("no write was refused");
}
async function post({ deployment }: Cluster, operations: readonly object[], token = TOKEN) {
  const response = await deployment.fetch(`${ORIGIN}/v1/batch`, {
    method: "POST",
    headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" },
    body: JSON.stringify({ operations }),
  });
  const body = (await response.json()) as { results?: { status: number }[] };
  return body.results?.map(({ status }) => status) ?? [response.status];
}

test("refused takes of the documented budget recipe neither fill the namespace nor end the limit", () =>
  withCluster(quota(100_000), async (cluster) => {
    const { halo } = cluster;
    let allowed = 0;
    for (const _ of range(560)) {
      const result = await halo.rateLimit(
        "tokens:ada",
        { limit: 5, windowMs: 3_600_000 },
        { idempotencyKey: crypto.randomUUID(), onUnavailable: "allow" },
      );
      if (result.allowed) allowed++;
    }
    const found = {
      allowed,
      bytes: await bytesOf(cluster),
      set: await fits(halo.set("a", 1)),
      payment: await fits(
        halo.rateLimit("tokens:bob", { limit: 5, windowMs: 3_600_000 }, { idempotencyKey: crypto.randomUUID() }),
      ),
    };
    expect(found).toMatchObject({ allowed: 5, set: true, payment: true });
  }));

test("an end user's batch of evictable writes that return the previous value stays within the share", () =>
  withCluster(quota(1_000_000), async (cluster) => {
    await cluster.halo.increment("paid");
    const send = () =>
      post(
        cluster,
        range(40).map((at) => ({
          op: "set",
          key: "ada:k",
          value: { text: "x".repeat(100_000) },
          evictable: true,
          returnPrevious: true,
          idempotencyKey: `${at}`,
        })),
        USER.token,
      );
    // While other writes are in flight, a refusal invites a retry.
    let statuses = await send();
    for (let sends = 1; sends < 10 && statuses.includes(503); sends++) statuses = await send();
    expect(new Set(statuses)).toContain(507);
    expect(await bytesOf(cluster)).toBeLessThanOrEqual(900_000);
  }));

test("a flood in an anonymous namespace leaves the application's limits their reserve", () =>
  // In proportion to the defaults: 1 GiB, 16 MiB for anonymous limits, steps of 4 MiB.
  withCluster(
    { ...ONE, HALO_STORAGE_BYTES_MAX: "200000", HALO_NAMESPACES: '{"anon.limits": {"quotaBytesPerShard": 100000}}' },
    async (cluster) => {
      cluster.deployment.releaseOf = () => SMALL;
      const { halo } = cluster;
      const LIMIT = { limit: 5, windowMs: 3_600_000 };
      await halo.increment("paid");
      for (const size of [3_000, 150, 1]) await untilFull((at) => halo.set(`${size}:${at}`, "x".repeat(size), text));
      await untilFull((at) => halo.namespace("anon.limits").rateLimit(`ip:${at}`, LIMIT));
      expect({
        login: await fits(halo.rateLimit("login:someone@example.com", LIMIT)),
        lock: await fits(halo.withLock("a-job-with-a-long-name".repeat(5), () => 1)),
      }).toEqual({ login: true, lock: true });
    },
  ));

test("new increments with their own expiry count before a redelivered one", () =>
  withCluster({ ...ONE, HALO_SHARDS: "1-4" }, async (cluster) => {
    const end = Date.now() + 86_400_000;
    const event = (at: number) => ({ op: "increment", key: "n", idempotencyKey: `e${at}`, expiresAt: end + at });
    await post(cluster, [event(0)]);
    expect(await post(cluster, [event(1), event(2), event(0)])).toEqual([200, 200, 200]);
  }));

test("a batch of events that fit is never told to wait for a day, however often it is sent whole", () =>
  withCluster(quota(200_000), async (cluster) => {
    const events = range(1_000).map((at) => ({ op: "increment", key: "k", idempotencyKey: `ev-${at}` }));
    let statuses: number[] = [];
    for (let sends = 0; sends < 5; sends++) {
      statuses = await post(cluster, events);
      expect(statuses).not.toContain(507);
    }
    expect([new Set(statuses), await cluster.halo.get("k")]).toEqual([new Set([200]), 1_000]);
  }));

test("a limit that records have filled does not advise to remove the counter that they protect", () =>
  withCluster(quota(20_000), async ({ halo }) => {
    const count = (at: number) => halo.increment("a counter with a long name", 1, { idempotencyKey: `${at}` });
    await halo.set("note", "x".repeat(500), text);
    const message = await count(await untilFull(count)).then(String, String);
    expect(message).toMatch(/wait, because the records/);
    expect(message).not.toMatch(/delete or purge|evict/);
  }));

test("a login limit in an anonymous namespace still limits in a full shard", () =>
  withCluster({ ...ONE, HALO_STORAGE_BYTES_MAX: "2000000" }, async (cluster) => {
    cluster.deployment.releaseOf = () => SMALL;
    const { halo } = cluster;
    await halo.namespace("anon.c").increment("n", 9);
    for (const size of [100_000, 3_000, 150, 1])
      await untilFull((at) => halo.set(`${size}:${at}`, "x".repeat(size), text));
    await halo.rateLimit("app", { limit: 5, windowMs: 3_600_000 });
    let allowed = 0;
    for (const _ of range(20))
      if (
        (
          await halo
            .namespace("anon.logins")
            .rateLimit("ada@example.com", { limit: 5, windowMs: 3_600_000 }, { onUnavailable: "allow" })
        ).allowed
      )
        allowed++;
    expect({ allowed, counter: await fits(halo.namespace("anon.c").increment("n")) }).toEqual({
      allowed: 5,
      counter: true,
    });
  }));

test("plain sets in flight do not make a small record too large", () =>
  withCluster(quota(500_000), async (cluster) => {
    const value = { text: "x".repeat(50_000) };
    await post(cluster, [{ op: "set", key: "k", value }]);
    const ops = [
      ...range(10).map(() => ({ op: "set", key: "k", value })),
      { op: "set", key: "k", value, returnPrevious: true, idempotencyKey: "e" },
    ];
    const found = [];
    for (const _ of range(3)) found.push((await post(cluster, ops)).at(-1));
    expect(found).toEqual([200, 200, 200]);
  }));

test("a shard that one hash tag had filled grows on a quiet site, once other keys have filled it", () =>
  withCluster({ ...ONE, HALO_SHARDS: "1-4", HALO_STORAGE_BYTES_MAX: "4500000" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    deployment.releaseOf = () => SMALL;
    const set = (key: string, size: number) => ({ op: "set", key, value: { text: "x".repeat(size) } });
    for (let first = 0; (await bytesOf(cluster)) < 4_050_000; first += 100)
      await post(
        cluster,
        range(100).map((at) => set(`{shop}${first + at}`, 1_000)),
      );
    await time.pass(30_000);
    await post(
      cluster,
      range(900).map((at) => ({ op: "delete", key: `{shop}${at}` })),
    );
    await time.pass(30_000);
    await post(
      cluster,
      range(40).map((at) => set(`other${at}`, 40_000)),
    );
    for (const _ of range(3)) {
      await time.pass(600_000);
      await fits(halo.set("new", "x".repeat(40_000), text));
    }
    expect((await operator.shards()).length).toBeGreaterThan(1);
  }));
