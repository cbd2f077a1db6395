// Schedules the next sync of the standby. It uses the object's alarm, because the object may hibernate before the sync
// is due.

import type { StandbyRegion } from "../../routing/regions/standby.ts";
import type { StandbyBacklog } from "../shard/ports.ts";
import { limitOrThrow, tryWrite } from "../shard/storage-limit.ts";
import type { AlarmStorage } from "./idle-expiry.ts";

/** Key in the object's key-value storage: what the alarm is about. Only replicas that vote have it. */
const SCHEDULED_SYNC_KEY = "standby_sync";
/** Key in the object's key-value storage: the last value of HALO_STANDBY that this replica has acted on. */
const SETTING_KEY = "standby_setting";

export interface ScheduledSync extends StandbyBacklog {
  /** The object's own name, which an object of a local cluster cannot read. */
  readonly name: string;
}

export class StandbyAlarm {
  readonly #storage: Pick<AlarmStorage, "getAlarm" | "setAlarm"> & Pick<DurableObjectStorage, "kv">;
  /** The alarm that a limit of the storage has refused. */
  #refused: Parameters<StandbyAlarm["schedule"]> | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
  }

  /** What the last alarm was set for. Undefined: this object has never set one. */
  get scheduled(): ScheduledSync | undefined {
    return this.#storage.kv.get<ScheduledSync>(SCHEDULED_SYNC_KEY);
  }

  /** Whether this replica has yet to act on this value of HALO_STANDBY. */
  isNew(setting: StandbyRegion): boolean {
    return this.#storage.kv.get<StandbyRegion>(SETTING_KEY) !== setting;
  }

  noteActedOn(setting: StandbyRegion): void {
    if (this.isNew(setting)) tryWrite(() => this.#storage.kv.put(SETTING_KEY, setting));
  }

  async schedule(scheduled: ScheduledSync, atMs: number): Promise<void> {
    // An earlier instance has set it, for older writes.
    if ((await this.#storage.getAlarm()) !== null) return;
    try {
      this.#storage.kv.put(SCHEDULED_SYNC_KEY, scheduled);
      await this.#storage.setAlarm(atMs);
    } catch (error) {
      limitOrThrow(error);
      this.#refused = [scheduled, atMs];
    }
  }

  /** Called after each write. Sets the alarm that was refused, because the replica asks for it only once. */
  retry(): Promise<void> | undefined {
    const refused = this.#refused;
    this.#refused = undefined;
    return refused && this.schedule(...refused);
  }
}
