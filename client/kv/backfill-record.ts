// The record that Halo has all of KV's keys. Invariant: during a migration, Halo answers reads only after this isolate has
// seen the record, whatever `read` says. Otherwise, the keys that the backfill has not copied yet would disappear.
//
//   written   by a backfill that ends without differences, or if KV is empty: in a new application, or one that leaves Halo
//   removed   by a reconciliation that ends without differences while KV answers the reads. Code may then write only to KV.

import { log } from "../../common/telemetry/log.ts";
import { text } from "../codec.ts";
import type { KVStore } from "./store.ts";
import type { KVMethods } from "./types.ts";

/** How long an isolate assumes that a missing record is still missing. */
export const MISSING_MS = 10_000;

/** What this isolate knows, by KV binding and namespace. A number: when it last found the record missing. */
const knownByBinding = new WeakMap<KVMethods, Map<string, true | number>>();

export class BackfillRecord {
  readonly #records: KVStore;
  readonly #namespace: string;
  /** It lacks the prefix of the markers, so it outlives `kv finish`. */
  readonly #key: string;
  readonly #kv: KVMethods;
  readonly #known: Map<string, true | number>;

  constructor(records: KVStore, namespace: string, kv: KVMethods) {
    this.#records = records;
    this.#namespace = namespace;
    this.#key = `${namespace}:backfilled`;
    this.#kv = kv;
    this.#known = knownByBinding.get(kv) ?? new Map();
    knownByBinding.set(kv, this.#known);
  }

  /** Costs nothing once this isolate has seen the record. Logs an error the first time that it is missing. */
  async exists(): Promise<boolean> {
    const known = this.#known.get(this.#key);
    if (known === true) return true;
    if (known !== undefined && Date.now() - known < MISSING_MS) return false;
    const exists = (await this.#isStored()) || (known === undefined && (await this.#writeIfKVIsEmpty()));
    if (!exists && !this.#known.has(this.#key))
      log.error("kv_backfill_missing", {
        namespace: this.#namespace,
        advice: "reads still go to KV: run `npx halo-cache kv backfill` until it succeeds",
      });
    // Race: a concurrent call has found the record since.
    if (this.#known.get(this.#key) !== true) this.#known.set(this.#key, exists || Date.now());
    return exists;
  }

  async write(): Promise<void> {
    await this.#records.set(this.#key, "", text);
    this.#known.set(this.#key, true);
  }

  async remove(): Promise<void> {
    await this.#records.delete(this.#key);
    this.forget();
  }

  /** Makes this isolate look for the record again before it relies on it. */
  forget(): void {
    if (this.#known.get(this.#key) === true) this.#known.delete(this.#key);
  }

  async #isStored(): Promise<boolean> {
    return (await this.#records.head(this.#key)) !== undefined;
  }

  /** Returns whether the record exists afterwards. */
  async #writeIfKVIsEmpty(): Promise<boolean> {
    const { keys, list_complete } = await this.#kv.list({ limit: 1 });
    // Race: another isolate has found KV empty, and then mirrored a write. It wrote the record before that.
    if (keys.length > 0 || !list_complete) return await this.#isStored();
    await this.write();
    return true;
  }
}
