// A write is stamped just before a value expires, and applied just after. No read in between may find the value gone.

import { describe, expect, test } from "vitest";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";
import { getOf, target, transactionOf } from "../../simulation/transactions/requests.ts";
import { batches, type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";
import { headerFor, put, Shards } from "./transactions/shards.ts";

const KEY = "session";
const AT = target(KEY);
const HOUR = { ttlMs: 3_600_000 };
const TOUCH = { kind: "touch", ...AT, ...HOUR } as const;

function write(host: Host, mutation: KeyMutation) {
  return host.replica.write({ ...headerFor(host), slot: mutation.slot, mutation });
}

/** Each returns whether the value is there and fresh, or the status of a refusal. */
const READS: Record<string, (host: Host) => Promise<boolean | string>> = {
  async get(host) {
    const reply = await host.read(KEY);
    return reply.status === "ok" ? reply.entry !== undefined && reply.entry.stale === undefined : reply.status;
  },
  async batch(host) {
    const reply = await host.replica.batch({ ...headerFor(host), level: "strong", operations: [getOf(KEY)] });
    if (reply.status !== "ok") return reply.status;
    return reply.items.some((item) => item.kind === "entry" && item.entry !== undefined && !item.entry.stale);
  },
  async scan(host) {
    const slots = slotBitmap([AT.slot]);
    const query = { namespace: "", prefix: KEY, slots, limit: 10, what: "values", level: "strong" } as const;
    const reply = await host.replica.scan({ ...headerFor(host), ...query });
    return reply.status === "ok" ? reply.items.some(({ extras }) => extras?.staleMs === undefined) : reply.status;
  },
  async transaction(host) {
    const reply = await write(host, transactionOf({ compare: [{ ...AT, ifMatch: "any" }] }));
    // A transaction does not tell fresh from stale.
    return reply.status === "ok" && reply.outcome.kind === "transaction" ? reply.outcome.succeeded : reply.status;
  },
  async fill(host) {
    const query = { holder: "loader", leaseMs: 1_000, waitMs: 0, isEarly: false };
    const reply = await host.replica.fill({ ...headerFor(host), ...AT, ...query });
    return reply.status === "ok" ? reply.fill === undefined : reply.status;
  },
};

const WRITES: Record<string, KeyMutation> = {
  touch: TOUCH,
  "put if it exists": { ...put(KEY, 1), ...HOUR, ifMatch: "any" },
  transaction: transactionOf({ compare: [{ ...AT, ifMatch: "any" }], onSuccess: [TOUCH] }),
};

/** Returns when the value has just expired, and the mutation that was stamped before is not committed yet. */
async function inFlight(mutation: KeyMutation, lifetime = {}, group = new ShardGroup()) {
  const leader = await group.lead(0);
  const expiresAtMs = group.clock.nowMs + 300;
  await group.clock.until(leader.put(KEY, "value", { expiresAtMs, ...lifetime }));
  await group.clock.pass(expiresAtMs - group.clock.nowMs - 20);
  await group.clock.until(leader.read(KEY));
  group.network.oneWayMs = 40;
  const written = write(leader, mutation);
  await group.clock.pass(expiresAtMs - group.clock.nowMs + 1);
  return { group, leader, written };
}

describe.each(Object.entries(READS))("a strong %s", (_, read) => {
  test.each(Object.entries(WRITES))("finds a value that a %s in flight keeps alive", async (__, mutation) => {
    const { group, leader, written } = await inFlight(mutation);
    expect(await group.clock.until(read(leader))).toBe(true);
    expect(await group.clock.until(written)).toMatchObject({ status: "ok" });
  });

  test("finds a value fresh that a touch in flight keeps fresh", async () => {
    const { group, leader } = await inFlight(TOUCH, { staleWhileRevalidateMs: 60_000 });
    expect(await group.clock.until(read(leader))).toBe(true);
  });

  test("finds the value expired if the write in flight fails", async () => {
    const { group, leader } = await inFlight({ ...TOUCH, ifMatch: [999] });
    expect(await group.clock.until(read(leader))).toBe(false);
  });
});

// The leader may be deposed during each of these waits, and its successor may extend the lifetime.
describe("a value that expires", () => {
  /** Returns 50 ms before the value expires, when the leader's lease has ended. */
  async function withoutLease() {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const expiresAtMs = group.clock.nowMs + 4 * T.quiesceAfterMs;
    await group.clock.until(leader.put(KEY, "value", { expiresAtMs }));
    await group.clock.pass(expiresAtMs - group.clock.nowMs - 50);
    return { group, leader };
  }

  test.each(Object.entries(READS))("while a majority confirms a strong %s is found", async (_, read) => {
    const { group, leader } = await withoutLease();
    group.network.oneWayMs = 40;
    expect(await group.clock.until(read(leader))).toBe(true);
    expect(await group.clock.until(read(leader))).toBe(false);
  });

  test.each(Object.entries(READS))("while a strong %s waits for an intent is found", async (name, read) => {
    const shards = new Shards(2);
    const leader = await shards.groupOf(KEY).lead(0, KEY);
    const elsewhere = shards.keyIn(1 - leader.group.shard);
    await shards.groupOf(elsewhere).lead(0, elsewhere);
    await shards.clock.until(leader.put(KEY, "value", { ttlMs: 200 }));
    const { resume } = await shards.undecided(elsewhere, KEY, { onSuccess: [put(elsewhere, 1), getOf(KEY)] });
    const found = read(leader);
    leader.group.network.oneWayMs = 60;
    // Each wait ends after the expiry. Scans and fills wait for the entry that ends the intent, so it is stamped before.
    await shards.clock.pass(name === "scan" || name === "fill" ? 80 : 200);
    await resume();
    expect(await shards.clock.until(found)).toBe(true);
  });
});

test("a read that waits for a write in flight is refused when the leader steps down", async () => {
  const { group, leader } = await inFlight(TOUCH);
  group.network.fault(leader.member, "silent");
  let status: string | undefined;
  void Promise.resolve(leader.read(KEY)).then((reply) => {
    status = reply.status;
  });
  while (leader.replica.status().role === "leader") await group.clock.pass(10);
  await group.clock.pass(10);
  expect(status).toBe("not_leader");
});

test("a write of another key neither delays a read nor keeps its value alive", async () => {
  const { leader } = await inFlight(put("other", 1));
  expect(leader.read(KEY)).toMatchObject({ status: "ok", entry: undefined });
});

test("a follower answers an eventual read without waiting for a write in flight", async () => {
  const { group } = await inFlight(TOUCH);
  // The follower's estimate of the leader's clock lags a little.
  await group.clock.pass(19);
  const follower = group.host(1);
  expect(await group.clock.until(follower.read(KEY, "eventual"))).toMatchObject({ status: "ok", entry: undefined });
});

test("a leader that was elected in its sleep logs the time once before it reports an expiry", async () => {
  const group = new Shards(1).groupOf(KEY);
  const leader = await group.lead(0);
  await group.clock.until(leader.put(KEY, "value", { ttlMs: 4 * T.quiesceAfterMs }));
  const readAfterHibernation = async () => {
    await group.clock.pass(3 * T.quiesceAfterMs);
    for (const host of group.hosts) restarted(host);
    const before = batches(leader);
    return [textIn(await group.clock.until(leader.read(KEY))), batches(leader) - before];
  };
  expect(await readAfterHibernation()).toEqual(["value", 0]);
  expect(await readAfterHibernation()).toEqual([undefined, 1]);
  expect(await readAfterHibernation()).toEqual([undefined, 0]);
});
