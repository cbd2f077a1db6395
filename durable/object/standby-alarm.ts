// Schedules the next sync of the standby. It uses the object's alarm, because the object may hibernate before the sync
// is due.

import type { StandbyRegion } from "../../routing/topology/standby.ts";
import { limitOrThrow, tryWrite } from "../persistence/port/storage-limit.ts";
import type { StandbyBacklog } from "../shard/host/ports.ts";
import type { AlarmStorage } from "./idle-expiry.ts";

/** Key in the object's key-value storage: what the alarm is about. Only replicas that vote have it. */
const SCHEDULED_SYNC_KEY = "standby_sync";
/** Key in the object's key-value storage: the last value of HALO_STANDBY that this replica has acted on. */
const SETTING_KEY = "standby_setting";

/** An alarm that is this late counts as lost. Most alarms come within milliseconds. */
const OVERDUE_MS = 5_000;

export interface ScheduledSync extends StandbyBacklog {
  /** The object's own name, which an object of a local cluster cannot read. */
  readonly name: string;
}

interface PendingAlarm {
  readonly scheduled: ScheduledSync;
  readonly atMs: number;
  /** Whether the storage has refused to store it. */
  isRefused?: boolean;
}

export class StandbyAlarm {
  readonly #storage: Pick<AlarmStorage, "getAlarm" | "setAlarm"> & Pick<DurableObjectStorage, "kv">;
  #loading: Promise<void> | undefined;
  #pending: PendingAlarm | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
  }

  /** What the last alarm was set for. Undefined: this object has never set one. */
  get scheduled(): ScheduledSync | undefined {
    return this.#storage.kv.get<ScheduledSync>(SCHEDULED_SYNC_KEY);
  }

  /** What the alarm is set for. Undefined: none is pending, or `load` has not resolved. */
  get pending(): StandbyBacklog | undefined {
    return this.#pending?.scheduled;
  }

  /** Whether this replica has yet to act on this value of HALO_STANDBY. */
  isNew(setting: StandbyRegion): boolean {
    return this.#storage.kv.get<StandbyRegion>(SETTING_KEY) !== setting;
  }

  noteActedOn(setting: StandbyRegion): void {
    if (this.isNew(setting)) tryWrite(() => this.#storage.kv.put(SETTING_KEY, setting));
  }

  /** Makes the next start of the replica sync the standby, as after a change of the setting. */
  syncAtNextStart(): void {
    tryWrite(() => void this.#storage.kv.delete(SETTING_KEY));
  }

  /**
   * Reads the alarm that an earlier instance has set. This must resolve before the replica starts, so that `schedule`
   * can set the alarm without an await. A crash during such an await would keep a write and lose its alarm.
   */
  load(): Promise<void> {
    this.#loading ??= this.#load().catch((error) => {
      // Lets the next call try again, because an exhausted quota of rows read may reset while this instance lives.
      this.#loading = undefined;
      throw error;
    });
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { scheduled } = this;
    const atMs = scheduled === undefined ? null : await this.#storage.getAlarm();
    if (scheduled !== undefined && atMs !== null) this.#pending = { scheduled, atMs };
  }

  /** Called when the alarm comes. */
  async noteFired(): Promise<void> {
    await this.load();
    this.#pending = undefined;
  }

  /** Sets the alarm. A pending one is never postponed, because it is for older writes. */
  async schedule(scheduled: ScheduledSync, atMs: number): Promise<void> {
    const pending = this.#pending;
    if (pending !== undefined && pending.atMs <= atMs && pending.scheduled.sinceMs <= scheduled.sinceMs) return;
    await this.#set({ scheduled, atMs: Math.min(atMs, pending?.atMs ?? atMs) });
  }

  /**
   * Called with each request. The platform sometimes leaves an alarm in the past and never runs it, so an overdue one
   * is set again.
   */
  rearmIfOverdue(nowMs: number): Promise<void> | undefined {
    const pending = this.#pending;
    return pending === undefined || nowMs < pending.atMs + OVERDUE_MS
      ? undefined
      : this.#set({ ...pending, atMs: nowMs });
  }

  /** Makes a pending alarm come no later than at `atMs`. */
  advanceTo(atMs: number): Promise<void> | undefined {
    const pending = this.#pending;
    return pending === undefined || pending.atMs <= atMs ? undefined : this.#set({ ...pending, atMs });
  }

  /**
   * Called after each write. Sets the alarm again if the storage has refused it, because the replica asks only once.
   */
  retry(): Promise<void> | undefined {
    return this.#pending?.isRefused === true ? this.#set(this.#pending) : undefined;
  }

  async #set({ scheduled, atMs }: PendingAlarm): Promise<void> {
    const pending: PendingAlarm = { scheduled, atMs };
    this.#pending = pending;
    try {
      this.#storage.kv.put(SCHEDULED_SYNC_KEY, scheduled);
      await this.#storage.setAlarm(atMs);
    } catch (error) {
      pending.isRefused = true;
      limitOrThrow(error);
    }
  }
}
