// Each log entry costs a durable write at the followers, so the number of a term's first entries adds to a failover.

import { expect, test } from "vitest";
import { batches, ShardGroup } from "./shard-group.ts";

test("the writes that have waited for a failover share one log entry", async () => {
  const group = new ShardGroup();
  const leader = await group.lead(0);
  await group.clock.pass(1_000);
  const suspectedTerm = leader.replica.status().term;
  leader.crash();
  const successor = group.host(1);
  const writes = ["a", "b", "c"].map((key) =>
    successor.replica.write({ ...successor.putRequest(key, "v"), suspectedTerm }),
  );
  const replies = await group.clock.until(Promise.all(writes));
  expect(replies.map(({ status }) => status)).toEqual(["ok", "ok", "ok"]);
  expect(batches(successor)).toBe(1);
});
