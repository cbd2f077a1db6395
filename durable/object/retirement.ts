// Retires an object, which then remembers that it must not serve again. If it was removed, alone or with its shard, it
// deletes its data. If a recovery has superseded its incarnation, it keeps the data.

import { ExpectedError } from "../../common/expected-error.ts";
import { putWithFormat } from "../persistence/stored-format.ts";
import { SupersededError } from "./superseded-error.ts";

/** Key in the object's key-value storage. Present once the object was removed. */
const RETIRED_KEY = "retired";

/**
 * Records that an object was removed. The record stays in storage permanently, together with the topology. Without it,
 * a wiped object would look new. An edge that starts with epoch 0, or a replica that was cut off, may still call the
 * object. The object would then bootstrap its group again, vote, and serve its slots as empty.
 */
interface RetirementRecord {
  /** Whether all other data is deleted. */
  readonly isWiped: boolean;
  /** The incarnation that has superseded the object's own. Absent: none is known. */
  readonly successor?: number;
}

export class Retirement {
  readonly #storage: DurableObjectStorage;
  #record: RetirementRecord | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.#record = storage.kv.get<RetirementRecord>(RETIRED_KEY);
  }

  get isRetired(): boolean {
    return this.#record !== undefined;
  }

  get isWiped(): boolean {
    return this.#record?.isWiped === true;
  }

  get successor(): number | undefined {
    return this.#record?.successor;
  }

  assertNotRetired(): void {
    if (this.successor !== undefined) throw new SupersededError(this.successor);
    if (this.isRetired) throw new ExpectedError("this replica was removed, alone or with its shard");
  }

  /** Stores the retirement record. From now on, no instance of this object opens a replica. */
  begin(): void {
    if (this.#record === undefined) this.#put({ isWiped: false });
  }

  /** Like `begin`, for an object that keeps its data. A wiped object has nothing to keep, and stays as it is. */
  supersede(successor: number): void {
    if (!this.isWiped && successor > (this.successor ?? 0)) this.#put({ isWiped: false, successor });
  }

  /**
   * Deletes everything except the retirement record and the data that `keep` writes again: the topology, with which
   * late edges are redirected.
   */
  async wipe(keep: () => void): Promise<void> {
    // Deletes the data and writes the record again with no await in between, because the object may be stopped halfway.
    // The platform then stores both or neither. If neither, the old record shows that the deletion is still due.
    const alarm = this.#storage.deleteAlarm();
    const deleted = this.#storage.deleteAll();
    this.#put({ isWiped: true });
    keep();
    await Promise.all([alarm, deleted]);
    await this.#storage.sync();
  }

  #put(record: RetirementRecord): void {
    this.#record = record;
    putWithFormat(this.#storage, RETIRED_KEY, record);
  }
}
