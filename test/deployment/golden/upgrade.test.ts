// Imitations of the next release run beside this one, and are rolled back. No acknowledged write may be lost, and nothing
// may restart or be taken for damage (the fixture checks the log).

import { describe, expect, test } from "vitest";
import { checkFormat } from "../../../cli/doctor/format.ts";
import { op, text } from "../../../client/index.ts";
import { sweep } from "../../support/effort.ts";
import { dumpDatabase } from "../../support/platform/database-dump.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { type Edit, type Release, releaseWith, THIS_RELEASE } from "../../support/platform/isolate.ts";
import { KNOWS_FIELD, NEXT_RELEASE_EDITS, PACKS, withFormats } from "../../support/platform/next-release.ts";

const THREE = { HALO_SHARDS: "1", HALO_REPLICAS: "3", HALO_BALANCE: "round-robin" };
const ONE = { ...THREE, HALO_REPLICAS: "1" };
const UNAVAILABLE = { status: 503 };

const ENCODES = "function encodeBatch(batch) {";

const NEXT = releaseWith(...NEXT_RELEASE_EDITS);

/** Has finalized its upgrade: its objects have format 7, another checksum and another table. */
const FINALIZED = releaseWith(
  withFormats(7, 7),
  ["return hashBytes(data, place +", "return hashBytes(data, 1 + place +"],
  ["SELECT 1 FROM meta LIMIT 0", "CREATE TABLE IF NOT EXISTS later (id INTEGER); SELECT 1 FROM meta LIMIT 0"],
);

/** Releases that break the rules: for a key with "next", their leaders log what this release does not know. */
const CARELESS_LEADERS: Readonly<Record<string, Release>> = {
  field: releaseWith(KNOWS_FIELD, [
    ENCODES,
    `${ENCODES} batch = { ...(batch), mutations: batch.mutations.map((one) => one.key?.includes("next") ? { ...one, hint: ["a"] } : one) };`,
  ]),
  command: releaseWith(
    [
      "return [number, ...layout.toWire(value)];",
      'return [value.kind === "put" && value.key.includes("next") ? 99 : number, ...layout.toWire(value)];',
    ],
    ["this.#byNumber.get(number)", "this.#byNumber.get(number === 99 ? 0 : number)"],
  ),
  "kind of entry": releaseWith(
    ['c: "config" }', 'c: "config", s: "special" }'],
    [
      "function withChecksum(entry) {",
      'function withChecksum(entry) { if (entry.kind === "batch" && new TextDecoder().decode(entry.data).includes("next")) entry = { ...(entry), kind: "special" };',
    ],
    [
      'if (entry.kind !== "batch") {\n      this.#queue',
      'if (entry.kind !== "batch" && entry.kind !== "special") {\n      this.#queue',
    ],
    ["function assertReadable(entry) {", 'function assertReadable(entry) { if (entry.kind === "special") return;'],
  ),
};

/** The same for edges, by what they add to each `put` of a key with "next". */
const CARELESS_EDGES = {
  condition: '{ ...field, ifMetadata: "never" }',
  command: '{ ...field, kind: "merge" }',
  "nested field": '{ ...field, idempotency: { id: "i", fingerprint: "f", scope: 1 } }',
};

const ROLES: Readonly<Record<string, RegExp>> = {
  edge: /^edge$/,
  leader: /:r0:/,
  follower: /:r1:/,
  "both followers": /:r[12]:/,
  "read replicas and the standby": /:r\d\d+:/,
  directory: /:directory$/,
  everything: /./,
};

/** Restarts everything. What matches `names` then runs `release`. */
function deploy({ deployment }: Cluster, release = THIS_RELEASE, names = /./): void {
  deployment.releaseOf = (name) => (names.test(name) ? release : THIS_RELEASE);
  deployment.deploy();
}

async function lead({ halo, operator }: Cluster, replica: number): Promise<void> {
  await operator.until(`replica ${replica} leads`, async () => {
    await halo.set("wake", "up");
    const [shard] = await operator.shards();
    if (shard?.leader?.includes(`:r${replica}:`)) return true;
    await operator.transferLeadership(0, replica).catch(() => undefined);
    return false;
  });
}

const logged = ({ deployment }: Cluster, event: string) => deployment.log.filter((line) => line.includes(`"${event}"`));
const databases = ({ deployment }: Cluster) =>
  [...deployment.objects.values()].map(({ name, disk }) => [name, dumpDatabase(disk.observe())]);

async function untilWritten({ halo, operator }: Cluster, key: string): Promise<void> {
  await operator.until(`${key} is written`, () =>
    halo.set(key, key).then(
      () => true,
      () => false,
    ),
  );
}

test.each(sweep(Object.entries(ROLES)))("the next release runs as %s under writes, and is rolled back", (_, names) =>
  withCluster({ ...THREE, HALO_READ_REPLICAS: "apac", HALO_STANDBY_SECONDS: "2" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const far = deployment.client({ deadlineMs: 60_000 }, "apac");
    const acknowledged: string[] = [];
    let isWriting = true;
    const writing = (async () => {
      for (let at = 0; isWriting; at++) {
        // A request to an edge that is restarted never gets an answer.
        const written = halo.set(`k${at}`, at).then(() => acknowledged.push(`k${at}`));
        await Promise.race([written.catch(() => undefined), time.pass(3_000)]);
        await time.pass(100);
      }
    })();
    for (const release of [THIS_RELEASE, NEXT, THIS_RELEASE]) {
      deploy(cluster, release, names);
      const before = acknowledged.length;
      await lead(cluster, 0);
      await operator.until("writes succeed", () => acknowledged.length > before + 10);
      for (let read = 0; read < 3; read++) await far.get(crypto.randomUUID(), { consistency: "eventual" });
      expect(await far.get(acknowledged.at(-1) ?? "")).toBeDefined();
      await deployment.cron();
    }
    isWriting = false;
    await writing;
    expect([...deployment.objects.keys(), "edge"].filter((name) => names.test(name))).not.toEqual([]);
    expect([...deployment.objects.keys()].filter((name) => /:r1\d\d:/.test(name))).toHaveLength(2);
    expect(await halo.getMany(acknowledged)).toEqual(acknowledged.map((key) => Number(key.slice(1))));
    expect(deployment.log.filter((line) => /unsupported_|replica_faulty/.test(line))).toEqual([]);
  }),
);

test("status and doctor show the formats that the replicas support", () =>
  withCluster(THREE, async (cluster) => {
    const check = async () => {
      await cluster.operator.shards();
      return checkFormat(await cluster.operator.admin.cluster());
    };
    expect(await check()).toMatchObject({ verdict: "pass", text: "6 (code supports formats 4 to 6) on 3 replicas" });
    deploy(cluster, NEXT, /:r0:/);
    expect(await check()).toMatchObject({
      verdict: "warn",
      text: expect.stringMatching(/^6 .*formats 4 to 7\) on 1 replica; .* on 2 replicas/),
    });
  }));

describe("data of a format that this release does not support", () => {
  const EARLIER = releaseWith(withFormats(3, 3));
  const UNVERSIONED = releaseWith(
    ["kv.put(FORMAT_KEY, WRITTEN_FORMAT)", ";"],
    ["const format = kv.get(FORMAT_KEY);", "const format = 6;"],
  );

  test.each(
    sweep([
      ["an earlier format", EARLIER, "the stored data has format 3"],
      ["a later format", FINALIZED, "the stored data has format 7"],
      ["no format", UNVERSIONED, "the stored data has no format number"],
    ]),
  )("is refused and left unchanged: %s", (_, release, reason) =>
    withCluster(THREE, async (cluster) => {
      const { deployment, halo, operator, time } = cluster;
      deploy(cluster, release);
      await halo.set("first", "value");
      await time.pass(120_000);
      // This write sets the alarm for the standby.
      await halo.set("k", "value");
      await time.pass(100);
      deploy(cluster);
      const before = databases(cluster);
      // The search for a topology calls further objects, which stay empty.
      const objects = [...deployment.objects.values()];
      deployment.log.length = 0;

      await expect(halo.get("k")).rejects.toMatchObject({ ...UNAVAILABLE, message: expect.stringContaining(reason) });
      await expect(halo.get("k", { consistency: "eventual" })).rejects.toMatchObject(UNAVAILABLE);
      await expect(halo.increment("n")).rejects.toMatchObject({ ...UNAVAILABLE, name: "HaloUnavailableError" });
      await expect(halo.count()).rejects.toMatchObject(UNAVAILABLE);
      await expect(operator.admin.topology()).rejects.toMatchObject(UNAVAILABLE);
      expect(checkFormat(await operator.admin.cluster())).toMatchObject({
        verdict: "fail",
        text: expect.stringContaining(reason),
      });
      await deployment.cron().catch(() => undefined);
      for (const object of objects) {
        const calls = object.className === "HaloReplica" ? ["alarm", "retire", "handOver"] : ["read", "health"];
        for (const method of calls)
          await expect(time.until(object.call(method, [object.name, 9]))).rejects.toThrow(reason);
      }
      await time.pass(3_600_000);
      expect(databases(cluster).slice(0, before.length)).toEqual(before);
      expect(logged(cluster, "unsupported_format")[0]).toMatch(/supports formats 4 to 6.*deploy the release/);

      deploy(cluster, release);
      expect(await halo.get("k")).toBe("value");
      // The platform's own check of the invariant objects to the unversioned release.
      deployment.log.splice(0, Infinity, ...deployment.log.filter((line) => !line.endsWith("without a format")));
    }),
  );

  test("makes one replica unavailable, and the others elect a leader", () =>
    withCluster(THREE, async (cluster) => {
      deploy(cluster, FINALIZED, /:r0:/);
      await cluster.operator.admin.cluster();
      deploy(cluster);
      for (let at = 0; at < 6; at++) {
        expect(await cluster.halo.increment("n")).toBe(at + 1);
        expect(await cluster.deployment.replicaReader().get("absent")).toBeUndefined();
      }
      expect(logged(cluster, "unsupported_format")).toHaveLength(1);
    }));
});

describe.each(sweep(Object.entries(CARELESS_LEADERS)))("a log entry with an unknown %s", (_, careless) => {
  test("is not committed without a majority that can apply it, and another replica takes over", () =>
    withCluster(THREE, async (cluster) => {
      const { halo, time } = cluster;
      deploy(cluster, careless, /:r0:/);
      await lead(cluster, 0);
      const startedMs = time.nowMs;
      await halo.set("next", "value").catch(() => undefined);
      await untilWritten(cluster, "plain");
      expect(time.nowMs - startedMs).toBeLessThan(10_000);
      expect(logged(cluster, "unsupported_message")).not.toEqual([]);
      deploy(cluster);
      await lead(cluster, 0);
      expect(await halo.get("plain")).toBe("plain");
      expect(logged(cluster, "unsupported_format")).toEqual([]);
    }));

  test("stops only the replicas that cannot apply it, until they are upgraded", () =>
    withCluster(THREE, async (cluster) => {
      const { halo, operator, time } = cluster;
      deploy(cluster, careless, /:r[01]:/);
      await lead(cluster, 0);
      await halo.set("next", "value");
      await halo.set("plain", "value");
      await time.pass(1_000);
      for (let read = 0; read < 9; read++) expect(await cluster.deployment.replicaReader().get("plain")).toBe("value");
      expect(checkFormat(await operator.admin.cluster())).toMatchObject({
        verdict: "fail",
        text: expect.stringMatching(/^1 replica.*:r2:/),
      });
      await operator.untilHibernated();
      await time.pass(120_000);
      deploy(cluster, careless);
      await lead(cluster, 2);
      expect(await halo.get("next")).toBe("value");
    }));

  test("in the only replica's own log gives 503, and changes nothing", () =>
    withCluster(ONE, async (cluster) => {
      const { halo } = cluster;
      deploy(cluster, careless);
      for (const key of ["next", "plain"]) await halo.set(key, "value");
      deploy(cluster);
      const before = databases(cluster);
      await expect(halo.get("plain")).rejects.toMatchObject(UNAVAILABLE);
      await expect(halo.set("plain", "other")).rejects.toMatchObject(UNAVAILABLE);
      expect(databases(cluster)).toEqual(before);
      deploy(cluster, careless);
      expect(await halo.getMany(["next", "plain"])).toEqual(["value", "value"]);
    }));
});

test.each<[string, Edit]>(
  sweep([
    ["a later version", ["SNAPSHOT_CODEC_VERSION = 1", "SNAPSHOT_CODEC_VERSION = 2"]],
    ["another layout", ["CHUNK.toWire(chunk)", '["state", ...CHUNK.toWire(chunk).slice(1)]']],
  ]),
)("a snapshot with %s stops its receiver, which keeps its data", (_, edit) =>
  withCluster({ ...THREE, HALO_STANDBY: "off" }, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    const shortLog: Edit[] = [
      ["entriesKept: 512", "entriesKept: 0"],
      ["dirtyKeys: 8192", "dirtyKeys: 4"],
    ];
    deploy(cluster, releaseWith(edit, ...shortLog), /:r[01]:/);
    await lead(cluster, 0);
    const receiver = operator.object([...deployment.objects.keys()].find((name) => name.includes(":r2:")));
    await operator.untilHibernated();
    const { lastIndex } = await operator.status(receiver.name);
    receiver.stop();
    for (let at = 0; at < 30; at++) await halo.set(`k${at}`, at);
    await operator.untilHibernated();
    for (let at = 0; at < 30; at++) await halo.set(`k${at}`, at);
    receiver.isDown = false;
    await operator.until("the receiver stops", async () => {
      await halo.set("k", "value");
      return logged(cluster, "unsupported_format").length > 0;
    });
    receiver.crash();
    expect(await operator.status(receiver.name)).toMatchObject({ lastIndex });
    deploy(cluster);
    await lead(cluster, 2);
    expect(await halo.get("k29")).toBe(29);
  }),
);

test.each(sweep(Object.entries(CARELESS_EDGES)))("a write with an unknown %s is refused as retryable", (_, changed) =>
  withCluster(THREE, async (cluster) => {
    const { halo } = cluster;
    const read = "const field = this[name];";
    const edit = `${read} if (field?.kind === "put" && field.key.includes("next")) return ${changed};`;
    deploy(cluster, releaseWith([read, edit]), /^edge$/);
    await halo.set("plain", "value");
    await expect(halo.set("next", "value")).rejects.toMatchObject(UNAVAILABLE);
    await expect(halo.transaction({ onSuccess: [op.set("next", "v", text)] })).rejects.toMatchObject(UNAVAILABLE);
    await halo.batch([op.set("next", "v", text)]).catch(() => undefined);
    expect(await halo.getMany(["next", "plain"])).toEqual([undefined, "value"]);
    expect(logged(cluster, "unsupported_message")[0]).toContain("unknown");
  }),
);

test.each(sweep(["ifFresh: true", 'level: "causal"']))(
  "a request with the unknown option %s is refused as retryable",
  (option) =>
    withCluster(THREE, async (cluster) => {
      const { halo } = cluster;
      await halo.set("k", "value");
      const edit = `${PACKS} if (message.v !== undefined) message = { ...(message), ${option} };`;
      deploy(cluster, releaseWith([PACKS, edit]), /^edge$/);
      await expect(halo.set("k", "other")).rejects.toMatchObject(UNAVAILABLE);
      for (const consistency of ["strong", "eventual"] as const)
        await expect(halo.get("k", { consistency })).rejects.toMatchObject(UNAVAILABLE);
      deploy(cluster);
      expect(await halo.get("k")).toBe("value");
    }),
);

test("an edge of a later protocol version is served by the replicas that know it", () =>
  withCluster(THREE, async (cluster) => {
    const later = releaseWith(["PROTOCOL_VERSION = 1", "PROTOCOL_VERSION = 2"]);
    await cluster.halo.set("k", "value");
    await cluster.time.pass(1_000);
    deploy(cluster, later, /^edge$/);
    await expect(cluster.halo.set("k", "other")).rejects.toMatchObject(UNAVAILABLE);
    deploy(cluster, later, /^edge$|:r2:/);
    expect(await cluster.halo.get("k", { consistency: "eventual" })).toBe("value");
  }));

test("the Directory refuses a topology with a field that it would drop", () =>
  withCluster(ONE, async ({ deployment, operator, time }) => {
    const { topology } = await operator.admin.topology();
    const directory = [...deployment.objects.values()].find(({ className }) => className === "HaloDirectory");
    const publishing = directory?.call("publish", [{ ...topology, epoch: 1, zones: ["a"] }, 0]);
    await expect(time.until(Promise.resolve(publishing))).rejects.toThrow("unknown field zones");
    expect((await operator.admin.topology()).topology.epoch).toBe(0);
  }));
