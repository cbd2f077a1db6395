// The hit ratio by namespace: which reads a replica counts, and as what.

import { expect, test } from "vitest";
import { storedKey, systemKey } from "../../../common/keys/keyspace.ts";
import { addedHits, COUNTED_NAMESPACES_MAX, HIT_WINDOW_MS, HitCounter } from "../../../durable/wire/hit-counts.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { type Host, ShardGroup } from "./shard-group.ts";

test("adds the reads that edges report, and forgets after two windows", () => {
  const counter = new HitCounter();
  counter.note("a", true, 1_000);
  counter.add([{ namespace: "", reads: 8, hits: 8, isolateReads: 8, dataCentreReads: 0 }], 1_000);
  counter.note("b", false, 1_000);
  counter.note(storedKey("sessions", "a"), false, 1_000);
  counter.note(systemKey("lock", "", "a"), true, 1_000);
  const counted = [
    { namespace: "", reads: 10, hits: 9, isolateReads: 8, dataCentreReads: 0 },
    { namespace: "sessions", reads: 1, hits: 0, isolateReads: 0, dataCentreReads: 0 },
  ];
  expect(counter.list(1_000)).toEqual(counted);
  expect(counter.list(1_000 + HIT_WINDOW_MS)).toEqual(counted);
  expect(counter.list(1_000 + 2 * HIT_WINDOW_MS)).toEqual([]);
});

test("a client that invents namespaces does not displace those that are read more", () => {
  const counter = new HitCounter();
  for (let at = 0; at < 10 * COUNTED_NAMESPACES_MAX; at++) {
    counter.note("k", true, 0);
    counter.note(storedKey(`invented-${at}`, "k"), false, 0);
  }
  const counted = counter.list(0);
  expect(counted).toHaveLength(COUNTED_NAMESPACES_MAX);
  expect(counted[0]).toEqual({ namespace: "", reads: 640, hits: 640, isolateReads: 0, dataCentreReads: 0 });
});

test("the counts of replicas add up", () => {
  const one = { namespace: "a", reads: 4, hits: 3, isolateReads: 2, dataCentreReads: 0 };
  const other = { namespace: "b", reads: 5, hits: 0, isolateReads: 0, dataCentreReads: 0 };
  expect(addedHits([one, other, one])).toEqual([
    { namespace: "a", reads: 8, hits: 6, isolateReads: 4, dataCentreReads: 0 },
    other,
  ]);
});

const [K, OLD, NONE] = ["k", "old", "none"].map((key) => storedKey("n", key)) as [string, string, string];

function fill(host: Host, key: string, holder: string) {
  const call = { v: PROTOCOL_VERSION, to: host.name, epoch: 0, slot: slotOf(key), key } as const;
  return host.replica.fill({ ...call, holder, leaseMs: 1_000, waitMs: 5_000, isEarly: false });
}

test("a single read, one in a batch and a fill count once each, and a value that is too stale to return counts as a miss", async () => {
  const group = new ShardGroup();
  const leader = await group.lead(0);
  const hits = () => leader.replica.status().hits.filter(({ namespace }) => namespace === "n");
  await group.clock.until(leader.put(K, "v"));
  await group.clock.until(leader.put(OLD, "v", { ttlMs: 1_000, staleIfErrorMs: 60_000 }));
  await group.clock.pass(2_000);
  for (const key of [K, OLD, NONE]) await group.clock.until(Promise.resolve(leader.read(key)));
  const gets = [K, OLD, NONE].map((key) => ({ kind: "get", slot: slotOf(key), key }) as const);
  const batch = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, level: "strong", deadlineMs: 1_000 } as const;
  await group.clock.until(leader.replica.batch({ ...batch, operations: gets }));
  expect(hits()).toEqual([{ namespace: "n", reads: 6, hits: 2, isolateReads: 0, dataCentreReads: 0 }]);

  // The second caller waits until the first has stored the value, and then finds it, which is a hit.
  expect(await group.clock.until(fill(leader, K, "one"))).not.toHaveProperty("fill");
  expect(await group.clock.until(fill(leader, NONE, "one"))).toMatchObject({ fill: { state: "granted" } });
  const waiting = fill(leader, NONE, "two");
  await group.clock.until(leader.put(NONE, "v"));
  expect(await group.clock.until(waiting)).toMatchObject({ entry: { version: expect.any(Number) } });
  expect(hits()).toEqual([{ namespace: "n", reads: 9, hits: 4, isolateReads: 0, dataCentreReads: 0 }]);
});
