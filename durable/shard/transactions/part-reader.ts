// Reads this shard's part of a read-only transaction at one moment, like a strong read of several keys. It takes no locks
// and writes no log entry. Platform-free.

import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { Outcome, TransactionMutation } from "../../store/command.ts";
import { readOutcome } from "../../store/commands/target.ts";
import { keysOf, targetsOf } from "../../store/commands/transaction.ts";
import type { RowPosition } from "../../store/model/entry.ts";
import { visibleAt } from "../../store/model/lifetime.ts";
import type { Refusal, WriteReply } from "../../wire/protocol.ts";
import type { ReadStep } from "../../wire/transaction-step.ts";
import { type KeyAccess, type KeyRead, STRONG } from "../access/key-access.ts";
import { failsNow } from "../mechanisms/claims.ts";
import type { Services } from "../mechanisms/services.ts";

export type PartReply = Extract<WriteReply, { status: "ok" }> | Refusal;

export interface PartReaderDeps extends Services<"store" | "locks"> {
  readonly access: KeyAccess;
}

export class PartReader {
  readonly #deps: PartReaderDeps;

  constructor(deps: PartReaderDeps) {
    this.#deps = deps;
  }

  /** Reads the keys of the step, after waiting for any intents on them. */
  async read(step: ReadStep): Promise<PartReply> {
    const { access } = this.#deps;
    const keys = [...new Map(targetsOf(step.transaction).map((one) => [one.key, one])).values()];
    const read: KeyRead = { freshness: STRONG, keys, claim: { keys: keysOf(step.transaction), mode: "read" } };
    return await access.read(read, ({ clockMs }) => this.#answer(step, keys, clockMs));
  }

  #answer({ transaction, omitsResults }: ReadStep, targets: readonly RowPosition[], clockMs: number): PartReply {
    const versions = JSON.stringify(targets.map((target) => this.#versionOf(target, clockMs)));
    const outcome = omitsResults ? NO_RESULTS : this.#vote(transaction, clockMs);
    return { status: "ok", outcome, versions, from: this.#deps.access.servedBy(), clockMs };
  }

  /**
   * Returns a value that identifies the state of a key. An absent key is identified by everything that a write would
   * change. Otherwise it would look unchanged if it was written and deleted between two reads, here or at another owner
   * of its slot.
   */
  #versionOf({ slot, key }: RowPosition, clockMs: number): unknown {
    const { changes, slots, transactions } = this.#deps.store.shardMetadata;
    const entry = this.#deps.locks.read(slot, key, clockMs);
    // Wraps the version of a value that is too stale to be visible. Otherwise a value that becomes too stale between
    // two reads would look unchanged.
    if (entry !== undefined) return visibleAt(entry, clockMs)?.version ?? [entry.version];
    return [changes.latestOf(key), slots.arrivedAt(slot), transactions.locks.get(key)?.stamp];
  }

  #vote(transaction: TransactionMutation, clockMs: number): Outcome {
    const holds = !failsNow(this.#deps.locks, transaction, clockMs);
    const onSuccess = holds ? this.#results(transaction.onSuccess, clockMs) : [];
    return { kind: "vote", holds, onSuccess, onFailure: this.#results(transaction.onFailure, clockMs) };
  }

  /** The results of a branch, up to its first failure. */
  #results(gets: readonly RowPosition[], clockMs: number): readonly Outcome[] {
    const results: Outcome[] = [];
    let bytes = 0;
    for (const { slot, key } of gets) {
      const entry = visibleAt(this.#deps.locks.read(slot, key, clockMs), clockMs);
      bytes += entry?.value.byteLength ?? 0;
      const tooLarge = entry?.extras?.parts?.bytes ?? (bytes > VALUE_BYTES_MAX ? bytes : undefined);
      if (tooLarge !== undefined) return [...results, { kind: "too_large", bytes: tooLarge }];
      results.push(readOutcome(entry, clockMs));
    }
    return results;
  }
}

const NO_RESULTS: Outcome = { kind: "vote", holds: true, onSuccess: [], onFailure: [] };
