// The collaborators that several request paths and background tasks of a replica share. Each owns its state.
// Platform-free.

import { hash32 } from "../../../routing/hash.ts";
import { isReadReplica } from "../../../routing/topology/read-replicas.ts";
import { EvictionPolicy } from "../../store/eviction/policy.ts";
import type { Store } from "../../store/store.ts";
import { HitCounter } from "../../wire/hit-counts.ts";
import { Admission } from "../admission/admission.ts";
import { HOT_KEY_PER_SECOND, HotKeys } from "../admission/hot-keys.ts";
import { PassSchedule } from "../admission/pass-schedule.ts";
import type { Driver } from "../driver/driver.ts";
import type { ShardReplicaOptions, ShardReplicaPorts } from "../host/replica-options.ts";
import { ReplicaTelemetry } from "../telemetry/replica-telemetry.ts";
import { BackgroundPause } from "./background-pause.ts";
import { DamageGuard } from "./damage-guard.ts";
import { ExpiryGuard } from "./expiry-guard.ts";
import { FillLeases } from "./fill-leases.ts";
import { Leadership } from "./leadership.ts";
import { LockQueue } from "./lock-queue.ts";
import { PurgeBarriers } from "./purge-barriers.ts";
import { RequestGuard } from "./request-guard.ts";
import { ShardClock } from "./shard-clock.ts";

/** Declares which services a part uses. The part cannot see the others. */
export type Services<Name extends keyof AllServices> = Pick<AllServices, Name>;
export type AllServices = ReturnType<typeof createServices>;

export function createServices(options: ShardReplicaOptions, ports: ShardReplicaPorts, driver: Driver, store: Store) {
  const { core } = driver;
  const base = { options, ports, isReadReplica: isReadReplica(options.replica), core, driver, store };
  const leadership = new Leadership(base);
  const purgeBarriers = new PurgeBarriers(base);
  // Clients do not know the start time, so they cannot predict this seed. A random number would change the elections
  // of a seeded simulation.
  const seed = hash32(`${options.name} ${ports.timers.now()}`);
  const eviction = new EvictionPolicy(seed);
  const passes = new PassSchedule(store);
  // Starts a turn, because garbage collection runs only at the end of turns, and a quiescent leader has none.
  const onShortage = (isUrgent: boolean): void => {
    if (core.status.quiescent || isUrgent) driver.turn((nowMs) => core.noteActivity(nowMs));
  };
  return {
    ...base,
    leadership,
    eviction,
    guard: new RequestGuard({ ...base, leadership }),
    damage: new DamageGuard(base),
    clock: new ShardClock(base),
    passes,
    admission: new Admission({ options, ports, core, store, eviction, passes, onShortage }),
    locks: new LockQueue(base),
    expiry: new ExpiryGuard(base),
    purgeBarriers,
    fills: new FillLeases({ ...base, purgeBarriers }),
    hotKeys: new HotKeys(options.hotKeyPerSecond ?? HOT_KEY_PER_SECOND, seed),
    hits: new HitCounter(),
    background: new BackgroundPause(options.pausedUntilMs),
    telemetry: new ReplicaTelemetry(ports.timers.now(), options.settings?.HALO_SLOW_MS),
  };
}
