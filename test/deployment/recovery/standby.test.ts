// The standby gets every write in time and without further requests, and the status says so if it does not.

import { expect, test } from "vitest";
import { text } from "../../../client/index.ts";
import { standbysSchema } from "../../../worker/admin/admin-schemas.ts";
import { sweep } from "../../support/effort.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const VARIABLES = { HALO_SHARDS: "1", HALO_STANDBY: "enam" };
const MINUTE_MS = 60_000;

async function keysAtStandby({ operator }: Cluster): Promise<number | undefined> {
  return (await operator.admin.read("/admin/v1/standbys?region=enam", standbysSchema)).standbys[0]?.keys;
}

async function behindMs({ operator }: Cluster): Promise<number | undefined> {
  return (await operator.admin.cluster()).shards[0]?.standby?.behindMs;
}

/** Lets the standby get a first key, and all objects hibernate. Returns the last leader. */
async function begin({ halo, operator, time }: Cluster) {
  await halo.set("first", "v", text);
  const [shard] = await operator.shards();
  await time.pass(2 * MINUTE_MS);
  await operator.untilHibernated();
  return operator.object(shard?.leader);
}

// One write leaves the group quiescent. A burst wakes it, and it quiesces again before the alarm is due.
test.for(
  sweep([
    [1, 0],
    [1, 25_000],
    [20, 0],
    [20, 25_000],
    [20, 48_000],
  ] as const),
)("%i writes arrive within a minute, although their leader is lost after %i ms", ([writes, lostAfterMs]) =>
  withCluster(VARIABLES, async (cluster) => {
    const { halo, time } = cluster;
    const leader = await begin(cluster);
    const dueMs = time.nowMs + MINUTE_MS;
    for (let key = 0; key < writes; key++) await halo.set(`${key}`, "v", text);
    await time.pass(lostAfterMs);
    leader.stop();
    await time.pass(dueMs - time.nowMs);
    expect(await keysAtStandby(cluster)).toBe(1 + writes);
  }),
);

// The leader syncs after 50 s, and the alarms of the followers come after 55 s. One write sets an alarm at one follower,
// and a burst at both.
test.for(sweep([53_000, 48_000, 56_000].flatMap((ms) => [20, 1].map((writes) => [ms, writes] as const))))(
  "a write that comes %i ms after %i others arrives within a minute, although its leader is lost",
  ([afterMs, writes]) =>
    withCluster(VARIABLES, async (cluster) => {
      const { halo, time } = cluster;
      const leader = await begin(cluster);
      for (let write = 0; write < writes; write++) await halo.set("a", "v", text);
      await time.pass(afterMs);
      await halo.set("b", "v", text);
      expect(await keysAtStandby(cluster)).toBe(afterMs < 50_000 ? 1 : 2);
      leader.stop();
      await time.pass(MINUTE_MS);
      expect(await keysAtStandby(cluster)).toBe(3);
    }),
);

test.for(
  sweep([
    [1, 13_000],
    [3, 13_000],
    [3, 35_000],
  ] as const),
)("at %i replicas that hibernate between writes every %i ms, no write postpones the sync", ([replicas, everyMs]) =>
  withCluster({ ...VARIABLES, HALO_REPLICAS: `${replicas}` }, async (cluster) => {
    const { halo, operator, time } = cluster;
    await begin(cluster);
    const writtenAt: number[] = [];
    for (const endAt = time.nowMs + 3 * MINUTE_MS; time.nowMs < endAt; ) {
      const nextAt = time.nowMs + everyMs;
      await halo.set(`${writtenAt.length}`, "v", text);
      writtenAt.push(time.nowMs);
      await operator.untilHibernated();
      await time.pass(Math.max(0, nextAt - time.nowMs));
      const due = writtenAt.filter((at) => at + MINUTE_MS <= time.nowMs);
      expect(await keysAtStandby(cluster)).toBeGreaterThanOrEqual(1 + due.length);
    }
  }),
);

test("the status reports the lag after hibernation, without the leader, and while a sync hangs", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const leader = await begin(cluster);
    await halo.set("a", "v", text);
    const writtenMs = time.nowMs;
    const expectTrueLag = async () => {
      const lagMs = time.nowMs - writtenMs;
      expect(await behindMs(cluster)).toBeGreaterThanOrEqual(lagMs);
    };
    const hanging = Promise.withResolvers<void>();
    deployment.onCall = ({ to }) => (operator.object(to).region === "enam" ? hanging.promise : undefined);
    await operator.untilHibernated();
    await expectTrueLag();
    leader.stop();
    while (time.nowMs < writtenMs + 5 * MINUTE_MS) {
      await time.pass(13_000);
      await expectTrueLag();
    }
    deployment.onCall = () => undefined;
    hanging.resolve();
    await time.pass(MINUTE_MS);
    expect(await keysAtStandby(cluster)).toBe(2);
    // The election has brought the write to the third voter, whose alarm comes later.
    await time.pass(MINUTE_MS);
    expect(await behindMs(cluster)).toBe(0);
  }));

test.for(sweep(["a read", "the health check"]))("%s sets an overdue alarm again", (request) =>
  withCluster({ ...VARIABLES, HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const voter = await begin(cluster);
    await halo.set("a", "v", text);
    // The platform gives up its attempts, and leaves the alarm in the past.
    voter.stop();
    await time.pass(10 * MINUTE_MS);
    voter.isDown = false;
    await time.pass(10 * MINUTE_MS);
    expect(await keysAtStandby(cluster)).toBe(1);
    await (request === "a read" ? halo.get("a", text) : deployment.cron());
    await time.pass(5_000);
    expect(await keysAtStandby(cluster)).toBe(2);
  }),
);

test("a write sets an alarm at a majority, and an idle shard sets none", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await begin(cluster);
    const notes: string[] = [];
    deployment.onCommit = ({ object, changes }) => {
      if (changes.includes("standby_sync")) notes.push(object.name);
      return undefined;
    };
    await halo.set("a", "v", text);
    for (let checks = 0; checks < 3; checks++) {
      await time.pass(10 * MINUTE_MS);
      await deployment.cron();
      await halo.get("a", text);
    }
    expect([notes.length, new Set(notes).size]).toEqual([2, 2]);
  }));

test("race: a shard becomes idle although each sync may elect a leader, and a stale value keeps a soft purge", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const leader = await begin(cluster);
    await halo.set("stale", "v", text, { tags: ["pages"], staleWhileRevalidateMs: 86_400_000, ttlMs: 86_400_000 });
    await halo.purge({ tags: ["pages"], soft: true });
    leader.stop();
    await halo.set("last", "v", text);
    await time.pass(10 * MINUTE_MS);
    const methods: string[] = [];
    deployment.onCall = ({ method }) => methods.push(method);
    await time.pass(5 * MINUTE_MS);
    expect(methods).toEqual([]);
  }));

test("replicas that are cut off while awake back off, and a later write still arrives within a minute", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await begin(cluster);
    for (let write = 0; write < 60; write++) await halo.set("a", "v", text);
    deployment.onCall = () => Promise.reject(new Error("Network connection lost."));
    await time.pass(20 * MINUTE_MS);
    const before = deployment.sentCalls;
    await time.pass(20 * MINUTE_MS);
    expect(deployment.sentCalls - before).toBeLessThan(300);
    deployment.onCall = () => undefined;
    await halo.set("b", "v", text);
    await time.pass(MINUTE_MS);
    expect(await keysAtStandby(cluster)).toBe(3);
  }));

// A follower that finds no leader gives up, and pauses its syncs for up to ten minutes. The group then quiesces without it.
test.for(["an operator watches", "the leader calls it"])(
  "race: the lag of a follower that was cut off ends within a minute once %s",
  (contact) =>
    withCluster(VARIABLES, async (cluster) => {
      const { deployment, halo, operator, time } = cluster;
      await begin(cluster);
      for (let write = 0; write < 60; write++) await halo.set("a", "v", text);
      const [shard] = await operator.shards();
      const follower = shard?.replicas.find(({ role }) => role === "follower")?.name;
      deployment.onCall = ({ from, to }) =>
        [from, to].includes(follower ?? "") ? Promise.reject(new Error("Network connection lost.")) : undefined;
      await time.pass(7 * MINUTE_MS);
      const watch = async (forMs: number) => {
        for (const endMs = time.nowMs + forMs; time.nowMs < endMs; await time.pass(5_000)) await behindMs(cluster);
      };
      expect(await keysAtStandby(cluster)).toBe(2);
      deployment.onCall = () => undefined;
      if (contact === "an operator watches") await watch(MINUTE_MS + 5_000);
      else {
        // Frequent reads wake the group.
        for (let read = 0; read < 200; read++) await halo.get("a", text, { consistency: "strong" });
        await time.pass(MINUTE_MS + 5_000);
      }
      expect(await behindMs(cluster)).toBe(0);
    }),
);
