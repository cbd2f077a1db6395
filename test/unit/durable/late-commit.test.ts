// A commit that ends after the deadline of its write.

import { expect, test } from "vitest";
import { ShardGroup } from "./shard-group.ts";

const idempotency = { id: "one", fingerprint: "one" };

test.for([
  { name: "with an idempotency key gets its result", options: { idempotency }, oneWayMs: 300, status: "ok" },
  { name: "without one has an unknown outcome", options: {}, oneWayMs: 300, status: "unknown" },
  {
    name: "waits no longer once its leader has stepped down",
    options: { idempotency },
    oneWayMs: 1_000,
    status: "unknown",
  },
])("a late write $name", async ({ options, oneWayMs, status }) => {
  const group = new ShardGroup();
  const leader = await group.lead(0);
  group.network.oneWayMs = oneWayMs;
  expect(await group.clock.until(leader.put("k", "v", { ...options, deadlineMs: 200 }))).toMatchObject({ status });
});
