// Kept data has filled a budget or a quota. The application's counters, locks and rate limits go on within a reserve, and
// so does every write that adds no data.

import { describe, expect, test } from "vitest";
import { bytes, Halo, HaloFullError, op, text } from "../../../client/index.ts";
import { ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import { scoped, tokensVariable } from "../../unit/worker/access/tokens.ts";

const MB = 1_000_000;
const USER = scoped("ada", { scopes: ["read", "write"], prefixes: ["ada:"] });
const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off", ...tokensVariable(USER) };
const ALLOWS_SMALL_BUDGET = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const LIMIT = { limit: 5, windowMs: 3_600_000 };
const LIMITS: Readonly<Record<string, (limitBytes: number) => Variables>> = {
  budget: (limitBytes) => ({ ...ONE, HALO_STORAGE_BYTES_MAX: `${limitBytes}` }),
  quota: (limitBytes) => ({ ...ONE, HALO_NAMESPACES: `{"": {"quotaBytesPerShard": ${limitBytes}}}` }),
};

const userOf = ({ deployment }: Cluster) =>
  new Halo({ url: ORIGIN, token: USER.token, fetch: (url, init) => deployment.fetch(url, init) });
const bytesOf = async ({ operator }: Cluster) => (await operator.shards())[0]?.bytes ?? 0;

async function fits(write: Promise<unknown>): Promise<boolean> {
  try {
    await write;
    return true;
  } catch (error) {
    if (error instanceof HaloFullError) return false;
    throw error;
  }
}

/** Returns how many writes succeed before the first refusal. */
async function untilFull(write: (at: number) => Promise<unknown>): Promise<number> {
  for (let at = 0; at < 2_000; at++) if (!(await fits(write(at)))) return at;
  throw new Error("no write was refused");
}

/** A shard checks no write below 98% of its budget, so each value must be far smaller than the limit. */
async function fill(halo: Halo, largest = 3_000, prefix = ""): Promise<void> {
  for (const size of [largest, largest / 20, 1])
    await untilFull((at) => halo.set(`${prefix}${size}:${at}`, "x".repeat(size), text));
}

describe.each(Object.entries(LIMITS))("in a full %s", (_, variablesOf) => {
  function withLimit(limitBytes: number, work: (cluster: Cluster) => Promise<void>): Promise<void> {
    return withCluster(variablesOf(limitBytes), async (cluster) => {
      cluster.deployment.releaseOf = () => ALLOWS_SMALL_BUDGET;
      await work(cluster);
    });
  }

  test("a counter, a new lock and a new rate limit work, but a new counter and an append do not", () =>
    withLimit(200_000, async ({ halo }) => {
      await halo.increment("views", 99);
      await fill(halo);
      expect(await halo.increment("views")).toBe(100);
      expect(await halo.increment("views", 1, { idempotencyKey: "visit-7" })).toBe(101);
      expect(await halo.rateLimit("login:ada", LIMIT)).toMatchObject({ remaining: 4 });
      expect(await fits(halo.increment("other"))).toBe(false);
      expect(await fits(halo.append("views", "0", { idempotencyKey: "append" }))).toBe(false);
      await halo.withLock("clean-up", () => halo.purge({ prefixes: ["3000:"] }));
      await halo.increment("other");
    }));

  test("the reserve ends, and writes that add no data go on after that", () =>
    withLimit(200_000, async (cluster) => {
      const { halo } = cluster;
      await halo.increment("views", 41);
      await fill(halo);
      await untilFull((at) => halo.increment("views", 0, { idempotencyKey: `${at}` }));
      expect(await untilFull((at) => halo.rateLimit(`login:${at}`, LIMIT))).toBeGreaterThan(50);
      expect(await bytesOf(cluster)).toBeLessThanOrEqual(200_000 * (1 + 2 / 16));
      expect(await halo.increment("views")).toBe(42);
      expect(await halo.rateLimit("login:0", LIMIT)).toMatchObject({ remaining: 3 });
      await halo.set("3000:0", "y".repeat(3_000), text);
    }));

  test("a burst of new rate limits stays within the reserve", () =>
    withLimit(200_000, async (cluster) => {
      await fill(cluster.halo);
      await Promise.all(Array.from({ length: 600 }, (_, at) => fits(cluster.halo.rateLimit(`login:${at}`, LIMIT))));
      expect(await bytesOf(cluster)).toBeLessThanOrEqual(200_000 * (1 + 2 / 16));
    }));

  test("end users get none of the reserve, but can count without a further digit", () =>
    withLimit(200_000, async (cluster) => {
      const user = userOf(cluster);
      await user.increment("ada:views", 8);
      await fill(cluster.halo);
      expect(await user.increment("ada:views")).toBe(9);
      expect(await fits(user.increment("ada:views"))).toBe(false);
      expect(await fits(user.lock("ada:job").acquire())).toBe(false);
      expect(await fits(user.rateLimit("ada:login", LIMIT))).toBe(false);
      await cluster.halo.rateLimit("login:ada", LIMIT);
    }));

  test("a large value can be shortened again and again, but not enlarged or copied", () =>
    withLimit(8 * MB, async ({ halo }) => {
      await halo.set("report", new Uint8Array(4 * MB), bytes);
      await fill(halo, 100_000);
      expect(await fits(halo.set("copy", new Uint8Array(2 * MB), bytes))).toBe(false);
      expect(await fits(halo.set("report", new Uint8Array(4.5 * MB), bytes))).toBe(false);
      for (const size of [4 * MB, 3.9 * MB, 3.8 * MB, MB / 2]) {
        await halo.set("report", new Uint8Array(size), bytes);
        await halo.rateLimit(`login:${size}`, LIMIT);
        expect(await halo.get("report", bytes)).toHaveLength(size);
      }
      await halo.set("copy", new Uint8Array(2 * MB), bytes);
    }));

  describe("a large value that is shortened beside 300 kB of kept records", () => {
    async function store(halo: Halo, reportBytes: number): Promise<void> {
      await halo.set("ada:code", new Uint8Array(300_000), bytes);
      await halo.getAndDelete("ada:code", bytes, { idempotencyKey: "once" });
      await halo.set("ada:report", new Uint8Array(reportBytes), bytes, { sourceVersion: 1 });
    }
    const shorten = (halo: Halo, size: number, sourceVersion: number) =>
      halo.set("ada:report", new Uint8Array(size), bytes, { sourceVersion, idempotencyKey: `v${sourceVersion}` });

    /** Begins to replace the value, and returns the function that ends the upload. */
    async function openUpload({ deployment, time }: Cluster, size: number): Promise<() => Promise<number>> {
      const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
      const writer = writable.getWriter();
      const headers = { Authorization: `Bearer ${TOKEN}` };
      const request = { method: "PUT", headers, body: readable, duplex: "half" } as const;
      const response = deployment.fetch(`${ORIGIN}/v1/kv/ada:report`, request);
      void writer.write(new Uint8Array(size));
      await time.pass(2_000);
      return async () => {
        void writer.close();
        return (await response).status;
      };
    }

    test("may have a chosen key, and so may the writes that follow it", () =>
      withLimit(4 * MB, async ({ halo }) => {
        await store(halo, 2.5 * MB);
        for (let version = 2; version < 8; version++) {
          await shorten(halo, 2.5 * MB - version * 50_000, version);
          expect(await halo.increment("ada:report:edits", 1, { idempotencyKey: `${version}` })).toBe(version - 1);
        }
      }));

    test("may have an end user's chosen key", () =>
      withLimit(6 * MB, async (cluster) => {
        await store(userOf(cluster), 2.5 * MB);
        await shorten(userOf(cluster), 2.4 * MB, 2);
      }));

    test("takes no space from other keys while it is uploaded, and gives them none", () =>
      withLimit(4 * MB, async (cluster) => {
        const { halo } = cluster;
        await halo.increment("views");
        await halo.set("coupon", new Uint8Array(800_000), bytes);
        await store(halo, 2.5 * MB);
        const end = await openUpload(cluster, 2.4 * MB);
        expect(await bytesOf(cluster)).toBeGreaterThan(5 * MB);
        await halo.increment("views", 1, { idempotencyKey: "visit" });
        const read = halo.transaction(
          { onSuccess: [op.increment("views"), op.get("coupon", bytes)] },
          { idempotencyKey: "read" },
        );
        expect(await fits(read)).toBe(false);
        expect(await fits(halo.set("other", "x"))).toBe(false);
        expect(await end()).toBeLessThan(300);
      }));
  });

  test.for(["{a}", "{b}"])("a resize moves the hash tag %s, which has used the reserve", (tag) =>
    withLimit(200_000, async ({ deployment, halo, operator }) => {
      await halo.setMany(Array.from({ length: 20 }, (_, at) => [`other:${at}`, at] as const));
      await halo.increment(`${tag}views`);
      await fill(halo, 3_000, tag);
      await untilFull((at) => halo.increment(`${tag}views`, 0, { idempotencyKey: `${at}` }));
      deployment.deploy({ HALO_SHARDS: "1-2" });
      await operator.change({ kind: "resize", shards: 2 });
      const owners = await operator.slots();
      expect(owners.filter((owner) => owner === 1)).toHaveLength(owners.length / 2);
      expect((await operator.shards())[1]?.bytes).toBeGreaterThan(200_000);
      expect(await halo.get(`${tag}views`)).toBe(1);
    }),
  );

  test("an end user shortens a large value only within half of the application's part", () =>
    withLimit(20 * MB, async (cluster) => {
      const user = userOf(cluster);
      await user.set("ada:report", new Uint8Array(6 * MB), bytes);
      await fill(user, 300_000, "ada:");
      expect(await fits(user.set("ada:report", new Uint8Array(5 * MB), bytes))).toBe(false);
      expect(await bytesOf(cluster)).toBeLessThanOrEqual(18 * MB);
      await user.set("ada:report", new Uint8Array(MB / 2), bytes);
    }));
});

test("locks, rate limits and chosen keys go on after a quota was lowered far below its data", () =>
  withCluster(ONE, async ({ deployment, halo }) => {
    await halo.increment("views", 99);
    await halo.set("report", new Uint8Array(3 * MB), bytes);
    deployment.deploy({ HALO_NAMESPACES: '{"": {"quotaBytesPerShard": 100000}}' });
    expect(await fits(halo.set("new", 1))).toBe(false);
    await halo.withLock("job", () => halo.rateLimit("login", LIMIT));
    expect(await halo.increment("views", 1, { idempotencyKey: "visit" })).toBe(100);
    await halo.set("report", new Uint8Array(2 * MB), bytes);
  }));
