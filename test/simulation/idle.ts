// The last phase of a run: no client is left, and the platform hibernates idle objects. Alarms then wake objects that have
// lost their memory. Whatever that causes must end.

import type { World } from "./world.ts";

/** An object without a call or a timer hibernates within this time. */
const HIBERNATION_MS = 10_000;
/** Time for the last work: the standby's alarm, and a second one if the standby turns out to lack more. */
const SETTLE_MS = 150_000;
/** The longest pause after a sync of the standby that had no majority (docs/operate/standby.md). */
const RETRY_MS_MAX = 600_000;
/** Longer than every other period of an alarm or a retry. */
const WATCH_MS = 300_000;

/**
 * Checks that the cluster becomes idle, and that it does so again after `request`, which finds every object hibernated.
 */
export async function demandIdleness(world: World, request: () => void): Promise<void> {
  world.resumeQuiet();
  await awaitPendingAlarms(world);
  await watch(world);
  if (world.checks.violations.length > 0) return;
  request();
  await watch(world);
}

/** Race: a sync has failed during the last fault, and its retry is due after SETTLE_MS. Later alarms do not extend the wait. */
async function awaitPendingAlarms(world: World): Promise<void> {
  const pending = () => world.hosts.flatMap(({ pendingAlarm }) => pendingAlarm ?? []);
  const earlier = new Set(pending());
  for (let ms = 0; ms < RETRY_MS_MAX && pending().some((alarm) => earlier.has(alarm)); ms += HIBERNATION_MS)
    await pass(world, HIBERNATION_MS);
}

async function watch(world: World): Promise<void> {
  const { idle } = world.checks;
  await pass(world, SETTLE_MS);
  idle.mustBeIdle = true;
  await pass(world, WATCH_MS);
  for (const { name, pendingAlarm } of world.hosts) if (pendingAlarm !== undefined) idle.billed(name, "has an alarm");
  idle.mustBeIdle = false;
}

async function pass(world: World, ms: number): Promise<void> {
  const { checks, loop } = world;
  for (let passedMs = 0; passedMs < ms && checks.violations.length === 0; passedMs += HIBERNATION_MS) {
    await loop.run(loop.nowMs + HIBERNATION_MS);
    hibernateIdleObjects(world);
  }
}

export function hibernateIdleObjects({ coverage, hosts }: World): void {
  for (const host of hosts) {
    if (host.current === undefined || host.current.isInUse) continue;
    coverage.count("object hibernated after the last request");
    host.removed(host.current);
  }
}
