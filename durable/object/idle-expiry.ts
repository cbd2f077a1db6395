// Ends a read replica that has no readers any more. Its alarm is always at least UNREAD_MS after the last read. When
// the alarm fires, the object deletes its data. The next read in the region creates a new read replica.

import { limitOrThrow } from "../persistence/port/storage-limit.ts";

/** How long a read replica keeps its data without a read. */
export const UNREAD_MS = 24 * 3_600_000;

/** Minimum time between two changes of the alarm, because each writes a row. */
const POSTPONE_EVERY_MS = 3_600_000;

/** How late an alarm must be to count as lost. Without this margin, an alarm that is just due would be postponed. */
const OVERDUE_MS = 300_000;

export type AlarmStorage = Pick<DurableObjectStorage, "getAlarm" | "setAlarm" | "deleteAlarm" | "deleteAll">;

export class IdleExpiry {
  readonly #storage: AlarmStorage;
  /** When the alarm fires. Undefined: not known yet. */
  #atMs: number | undefined;
  /** The last read of this instance. */
  #readMs: number | undefined;

  constructor(storage: AlarmStorage) {
    this.#storage = storage;
  }

  /** Called with each read. Postpones the alarm if it would fire within UNREAD_MS. */
  async noteRead(nowMs: number): Promise<void> {
    this.#readMs = nowMs;
    await this.noteUse(nowMs);
  }

  /** Postpones the alarm when the leader syncs a standby, which does not count as a read. */
  async noteUse(nowMs: number): Promise<void> {
    if (this.#atMs !== undefined && this.#atMs - nowMs >= UNREAD_MS) return;
    const isUnknown = this.#atMs === undefined;
    const atMs = nowMs + UNREAD_MS + POSTPONE_EVERY_MS;
    // Keeps concurrent reads from setting the alarm too.
    this.#atMs = atMs;
    const storedMs = isUnknown ? await this.#storage.getAlarm() : null;
    if (storedMs !== null && storedMs - nowMs >= UNREAD_MS) this.#atMs = storedMs;
    else await this.#setAlarm(atMs);
  }

  /** Sets the alarm, unless one is pending. The platform may leave an alarm in the past, and never run it. */
  async ensureAlarm(nowMs: number): Promise<void> {
    if (((await this.#storage.getAlarm()) ?? 0) > nowMs - OVERDUE_MS) return;
    this.#atMs = undefined;
    await this.noteUse(nowMs);
  }

  /** Sets the alarm. If a storage limit refuses the write, the next attempt follows after POSTPONE_EVERY_MS. */
  async #setAlarm(atMs: number): Promise<void> {
    try {
      await this.#storage.setAlarm(atMs);
    } catch (error) {
      limitOrThrow(error);
    }
  }

  /**
   * Returns when the replica was last read. After a restart, this is up to POSTPONE_EVERY_MS too early. Returns
   * undefined if the object has no data, or if it is a standby and this instance has served no read.
   */
  async lastReadMs(isStandby: boolean): Promise<number | undefined> {
    if (isStandby) return this.#readMs;
    const atMs = await this.#storage.getAlarm();
    return atMs === null ? undefined : (this.#readMs ?? atMs - UNREAD_MS - POSTPONE_EVERY_MS);
  }

  /** Deletes all data of the object. */
  async end(): Promise<void> {
    this.#atMs = undefined;
    await Promise.all([this.#storage.deleteAlarm(), this.#storage.deleteAll()]);
  }
}
