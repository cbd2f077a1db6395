// Hot keys through a whole group: what replicas count, and what they do with too many writes.

import { describe, expect, test } from "vitest";
import { HOT_KEY_URGENCY } from "../../../durable/shard/admission/load-gate.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { batches, type Host, ShardGroup } from "./shard-group.ts";

const HOT = 40;

/** A group of which replica 0 leads. */
async function hotGroup(requestsPerSecondMax?: number): Promise<ShardGroup> {
  const group = new ShardGroup();
  group.hotKeyPerSecond = HOT;
  group.requestsPerSecondMax = requestsPerSecondMax;
  for (const host of group.hosts) {
    host.crash();
    host.restart();
  }
  await group.lead(0);
  return group;
}

/** Reads the key for a second, at ten times the rate that makes it hot. */
async function heat(group: ShardGroup, host: Host, key: string): Promise<void> {
  const reads = [];
  for (let at = 0; at < 10 * HOT; at++) {
    if (at % HOT === 0) await group.clock.pass(100);
    reads.push(host.read(key, "eventual"));
  }
  await group.clock.until(Promise.all(reads));
}

function increment(host: Host, key: string) {
  const slot = slotOf(key);
  const mutation = { kind: "increment", slot, key, by: "1" } as const;
  return host.replica.write({ v: PROTOCOL_VERSION, to: host.name, epoch: 0, slot, deadlineMs: 2_000, mutation });
}

describe("a replica", () => {
  test("lists its hot keys in its status", async () => {
    const group = await hotGroup();
    const leader = group.host(0);
    await heat(group, leader, "k");
    expect(leader.replica.status().hotKeys).toEqual([
      { key: "k", readsPerSecond: expect.any(Number), writesPerSecond: 0 },
    ]);
    expect(group.host(1).replica.status().hotKeys).toEqual([]);
  });
});

describe("a key with too many writes", () => {
  test("is shed while there is capacity for the writes of other keys", async () => {
    const group = await hotGroup(200);
    const leader = group.host(0);
    const flood = async (key: string) => {
      const replies = [];
      for (let at = 0; at < 200; at++) replies.push(leader.put(key, `v${at}`));
      return group.clock.until(Promise.all(replies));
    };
    await flood("hot");
    await group.clock.pass(2_000);
    await flood("hot");
    expect(leader.replica.status().hotKeys?.[0]).toMatchObject({ key: "hot" });
    await group.clock.pass(1_000);
    // As many writes pass as the share of hot writes allows. The others are shed, with a time to retry after.
    const last = await flood("hot");
    const shed = last.filter(({ status }) => status === "overloaded");
    expect(shed.length).toBeGreaterThan(0);
    expect(shed[0]).toMatchObject({ shedFrom: HOT_KEY_URGENCY, retryAfterMs: expect.any(Number) });
    const other = await group.clock.until(leader.put("other", "v"));
    expect(other.status).toBe("ok");
    expect((await group.clock.until(increment(leader, "hot"))).status).toBe("overloaded");
  });

  test("costs one log entry for all increments that arrive while a batch is in flight", async () => {
    const group = await hotGroup();
    const leader = group.host(0);
    await group.clock.until(increment(leader, "n"));
    const before = batches(leader);
    const replies = await group.clock.until(Promise.all(Array.from({ length: 1_000 }, () => increment(leader, "n"))));
    expect(replies.every(({ status }) => status === "ok")).toBe(true);
    expect(batches(leader) - before).toBeLessThanOrEqual(3);
  });
});
