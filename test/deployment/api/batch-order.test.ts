// The writes of one key take effect in the order of their batch, also if a shard refuses some, and the client repeats them.

import { describe, expect, test } from "vitest";
import { Halo, op, text } from "../../../client/index.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";

const VALUE = "x".repeat(100_000);
const LARGE = "x".repeat(1_000_000);
const OVERTAKEN = { error: { name: "HaloConflictError", slug: "write-overtaken" } };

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
    const batch = losingFirstReply(cluster, makeSpace).batch([op.set("k", VALUE + VALUE, text), op.delete("k")]);
    await expect(batch).rejects.toMatchObject({ results: [OVERTAKEN, { ok: true }] });
    expect(await other.count({ prefix: "k" })).toBe(0);
  }));

test("race: an append that was too large does not follow a later write of its key after a lost reply", () =>
  withCluster({ HALO_SHARDS: "1", HALO_NAMESPACES: '{"small":{"maxValueBytes":1024}}' }, async (cluster) => {
    const other = cluster.halo.namespace("small");
    await other.set("k", "x".repeat(1_020), text);
    const batch = losingFirstReply(cluster).batch([op.append("k", "too long"), op.set("k", "last", text)]);
    await expect(batch).rejects.toMatchObject({ results: [OVERTAKEN, { ok: true }] });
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

/** Sends a batch over plain HTTP, and returns its results. */
async function post({ deployment }: Cluster, operations: readonly object[], namespace = "small") {
  const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json", "Halo-Namespace": namespace };
  const init = { method: "POST", headers, body: JSON.stringify({ operations }) };
  return JSON.parse(await (await deployment.fetch(`${ORIGIN}/v1/batch`, init)).text()).results;
}

const withKeys = (operations: readonly object[]) =>
  operations.map((one, at) => ({ ...one, idempotencyKey: `id${at}` }));

test.for([
  { refusal: "too large", status: 413, namespace: { maxValueBytes: 150_000 } },
  { refusal: "without space", status: 507, namespace: { quotaBytesPerShard: 2_000_000, evict: false } },
])("over HTTP, a write that is $refusal does not block the next write of its key", ({ status, namespace }) =>
  withCluster({ HALO_SHARDS: "1", HALO_NAMESPACES: JSON.stringify({ small: namespace }) }, async (cluster) => {
    const halo = cluster.halo.namespace("small");
    await fill(halo);
    const writesOf = (key: string) => [
      { op: "append", key, value: { text: VALUE.repeat(5) } },
      { op: "delete", key },
    ];
    expect(await post(cluster, writesOf("filler0"))).toMatchObject([{ status }, { existed: true }]);
    expect(await post(cluster, withKeys(writesOf("filler1")))).toMatchObject([{ status }, { existed: true }]);
    const repeated = await post(cluster, withKeys(writesOf("filler1")));
    expect(repeated).toMatchObject([{ status: 409, problem: "write-overtaken" }, { existed: true }]);
    expect(await halo.getMany(["filler0", "filler1"], text)).toEqual([undefined, undefined]);
  }),
);

test("race: a repeated batch that arrives before its first attempt is committed does not reverse the writes", () =>
  withCluster(withQuota(false), async (cluster) => {
    const halo = cluster.halo.namespace("small");
    await halo.set("k", "first", text);
    // The shard refuses the append of the first attempt only, as if it had lacked space for a moment.
    const attempt = (value: string) =>
      post(
        cluster,
        withKeys([
          { op: "append", key: "k", value: { text: value } },
          { op: "set", key: "k", value: { text: "last" } },
        ]),
      );
    await fill(halo);
    const { deployment, time } = cluster;
    const pause = (ms: number) => new Promise<void>((resolve) => time.after(ms, resolve));
    deployment.onCall = ({ from }) => (from.startsWith("edge") ? undefined : pause(100));
    const attempts = Promise.all([attempt(LARGE), pause(50).then(() => attempt("!"))]);
    const [refused, repeated] = await time.until(attempts);
    expect([refused[0].status, repeated[0].problem]).toEqual([507, "write-overtaken"]);
    expect(await halo.get("k", text)).toBe("last");
  }));

/** The appends read more than one log entry may, and the two other values move the last write into a second entry. */
const APPENDS_AND_SET = [
  ...[..."123456"].map((line) => op.append("log", line)),
  ...["first", "second"].map((key) => op.set(key, LARGE, text)),
  op.set("log", "last", text),
];

test("a batch of large appends succeeds in order at a leader that has just restarted", () =>
  withCluster({ HALO_SHARDS: "1" }, async ({ halo, operator }) => {
    const [shard] = await operator.shards();
    await halo.set("log", LARGE, text);
    operator.object(shard?.leader).crash();
    await halo.batch(APPENDS_AND_SET);
    expect(await halo.get("log", text)).toBe("last");
  }));

test.for(["arrives", "is lost"])(
  "a write that the store refuses is not repeated after a later one, if the reply %s",
  (reply) =>
    withCluster({ HALO_SHARDS: "1" }, async (cluster) => {
      const release = releaseWith(["readBytes > BATCH_READ_BYTES_MAX", "false"]);
      cluster.deployment.releaseOf = () => release;
      const halo = cluster.halo.namespace("small");
      await halo.set("log", LARGE, text);
      const batch = (reply === "arrives" ? halo : losingFirstReply(cluster)).batch(APPENDS_AND_SET);
      const done = { ok: true };
      await expect(batch).rejects.toMatchObject({ results: [...Array(5).fill(done), OVERTAKEN, done, done, done] });
      expect(await halo.get("log", text)).toBe("last");
    }),
);

/** Lets the shard refuse the first increment of each key, as if it had lacked space for a moment. */
function refuseFirstIncrement({ deployment }: Cluster): void {
  const admit = "      returnedBytes += bytes;";
  const refuse = `if (mutation.kind === "increment" && !(this.refused ??= new Set()).has(mutation.key)) {
    this.refused.add(mutation.key);
    items[at] = { kind: "full", reason: "no space" };
    return;
  }`;
  const release = releaseWith([admit, refuse + admit]);
  deployment.releaseOf = () => release;
}

test("a new increment does not bring back the key that a redelivered delete has removed", () =>
  withCluster({ HALO_SHARDS: "1", HALO_STANDBY: "off" }, async (cluster) => {
    const removal = { op: "delete", key: "n", idempotencyKey: "removal" };
    await post(cluster, [removal]);
    const results = await post(cluster, [increment("new"), removal]);
    expect(results).toMatchObject([{ status: 409, problem: "write-overtaken" }, { status: 204 }]);
    expect(await cluster.halo.namespace("small").get("n")).toBeUndefined();
  }));

test("race: an increment that found no space does not bring back the key that its batch deletes", () =>
  withCluster({ HALO_SHARDS: "1", HALO_STANDBY: "off" }, async (cluster) => {
    refuseFirstIncrement(cluster);
    const batch = losingFirstReply(cluster).batch([op.increment("k"), op.delete("k")]);
    await expect(batch).rejects.toMatchObject({ results: [OVERTAKEN, { ok: true }] });
    expect(await cluster.halo.namespace("small").get("k")).toBeUndefined();
  }));

test("race: the client repeats a refused increment after a later one, unless it has a bound", () =>
  withCluster({ HALO_SHARDS: "1", HALO_STANDBY: "off" }, async (cluster) => {
    refuseFirstIncrement(cluster);
    expect(await losingFirstReply(cluster).batch([op.increment("k", 1), op.increment("k", 2)])).toEqual([3, 2]);
    const bounded = losingFirstReply(cluster).batch([op.increment("b", 1, { max: 2 }), op.increment("b", 2)]);
    await expect(bounded).rejects.toMatchObject({ results: [OVERTAKEN, { value: 2 }] });
  }));

const increment = (idempotencyKey: string, fields: object = {}) => ({
  op: "increment",
  key: "n",
  idempotencyKey,
  ...fields,
});
/** The bounds that the client sends with every increment. */
const SAFE = { min: `${Number.MIN_SAFE_INTEGER}`, max: `${Number.MAX_SAFE_INTEGER}` };

/** Repeats the batch while its first write invites that. Returns each status of that write. */
async function deliver(cluster: Cluster, operations: readonly object[]): Promise<number[]> {
  const status = (await post(cluster, operations))[0].status;
  if (status !== 429 && status !== 503) return [status];
  await cluster.time.pass(2_000);
  return [status, ...(await deliver(cluster, operations))];
}

const EVENTS = 12;

/** Delivers each new event before `last`, which follows `first`. Returns the statuses that the new events have got. */
async function deliverEvents(cluster: Cluster, fields: object, first: object, last = first): Promise<Set<number>> {
  await deliver(cluster, [first]);
  const statuses: number[] = [];
  for (let event = 0; event < EVENTS; event++)
    statuses.push(...(await deliver(cluster, [increment(`event-${event}`, fields), last])));
  await cluster.time.pass(5_000);
  return new Set(statuses);
}

describe.for([
  { shard: "quiet", perSecond: "0", statuses: [200] },
  { shard: "busy", perSecond: "5", statuses: [200, 503] },
])("on a $shard shard", ({ perSecond, statuses }) => {
  const settings = { HALO_SHARDS: "1", HALO_STANDBY: "off", HALO_REPLICA_REQUESTS_PER_SECOND: perSecond };
  const countOf = ({ halo }: Cluster) => halo.namespace("small").get("n");

  test.for([{}, SAFE, { float: true }, { initial: "0", ttlMs: 3_600_000 }])(
    "new increments with %j count, although a redelivered one follows them",
    (fields) =>
      withCluster(settings, async (cluster) => {
        expect(await deliverEvents(cluster, fields, increment("first", fields))).toEqual(new Set(statuses));
        expect(await countOf(cluster)).toBe(EVENTS + 1);
      }),
  );

  test.for([{ max: "100" }, { ifExists: true }, { initial: "0" }])(
    "new increments with %j are overtaken by a redelivered one without that",
    (fields) =>
      withCluster(settings, async (cluster) => {
        expect(await deliverEvents(cluster, fields, increment("first"))).toEqual(new Set([409]));
        expect(await countOf(cluster)).toBe(1);
      }),
  );

  test("a write that is refused for its reused idempotency key overtakes nothing", () =>
    withCluster(settings, async (cluster) => {
      const conflict = { op: "delete", key: "n", idempotencyKey: "first" };
      expect(await deliverEvents(cluster, {}, increment("first"), conflict)).toEqual(new Set(statuses));
      expect(await countOf(cluster)).toBe(EVENTS + 1);
    }));
});

test("the header Idempotency-Key makes the repetition of a batch safe", () =>
  withCluster({ HALO_SHARDS: "1", HALO_STANDBY: "off" }, async ({ deployment, halo }) => {
    const body = JSON.stringify({ operations: Array(2).fill({ op: "increment", key: "n", by: "1" }) });
    const found = [];
    for (const id of ["one", "one", "two", "not valid"]) {
      const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json", "Idempotency-Key": id };
      const { status } = await deployment.fetch(`${ORIGIN}/v1/batch`, { method: "POST", headers, body });
      found.push(`${status} ${await halo.get("n", text)}`);
    }
    expect(found).toEqual(["200 2", "200 2", "200 4", "400 4"]);
  }));
