// The end of an object that was removed, alone or with its shard: it deletes its data and remembers that it must not serve again.

/** Key in the object's key-value storage. Present once the object was removed. */
const RETIRED_KEY = "retired";

/**
 * Marks an object that was removed. The mark stays in storage for good, together with the topology. Without it,
 * a wiped object would look new. An edge that starts with epoch 0, or a replica that was cut off, may still call the
 * object. The object would then bootstrap its group again, vote, and serve its slots as empty.
 */
interface RetirementRecord {
  /** Whether all other data is deleted. */
  readonly isWiped: boolean;
}

export class Retirement {
  readonly #storage: DurableObjectStorage;
  #mark: RetirementRecord | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.#mark = storage.kv.get<RetirementRecord>(RETIRED_KEY);
  }

  get isRetired(): boolean {
    return this.#mark !== undefined;
  }

  get isWiped(): boolean {
    return this.#mark?.isWiped === true;
  }

  /** Sets the mark. From now on, no instance of this object opens a replica. */
  begin(): void {
    if (this.#mark === undefined) this.#put({ isWiped: false });
  }

  /**
   * Deletes everything except the mark and the data that `keep` writes again: the topology, with which late edges are
   * redirected.
   */
  async wipe(keep: () => void): Promise<void> {
    // Race: the object may be stopped halfway. There is no await between the deletion and writing the mark again, so
    // the platform stores both or neither. If neither, the old mark shows that the deletion is still to be done.
    const alarm = this.#storage.deleteAlarm();
    const deleted = this.#storage.deleteAll();
    this.#put({ isWiped: true });
    keep();
    await Promise.all([alarm, deleted]);
    await this.#storage.sync();
  }

  #put(mark: RetirementRecord): void {
    this.#mark = mark;
    this.#storage.kv.put(RETIRED_KEY, mark);
  }
}
