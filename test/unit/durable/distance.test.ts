// What replicas do if an edge reports their leader as dead, and if they are far from each other.

import { describe, expect, test } from "vitest";
import { FAR_ROUND_TRIP_MS } from "../../../durable/raft/config.ts";
import type { ReadReply } from "../../../durable/wire/protocol.ts";
import { SeededRandom } from "../../support/random.ts";
import { ShardGroup, T } from "./shard-group.ts";

/** One-way latency between the two regions that are farthest apart. */
const FAR_MS = 158;
/** Mean extra delay of a message. */
const JITTER_MS = 10;

/** Sends each follower the request of an edge that has tried the leader in vain. */
function comeBack(group: ShardGroup): Promise<readonly ReadReply[]> {
  return group.clock.until(Promise.all(group.hosts.slice(1).map((host) => host.comeBack())));
}

function termsOf(group: ShardGroup): readonly number[] {
  return group.hosts.map(({ replica }) => replica.status().term);
}

describe("a leader that edges report as silent", () => {
  test("keeps leading if it only sleeps, however often and from however far it is reported", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(T.quiesceAfterMs * 2);
    group.network.oneWayMs = FAR_MS;
    const random = new SeededRandom(1, "jitter");
    group.network.jitterMs = () => Math.min(random.exponential(JITTER_MS), 3 * JITTER_MS);
    for (let report = 0; report < 20; report++) {
      const redirect = { status: "not_leader", leader: 0 };
      expect(await comeBack(group)).toMatchObject([redirect, redirect]);
      await group.clock.pass(1_000);
    }
    expect(group.host(0).replica.status()).toMatchObject({ role: "leader", quiesced: true });
    expect(termsOf(group)).toEqual([1, 1, 1]);
  });

  test("is replaced if it has frozen while it slept", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(T.quiesceAfterMs * 2);
    group.network.fault("0.1", "silent");
    const successor = await group.newLeader(group.hosts.slice(1));
    expect(await group.clock.until(successor.put("k", "v"))).toMatchObject({ status: "ok" });
  });

  test("is asked once by each follower, however many edges report it at the same time", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(T.quiesceAfterMs * 2);
    group.network.calls.length = 0;
    await group.clock.until(Promise.all(Array.from({ length: 100 }, (_, at) => group.host(1 + (at % 2)).comeBack())));
    expect(group.network.calls.filter(({ to }) => to === "0.1")).toHaveLength(2);
  });
});

describe("a leader whose followers are far away", () => {
  test.each([FAR_ROUND_TRIP_MS / 2, 50, 80, 100, 130, FAR_MS])(
    "holds its lease all the time where a message takes %i ms, and up to 30 ms more",
    async (oneWayMs) => {
      const group = new ShardGroup();
      const random = new SeededRandom(oneWayMs, "jitter");
      group.network.oneWayMs = oneWayMs;
      group.network.jitterMs = () => Math.min(random.exponential(JITTER_MS), 3 * JITTER_MS);
      const leader = await group.lead(2);
      await group.clock.pass(2_000);
      let uncoveredMs = 0;
      for (let at = 0; at < 2_000; at += 5) {
        await group.clock.pass(5);
        if (leader.replica.status().leaseRemainingMs <= 0) uncoveredMs += 5;
      }
      expect(uncoveredMs).toBe(0);
    },
  );

  test("is elected although an answer takes longer than a round of votes between near replicas", async () => {
    const group = new ShardGroup();
    group.network.oneWayMs = T.campaignMs / 2 + 5;
    expect((await group.lead(0)).replica.status()).toMatchObject({ role: "leader", term: 1 });
  });

  test("is not replaced before the longest lease ends that a restarted follower may have granted", async () => {
    const group = new ShardGroup();
    group.network.oneWayMs = FAR_MS;
    const leader = await group.lead(2);
    await group.clock.pass(2_000);
    const lostMs = group.clock.nowMs;
    const leaseMs = leader.replica.status().leaseRemainingMs;
    expect(leaseMs).toBeGreaterThan(0);
    group.network.fault("2.1", "refused");
    for (const host of group.hosts.slice(0, 2)) {
      host.crash();
      host.restart();
      void group.clock.until(host.put("k", "v")).catch(() => undefined);
    }
    await group.newLeader(group.hosts.slice(0, 2));
    expect(group.clock.nowMs - lostMs).toBeGreaterThan(leaseMs);
  });
});

describe("voters that are slower than the election's timeouts", () => {
  test.each([
    ["a candidate waits for votes", 2 * T.campaignMs + 100],
    ["a leader waits for a majority", T.electionMaxMs + 300],
  ])("elect one leader and keep it, if a round trip takes longer than %s", async (_, roundTripMs) => {
    const group = new ShardGroup();
    group.network.oneWayMs = roundTripMs / 2;
    const put = () => group.clock.until(group.host(0).put("k", "v", { deadlineMs: 5_000 }));
    await put();
    // The platform's clock shows whole milliseconds.
    await group.clock.pass(3 * roundTripMs - (group.clock.nowMs % 1));
    for (let write = 0; write < 3; write++) expect(await put()).toMatchObject({ status: "ok" });
    expect(termsOf(group)).toEqual([1, 1, 1]);
  });
});
