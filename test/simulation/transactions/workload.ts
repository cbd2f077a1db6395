// What the clients of a world of transactions work on, and what must be true once they have stopped.

import { slotOf } from "../../../routing/slots.ts";
import type { TopologyView } from "../../../routing/topology/topology-view.ts";
import { SeededRandom } from "../../support/random.ts";
import type { Edge } from "../edge.ts";
import type { WorkloadObject } from "../workload/actor.ts";
import type { Workload, WorkloadConfig } from "../workload/workload.ts";
import type { World } from "../world.ts";
import { AppendLists } from "./append-lists.ts";
import { Bank } from "./bank.ts";
import { PAGE, Pages } from "./pages.ts";
import { target } from "./requests.ts";

/** Longer than a client needs for its last operation with all retries, and than a cluster needs to recover intents. */
const SETTLE_MS = 30_000;

/** Returns keys that belong to the shards in turn. Shards without slots are left out. */
export function spreadKeys(view: TopologyView, prefix: string, count: number): readonly string[] {
  const owners = [...new Set(view.topology.slots)].sort((one, other) => one - other);
  const keys: string[] = [];
  for (let number = 0; keys.length < count; number++) {
    const key = `${prefix}-${number}`;
    if (view.ownerOf(slotOf(key)).shard === owners[keys.length % owners.length]) keys.push(key);
  }
  return keys;
}

export function drawTransactions(seed: number | string, view: TopologyView): WorkloadConfig {
  const random = new SeededRandom(seed, "workload");
  const keysOf = (name: string, count: number) => spreadKeys(view, `${name}${random.below(100)}`, count);
  const objects: WorkloadObject[] = [];
  if (random.chance(0.75)) objects.push(new AppendLists(keysOf("list", view.shards.length + 1 + random.below(4))));
  if (objects.length === 0 || random.chance(0.2)) objects.push(new Bank(keysOf("account", 2 + random.below(4))));
  if (random.chance(0.3)) objects.push(new Pages(keysOf(PAGE, 2 + random.below(2))));
  return { actors: 4 + random.below(3), thinkMs: random.logarithmic(30, 150), objects };
}

/** Demands that every key can be read, and that the logs hold neither an intent nor a record after that. */
export async function demandNoIntents(world: World, workload: Workload, [edge]: readonly Edge[]): Promise<void> {
  const { checks, loop } = world;
  await loop.run(loop.nowMs + SETTLE_MS);
  if (checks.violations.length > 0) return;
  const unread = new Set(world.workload.objects.flatMap(({ keys }) => keys));
  const reads = [...unread].map(async (key) => {
    if ((await edge?.client.read({ ...target(key), level: "strong" }))?.status === "ok") unread.delete(key);
  });
  Promise.all(reads)
    .then(() => workload.readAll())
    .catch(checks.failed);
  await loop.run(loop.nowMs + SETTLE_MS);
  if (checks.violations.length > 0) return;
  if (unread.size > 0) checks.report("progress", `${[...unread].join(", ")} cannot be read in a healthy cluster`);
  for (const { shard } of world.directory.shards) {
    const { intents, records } = checks.truthOf(shard).transactions;
    if (intents + records > 0)
      checks.report("no intent left", `shard ${shard} has ${intents} intents, ${records} records`);
  }
}
