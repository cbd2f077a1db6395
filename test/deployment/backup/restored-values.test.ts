// Whatever can be exported can be imported, unchanged by the defaults of the importing cluster.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import type { SetOptions } from "../../../client/index.ts";
import * as limits from "../../../common/keys/limits.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const { TIME_MS_MAX, TTL_MS_MAX } = limits;
const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const WINDOWS = { staleWhileRevalidateMs: TTL_MS_MAX, staleIfErrorMs: TTL_MS_MAX };

const EXTREMES: Readonly<Record<string, SetOptions>> = {
  permanent: {},
  latest: { expiresAt: TIME_MS_MAX, ...WINDOWS },
  longest: { ttlMs: TTL_MS_MAX, ...WINDOWS },
  stale: { ttlMs: 1, staleIfErrorMs: TTL_MS_MAX },
  sliding: { slidingMs: TTL_MS_MAX },
  evictable: { evictable: true },
  tags: { tags: Array.from({ length: limits.TAGS_MAX }, (_, at) => `İ,"${at}`) },
  metadata: { metadata: "m".repeat(limits.METADATA_BYTES_MAX), sourceVersion: Number.MAX_SAFE_INTEGER },
  ["\0\n\u2028".padEnd(limits.KEY_BYTES_MAX - 2, '"')]: {},
};

/** Leaves out what a restore does not keep. */
function entriesOf(file: string): readonly object[] {
  const lines = file.split("\n").filter((line) => line.startsWith('{"type":"entry"'));
  return lines
    .map((line) => JSON.parse(line))
    .map((entry) => ({ ...entry, version: 0, modifiedMs: 0, expiresMs: entry.slidingMs ?? entry.expiresMs }));
}

function evictableLines(file: string): readonly string[] {
  const lines = file
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
  return lines.filter(({ evictable }) => evictable === true).map(({ type, key }) => `${type} ${key}`);
}

async function keptBytesOf({ operator }: Cluster): Promise<number> {
  await operator.shards();
  const [shard] = (await operator.admin.cluster()).shards;
  return Number(shard?.capacity?.keptBytes);
}

test("values at every limit are restored as they were, although their namespace has a default lifetime", async () => {
  const file = await withCluster(SMALL, async ({ halo, operator }) => {
    for (const [key, options] of Object.entries(EXTREMES)) await halo.set(key, 1, options);
    await halo.setStream("in parts", new Blob([new Uint8Array(limits.PART_BYTES_MAX + 1)]));
    await halo.setStream("empty", new Blob([]));
    return operator.export();
  });
  await withCluster({ ...SMALL, HALO_NAMESPACES: '{"": {"ttlMs": 60000}}' }, async ({ halo, operator, time }) => {
    expect((await operator.import(file, { includesEvictable: true })).stored).toBe(Object.keys(EXTREMES).length + 2);
    await halo.setMany([["gets the default", 1]]);
    await time.pass(120_000);
    expect(entriesOf(await operator.export())).toEqual(entriesOf(file));
  });
});

test("a restored response keeps its age, and its stale window does not begin again", () =>
  withCluster(SMALL, async ({ halo, operator, time }) => {
    const visit = async (maxAge: number, status = 200) => {
      const headers = { "Cache-Control": `max-age=${maxAge}, stale-if-error=60` };
      const fetch = () => new Response("page", { status, headers });
      const response = await httpCache(halo).fetch(`https://site.test/${maxAge}`, { fetch });
      await response.text();
      return [response.status, Math.round(Number(response.headers.get("Age")) / 60)];
    };
    await halo.set("awake", 1);
    await Promise.all([visit(600), visit(3_600)]);
    const file = await operator.export();
    await halo.purge({ all: true });
    await time.pass(1_800_000);
    await operator.import(file, { includesEvictable: true });
    expect(await visit(3_600, 503)).toEqual([200, 30]);
    expect(await visit(600, 503)).toEqual([503, 0]);
    await time.pass(1_810_000);
    expect(await visit(3_600, 503)).toEqual([200, 60]);
  }));

test("a restore keeps values evictable or kept, and also their parts", async () => {
  const large = "x".repeat(limits.PART_BYTES_MAX + 1);
  const { file, keptBytes } = await withCluster(SMALL, async (cluster) => {
    for (const [size, value] of Object.entries({ small: "x", large })) {
      await cluster.halo.set(`kept ${size}`, value);
      await cluster.halo.getOrSet(`loaded ${size}`, () => value);
    }
    return { file: await cluster.operator.export(), keptBytes: await keptBytesOf(cluster) };
  });
  const loaded = ["part loaded large", "part loaded large", "entry loaded large", "entry loaded small"];
  expect(evictableLines(file)).toEqual(loaded);
  await withCluster(SMALL, async (cluster) => {
    await cluster.operator.import(file, { includesEvictable: true });
    expect(evictableLines(await cluster.operator.export())).toEqual(loaded);
    // An export takes the flag of a part from its entry, so only the shard's count shows a part that has lost it.
    expect(Math.abs((await keptBytesOf(cluster)) - keptBytes)).toBeLessThan(10_000);
    expect(Math.floor(keptBytes / large.length)).toBe(1);
  });
});
