// Containment: a call whose own shards have a reachable majority succeeds within its documented time, whatever happens to
// other shards, homes or callers. The client gives up after that time, so a late call is a failed one.

import { failureOf } from "../call.ts";
import type { World } from "../world.ts";

export function checkContainment(world: World): void {
  for (const call of world.calls) {
    const { role = "client", exhausted, endMs, label } = call;
    if (role === "impatient" || exhausted !== undefined || !Number.isFinite(endMs)) continue;
    const health = world.health.of(call);
    world.count(`call while ${health}`);
    const failure = failureOf(call);
    if (failure === undefined || health === "down" || (health === "degraded" && role !== "client")) continue;
    world.violation("containment", `${health} call fails`, `${label}: ${failure.message}`, { call });
  }
}
