// Relays store nothing, and make calls only for their callers. The workloads judge a relayed read like any other, so this
// file also counts those reads. convergence.ts checks that each relay hibernates in the end.

import { isRelay } from "../../../support/platform/deployment.ts";
import type { World } from "../world.ts";

/** The calls of readers to shards. A shared one is the first for several requests. The gate's batch needs each kind. */
export const RELAY_COUNTS = [
  "direct read between marks",
  "relayed read",
  "relayed fill",
  "shared relayed read",
  "shared relayed fill",
  "relayed get of a batch",
  "relayed read of several keys",
  "relayed key set apart",
] as const;

/** Begins the name of an absent key that only batches read. A relay cannot tell their gets from other reads. */
export const BATCHED_PREFIX = "only in batches ";

/** A call of a relay arrives within this time after its last request, even if both are held up by faults. */
const BUSY_MS_MAX = 120_000;

export function watchRelays(world: World): void {
  const askedMs = new Map<string, number>();
  world.onCall.add(({ from, to, method, args }) => {
    if (method === "relay") askedMs.set(to, world.nowMs);
    const text = args.map((arg) => Object(arg).text ?? "").join();
    // Only the requests that could have gone to a relay name their isolate.
    const isDirect = !isRelay(from) && !isRelay(to) && text.includes('"isolate":');
    if (isDirect && world.hasSmallCrowds && askedMs.size > 0) world.count("direct read between marks");
    if (!isRelay(from)) return;
    const idleMs = Math.round(world.nowMs - (askedMs.get(from) ?? 0));
    if (idleMs > BUSY_MS_MAX)
      world.violation(
        "convergence",
        "a relay is never idle",
        `${from} calls ${to} ${idleMs} ms after its last request`,
      );
    const requests = Number(/"relayedReads":(\d+)/.exec(text)?.[1] ?? 0);
    const kind = text.includes('"leaseMs":') ? "fill" : "read";
    if (requests > 0) world.count(`relayed ${kind}`);
    if (requests > 0 && text.includes(BATCHED_PREFIX)) world.count("relayed get of a batch");
    if (text.split('"readers":').length > 2) world.count("relayed read of several keys");
    if (text.includes('"isAwaited":true')) world.count("relayed key set apart");
    if (requests > 1) world.count(`shared relayed ${kind}`);
  });
  world.onCommit.add(({ object, changes }) => {
    if (isRelay(object.name)) world.violation("convergence", "a relay stores data", `${object.name}: ${changes}`);
    return undefined;
  });
}
