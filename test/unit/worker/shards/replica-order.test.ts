// The order of replicas for a read that any of them may answer.

import fc from "fast-check";
import { expect, test } from "vitest";
import { BALANCE_POLICIES, type BalancePolicy, Balancers } from "../../../../routing/balancing/balance-policy.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { TopologyView } from "../../../../routing/topology/topology-view.ts";
import type { Delay, Outcome } from "../../../../worker/shards/group/outcome.ts";
import { ReplicaOrder } from "../../../../worker/shards/group/replica-order.ts";
import { ShardGroup } from "../../../../worker/shards/group/shard-group.ts";
import { CLUSTER } from "../fake-world.ts";

/** A group whose leader is replica 0, and whose replicas `down` have been silent. */
function setUp(
  policy: BalancePolicy,
  down: readonly number[] = [],
  random = 0,
  samples: readonly [number, number][] = [],
) {
  const view = new TopologyView(buildTopology(CLUSTER)).ownerOf(0);
  const group = new ShardGroup(view, 0, { cluster: "test", silenceMsMin: 250, nowMs: 0, random: () => 0 });
  const observe = (replica: number, event: Outcome | Delay, tookMs: number) => {
    for (const member of group.members.slice(replica, replica + 1))
      group.observe(group.begin(member, { kind: "ping", isRepeatable: true }, -tookMs), event, 0);
  };
  for (const [replica, latencyMs] of samples) observe(replica, { kind: "reply", reply: { status: "pong" } }, latencyMs);
  for (const replica of down) observe(replica, "outrun", 1_000);
  const balancer = new Balancers({ from: () => "weur", weights: new Map([["apac", 0]]) }).of(policy);
  const order = new ReplicaOrder({ balancer, random: () => random });
  return { next: () => order.anyReplica(group, 0).map(({ address }) => address.replica) };
}

test("the policy chooses the first replica, and the leader is the last fallback", () => {
  const { next } = setUp("round-robin");
  expect([next(), next(), next()].map((order) => order.join(""))).toEqual(["012", "120", "210"]);
});

test("a replica that is down comes last, and its turns go to all others", () => {
  const { next } = setUp("round-robin", [1]);
  expect([next(), next(), next(), next()].map((order) => order.join(""))).toEqual(["021", "201", "021", "201"]);
});

test("if all replicas are down, they are asked anyway", () => {
  expect(setUp("round-robin", [0, 1, 2]).next()).toEqual([0, 1, 2]);
});

test("a replica that is down is never first while another is up, for any policy and latencies", () => {
  const scenario = fc.record({
    policy: fc.constantFrom(...BALANCE_POLICIES),
    down: fc.uniqueArray(fc.nat(2), { maxLength: 2 }),
    random: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
    samples: fc.array(fc.tuple(fc.nat(2), fc.nat(300)), { minLength: 1 }),
  });
  fc.assert(
    fc.property(scenario, ({ policy, down, random, samples }) => {
      const { next } = setUp(policy, down, random, samples);
      for (const _ of samples) expect(down).not.toContain(next()[0]);
    }),
  );
});
