// The writes of one key take effect in the order of their batch, also if a shard refuses some, and the client repeats them.

import { expect, test } from "vitest";
import { Halo, op, text } from "../../client/index.ts";
import { ORIGIN, TOKEN } from "../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";

const VALUE = "x".repeat(100_000);

function withQuota(evict: boolean) {
  const namespaces = { small: { quotaBytesPerShard: 2_000_000, evict } };
  return { HALO_SHARDS: "1", HALO_STANDBY: "off", HALO_NAMESPACES: JSON.stringify(namespaces) };
}

/** Writes until the namespace evicts or refuses values. */
async function fill(halo: Halo): Promise<void> {
  for (let at = 0; at < 30; at++) await Promise.allSettled([halo.set(`filler${at}`, VALUE, text)]);
}

test("race: a delete does not overtake a write of its key that waits for eviction", () =>
  withCluster(withQuota(true), async (cluster) => {
    const halo = cluster.halo.namespace("small");
    await fill(halo);
    const keys = Array.from({ length: 24 }, (_, at) => `k${at}`);
    const results = await Promise.all(
      keys.map((key) => halo.batch([op.set(key, VALUE + VALUE, text), op.delete(key)])),
    );
    expect(results.map(([, existed]) => existed)).toEqual(keys.map(() => true));
    expect(await halo.count({ prefix: "k" })).toBe(0);
  }));

/** Returns a client that loses its first reply, and runs `meanwhile` before its retry. */
function losingFirstReply({ deployment }: Cluster, meanwhile?: () => Promise<unknown>): Halo {
  let requests = 0;
  async function fetch(url: string, init: RequestInit): Promise<Response> {
    const response = await deployment.fetch(url, init);
    if (++requests > 1) return response;
    await meanwhile?.();
    throw new TypeError("socket hang up");
  }
  return new Halo({ url: ORIGIN, token: TOKEN, namespace: "small", fetch });
}

test("race: a write that found no space does not replace a later one of its key after a lost reply", () =>
  withCluster(withQuota(false), async (cluster) => {
    const other = cluster.halo.namespace("small");
    await fill(other);
    const makeSpace = () => other.batch([op.delete("filler0"), op.delete("filler1"), op.delete("filler2")]);
    await losingFirstReply(cluster, makeSpace).batch([op.set("k", VALUE + VALUE, text), op.delete("k")]);
    expect(await other.count({ prefix: "k" })).toBe(0);
  }));

test("race: an append that was too large does not follow a later write of its key after a lost reply", () =>
  withCluster({ HALO_SHARDS: "1", HALO_NAMESPACES: '{"small":{"maxValueBytes":1024}}' }, async (cluster) => {
    const other = cluster.halo.namespace("small");
    await other.set("k", "x".repeat(1_020), text);
    const batch = losingFirstReply(cluster).batch([op.append("k", "too long"), op.set("k", "last", text)]);
    await expect(batch).rejects.toMatchObject({ results: [{ error: { status: 413 } }, { ok: true }] });
    expect(await other.get("k", text)).toBe("last");
  }));

test("in a full namespace, a batch still deletes the key that it cannot write, and other keys", () =>
  withCluster(withQuota(false), async (cluster) => {
    const halo = cluster.halo.namespace("small");
    await fill(halo);
    const write = op.set("filler0", VALUE.repeat(5), text);
    const { results } = await halo
      .batch([write, write, op.delete("filler0"), op.delete("filler1")])
      .catch((error) => error);
    const full = { ok: false, error: { status: 507 } };
    expect(results).toMatchObject([full, full, { value: true }, { value: true }]);
  }));
