// The faults of the real platform that last, or that strike many objects at once. Storms and benchmarks inject the same ones.

import type { SeededRandom } from "../support/random.ts";
import type { Edge } from "./edge.ts";
import type { ReplicaHost, StorageLimit } from "./replica-host.ts";
import type { World } from "./world.ts";

/** No write of the object becomes durable for the profile's time, so nothing leaves that follows a write. */
export function stallStorage(world: World, host: ReplicaHost): void {
  const { profile } = world.platform;
  if (profile === undefined || host.isStalled) return;
  world.coverage.count("storage stalled");
  world.note(host.name, "has stalled storage");
  host.stall();
  world.loop.after(profile.storageStallMs, () => {
    if (host.isStalled) world.coverage.count("storage back after a whole stall");
    host.endStall();
  });
}

/**
 * All objects in one data centre of a region end, and calls to them fail at once. Assumed, since Cloudflare does not say:
 * after the profile's `relocateAfterMs` they start in another data centre, with all that was durable. Returns their hosts.
 */
export function loseDataCentre(world: World, region: string, dataCentre: string): readonly ReplicaHost[] {
  const { platform, coverage, hosts } = world;
  if (platform.profile === undefined) return [];
  const lost = hosts.filter(
    ({ name, options }) => options.region === region && platform.dataCentreOf(name) === dataCentre,
  );
  coverage.count("data centre lost");
  if (lost.length > 1) coverage.count("data centre lost with several replicas");
  for (const host of lost) {
    host.leaveHost("its data centre is lost", platform.profile.relocateAfterMs);
    platform.relocate(host.name);
  }
  return lost;
}

/**
 * A gradual deployment, or its rollback. Each machine restarts with the other version at some time within `withinMs`. New code
 * speaks a later version of the protocol, with fields that old code does not know.
 */
export function rollOut(world: World, edges: readonly Edge[], withinMs: number, random: SeededRandom): void {
  const { loop, hosts } = world;
  const isNew = !hosts.some(({ hasNewCode }) => hasNewCode);
  const later = (run: () => void) => loop.after(random.between(0, withinMs), () => world.isStormy && run());
  for (const host of hosts) {
    later(() => {
      host.hasNewCode = isNew;
      host.leaveHost("deploy");
    });
  }
  for (const edge of edges) {
    later(() => {
      edge.hasNewCode = isNew;
      edge.restart();
    });
  }
}

/** The storage of these objects refuses writes for `lastsMs`. */
export function reachLimit(world: World, hosts: readonly ReplicaHost[], limit: StorageLimit, lastsMs: number): void {
  world.note("platform", `refuses writes (${limit})`, hosts.map(({ name }) => name).join(","), Math.round(lastsMs));
  for (const { limitedUntilMs } of hosts) {
    limitedUntilMs[limit] = Math.max(limitedUntilMs[limit], world.loop.nowMs + lastsMs);
  }
}
