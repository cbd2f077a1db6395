// Rate limits through a whole group: how many requests share a log entry, and what happens if the leader changes.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { systemKey } from "../../../common/keys/keyspace.ts";
import { ALLOWANCES_MAX } from "../../../durable/shard/writes/limit-path.ts";
import type { LimitMutation } from "../../../durable/store/command.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { scaled } from "../../support/effort.ts";
import { batches, type Host, restarted, ShardGroup, T } from "./shard-group.ts";
import { Shards } from "./transactions/shards.ts";

const KEY = systemKey("limit", "", "l");
const MINUTE = { limit: 1_000, windowMs: 60_000, algorithm: "sliding_window", cost: 1 } as const;

function ask(host: Host, rate: Partial<LimitMutation> = {}, deadlineMs = 2_000) {
  const { key = KEY } = rate;
  const mutation: LimitMutation = { kind: "limit", slot: slotOf(key), key, ...MINUTE, ...rate };
  const header = { v: PROTOCOL_VERSION, to: host.name, epoch: 0, slot: mutation.slot };
  return host.replica.write({ ...header, mutation, deadlineMs });
}

async function take(host: Host, rate: Partial<LimitMutation> = {}): Promise<boolean | string> {
  const reply = await ask(host, rate);
  return reply.status === "ok" && reply.outcome.kind === "limited" ? reply.outcome.isAllowed : reply.status;
}

async function remainingAt(host: Host, rate: Partial<LimitMutation> = {}): Promise<number | string> {
  const reply = await host.group.clock.until(ask(host, { ...rate, cost: 0 }));
  return reply.status === "ok" && reply.outcome.kind === "limited" ? reply.outcome.remaining : reply.status;
}

/** Asks `count` times, at equal intervals. Returns the number of allowed requests. */
async function takeSteadily(group: ShardGroup, host: Host, count: number, everyMs: number, rate = {}): Promise<number> {
  let allowed = 0;
  for (let at = 0; at < count; at++) {
    allowed += Number((await group.clock.until(take(host, rate))) === true);
    await group.clock.pass(everyMs);
  }
  return allowed;
}

describe("a rate limit", () => {
  test("takes about one log entry a second, at 50 requests a second", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await takeSteadily(group, leader, 50, 20);
    const before = batches(leader);
    expect(await takeSteadily(group, leader, 250, 20)).toBe(250);
    expect(batches(leader) - before).toBeLessThanOrEqual(8);
  });

  test("allows requests that come together with two log entries", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const before = batches(leader);
    const replies = await group.clock.until(Promise.all(Array.from({ length: 40 }, () => take(leader, { limit: 30 }))));
    expect(replies.filter((isAllowed) => isAllowed === true)).toHaveLength(30);
    expect(batches(leader) - before).toBeLessThanOrEqual(2);
  });

  test("allows as many if the requests can be repeated", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const repeatable = (_: unknown, at: number) =>
      take(leader, { limit: 5, idempotency: { id: String(at), fingerprint: "limit" } });
    const replies = await group.clock.until(Promise.all(Array.from({ length: 8 }, repeatable)));
    expect(replies.filter((isAllowed) => isAllowed === true)).toHaveLength(5);
  });

  test("refuses no caller that keeps to it", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const rate = { limit: 20, windowMs: 2_000 };
    expect(await takeSteadily(group, leader, 100, 100, rate)).toBe(100);
  });

  test("is never exceeded when the leader crashes, whatever was left of its allowance", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const rate = { limit: 60 };
    const first = await takeSteadily(group, leader, 50, 10, rate);
    leader.crash();
    const successor = await group.newLeader(group.hosts.slice(1));
    const second = await takeSteadily(group, successor, 50, 10, rate);
    expect(first).toBe(50);
    expect(second).toBeLessThanOrEqual(10);
  });
});

describe("a rate limit is exact", () => {
  /** A group whose leader has allowed 30 requests, the last ones from an allowance that is not used up. */
  async function busy() {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const before = batches(leader);
    expect(await takeSteadily(group, leader, 30, 10)).toBe(30);
    expect(batches(leader) - before).toBeLessThan(10);
    return { group, leader };
  }

  test("after a refund, which settles the allowance first", async () => {
    const { group, leader } = await busy();
    expect(await remainingAt(leader, { refund: 5 })).toBe(975);
    await takeSteadily(group, leader, 10, 10);
    expect(await remainingAt(leader)).toBe(965);
  });

  test.for<[string, Partial<LimitMutation>, number]>([
    ["a refund", { cost: 0, refund: 5 }, 975],
    ["a cost above the allowance", { cost: 200 }, 770],
  ])("after %s times out, because its entry may still settle the allowance", async ([, late, remaining]) => {
    const { group, leader } = await busy();
    // The entry commits after its deadline, and the next requests arrive in between.
    group.network.jitterMs = () => 100;
    expect((await group.clock.until(ask(leader, late, 20))).status).toBe("unknown");
    expect(await takeSteadily(group, leader, 5, 0)).toBe(5);
    await group.clock.pass(2 * T.quiesceAfterMs);
    expect(await remainingAt(leader)).toBe(remaining - 5);
  });

  test("as a token bucket, although most requests are answered from memory", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const before = batches(leader);
    const rate = { limit: 200, windowMs: 86_400_000, algorithm: "token_bucket" };
    expect(await takeSteadily(group, leader, 250, 10, rate)).toBe(200);
    expect(batches(leader) - before).toBeLessThan(20);
  });

  test("after a request of cost 0 that came without a lease", async () => {
    const { group, leader } = await busy();
    await group.clock.pass(T.leaseMs + 100);
    expect([await remainingAt(leader), await remainingAt(leader)]).toEqual([970, 970]);
    await takeSteadily(group, leader, 1, 0);
    expect(await remainingAt(leader)).toBe(969);
  });

  test("after hibernation, and the idle group writes nothing more", async () => {
    const { group, leader } = await busy();
    await group.clock.pass(2 * T.quiesceAfterMs);
    const before = batches(leader);
    await group.clock.pass(2 * T.quiesceAfterMs);
    expect(batches(leader)).toBe(before);
    for (const host of group.hosts) restarted(host);
    expect(await remainingAt(leader)).toBe(970);
  });

  test("after a transfer of leadership, while requests keep coming", async () => {
    const { group, leader } = await busy();
    const racing = Array.from({ length: 20 }, () => take(leader));
    expect(leader.replica.transferLeadership(1)).toBe(true);
    const replies = await group.clock.until(Promise.all([...racing, take(leader), take(leader)]));
    await group.clock.when(() => group.host(1).replica.status().role === "leader");
    expect(await remainingAt(group.host(1))).toBe(970 - replies.filter((one) => one === true).length);
  });

  test("for more busy limits than the leader has allowances", async () => {
    const { group, leader } = await busy();
    const keys = Array.from({ length: ALLOWANCES_MAX + 1 }, (_, at) => systemKey("limit", "", `other${at}`));
    await group.clock.until(Promise.all(keys.map((key) => take(leader, { key }))));
    expect(await remainingAt(leader)).toBe(970);
  });

  test.each([false, true])("after a move of its slot, which it never aborts (idempotent: %s)", async (isIdempotent) => {
    const shards = new Shards(2);
    const source = await shards.groupOf(KEY).lead(0, KEY);
    const other = shards.keyIn(1 - source.group.shard);
    let [allowed, isMoved] = [0, false];
    const caller = async (name: string) => {
      for (let at = 0; !isMoved; at++) {
        const rate = isIdempotent ? { idempotency: { id: `${name}${at}`, fingerprint: "limit" } } : {};
        if ((await take(source, rate)) === true) allowed++;
        await new Promise<void>((resolve) => shards.clock.after(5, resolve));
      }
    };
    const callers = Promise.all(["a", "b", "c"].map(caller));
    await shards.clock.when(() => allowed >= 30);
    const target = await shards.move(KEY, other);
    isMoved = true;
    await shards.clock.until(callers);
    expect(source.replica.status().counters.migrations_aborted).toBe(0);
    expect(await remainingAt(target)).toBe(MINUTE.limit - allowed);
  });

  test("for any mixture of costs, idempotency keys, repetitions, pauses and transfers", async () => {
    const request = fc.record({ cost: fc.constantFrom(0, 1, 1, 1, 2, 50, 200), id: fc.option(fc.nat(3), { freq: 2 }) });
    const plain = fc.constant({ cost: 1, id: null });
    const step = fc.record({
      burst: fc.array(fc.oneof({ arbitrary: plain, weight: 4 }, { arbitrary: request, weight: 1 }), {
        size: "max",
        maxLength: 15,
      }),
      pauseMs: fc.constantFrom(0, 0, 10, 500, 1_200, 7_000),
      transfers: fc.constantFrom(false, false, false, true),
    });
    const property = fc.asyncProperty(fc.array(step, { minLength: 4, maxLength: 10 }), async (steps) => {
      const group = new ShardGroup();
      const hour = { limit: 100, windowMs: 3_600_000 };
      let leader = await group.lead(0);
      const taken = new Map<string, number>();
      for (const [round, { burst, pauseMs, transfers }] of steps.entries()) {
        const replies = burst.map(async ({ cost, id }, at) => {
          const idempotency = id === null ? undefined : { id: `${id} ${cost}`, fingerprint: "limit" };
          if ((await take(leader, { ...hour, cost, idempotency })) === true)
            taken.set(idempotency?.id ?? `#${round} ${at}`, cost);
        });
        await group.clock.until(Promise.all(replies));
        await group.clock.pass(pauseMs);
        if (!transfers) continue;
        const next = group.host((leader.number + 1) % 3);
        leader.replica.transferLeadership(next.number);
        await group.clock.when(() => next.replica.status().role === "leader");
        leader = next;
      }
      const sum = [...taken.values()].reduce((total, cost) => total + cost, 0);
      expect(await remainingAt(leader, hour)).toBe(hour.limit - sum);
    });
    await fc.assert(property, { numRuns: scaled(60, 15) });
  });
});
