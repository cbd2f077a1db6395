// One failover with real processes, for `npm test`. test/cluster/failover.test.ts has every kind of failure, under load.

import { expect, onTestFinished, test } from "vitest";
import { Halo, text } from "../../client/index.ts";
import type { Machine } from "../../tools/local/machines.ts";
import { leaderOf, readStatus } from "../../tools/local/status.ts";
import { startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";

test("an acknowledged write survives the kill of its leader's process, and writes continue", async () => {
  const cluster = await startRegionCluster({ regions: ["weur", "enam", "apac"], shards: 1, token: newToken() });
  onTestFinished(() => cluster.stop());
  const halo = new Halo({ url: cluster.url, token: cluster.token });
  const writeAndFindLeader = (value: string) =>
    until("a leader", () => halo.set(value, value, text).then(async () => leaderOf(await readStatus(cluster), 0)), {
      timeoutMs: 60_000,
    });

  const first = await writeAndFindLeader("before");
  await cluster.kill(first.region as Machine);
  const second = await writeAndFindLeader("after");

  expect(second.region).not.toBe(first.region);
  const entries = await halo.getEntries(["before", "after"], text);
  expect(entries.map((entry) => entry?.value)).toEqual(["before", "after"]);
});
