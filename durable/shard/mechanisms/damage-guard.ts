// Keeps a shard's only voter running around a damaged block (damage.ts). Platform-free.
//
// Invariant: no entry is proposed that needs an unreadable block. It would be committed, and could be neither applied
// nor skipped, so the whole shard would stop. With several voters nothing is checked: a damaged one is rebuilt.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { tryRead, UnreadableError } from "../../persistence/port/damage.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { KeyMutation, Mutation } from "../../store/command.ts";
import { isKeyMutation } from "../../store/commands/table.ts";
import { targetsOf } from "../../store/commands/transaction.ts";
import type { RowPosition } from "../../store/model/entry.ts";
import type { Store } from "../../store/store.ts";
import type { Refusal } from "../../wire/protocol.ts";
import type { Options, Ports } from "../host/replica-options.ts";

type DamageGuardDeps = Options<"shard"> & Ports<"storage"> & { readonly core: RaftNode; readonly store: Store };

export function damageRefusal(shard: number, problem: string): Refusal {
  const advice = `an operator must run \`npx halo-cache repair ${shard}\``;
  return { status: "invalid", code: "damaged", reason: `shard ${shard} has one replica, and ${problem}: ${advice}` };
}

export class DamageGuard {
  readonly #deps: DamageGuardDeps;

  constructor(deps: DamageGuardDeps) {
    this.#deps = deps;
  }

  /** Runs a request that changes nothing. If it needs an unreadable block, the reply is a refusal. */
  reading<T>(serve: () => Promise<T>): Promise<T | Refusal>;
  reading<T>(serve: () => T | Promise<T>): T | Refusal | Promise<T | Refusal>;
  reading<T>(serve: () => T | Promise<T>): T | Refusal | Promise<T | Refusal> {
    if (!this.#isOnlyVoter) return serve();
    const reply = tryRead(serve);
    if (reply instanceof UnreadableError) return this.#refusal(reply);
    if (!(reply instanceof Promise)) return reply;
    return reply.catch((error: unknown) => {
      if (error instanceof UnreadableError) return this.#refusal(error);
      throw error;
    });
  }

  /** Refuses a client's mutations if they, or the `reads` of the same request, need an unreadable block. */
  writeRefusal(mutations: readonly KeyMutation[], reads: readonly RowPosition[] = []): Refusal | undefined {
    if (!this.#isOnlyVoter) return undefined;
    const found = tryRead(() => {
      for (const mutation of mutations) this.#readRowsOf(mutation);
      for (const { slot, key } of reads) this.#deps.store.find(slot, key);
      this.#rehearse(mutations);
    });
    return found instanceof UnreadableError ? this.#refusal(found) : undefined;
  }

  /** Returns why these steps of purges, transactions or moves must not be proposed, or undefined if they may be. */
  stepProblem(mutations: readonly Mutation[]): string | undefined {
    if (!this.#isOnlyVoter) return undefined;
    const steps = mutations.filter((mutation) => !isKeyMutation(mutation));
    const found = tryRead(() => {
      for (const step of steps) {
        if (step.kind === "prepare" || step.kind === "decide") this.#readRowsOf(step.transaction);
        if (step.kind === "import") for (const { key } of step.rows) this.#deps.store.peek(step.slot, key);
      }
      this.#rehearse(steps);
    });
    return found?.message;
  }

  /**
   * Removes from a garbage collection mutation the rows that would be unreadable when it is applied. The collector's
   * scan has already read the fields that are not checked here.
   */
  readable(mutation: Mutation): Mutation {
    if (mutation.kind !== "reclaim" || !this.#isOnlyVoter) return mutation;
    const { store } = this.#deps;
    const softens = mutation.softens === true;
    if (!softens && !this.#isDamageKnown) return mutation;
    const read = ({ slot, key }: RowPosition) => {
      if (softens) store.find(slot, key);
      store.peek(slot, key);
      store.peek(slot, parsePartKey(key)?.key ?? key);
    };
    return { ...mutation, rows: mutation.rows.filter((row) => tryRead(() => read(row)) === undefined) };
  }

  #readRowsOf(mutation: KeyMutation): void {
    const { store } = this.#deps;
    const readsValue = mutation.kind !== "put" && mutation.kind !== "delete";
    for (const { slot, key } of targetsOf(mutation)) {
      if (readsValue) store.find(slot, key);
      else store.peek(slot, key);
    }
    store.answerBefore(mutation);
  }

  /** Applies the mutations to a fork. That finds every row that they need, but is too slow for a healthy replica. */
  #rehearse(mutations: readonly Mutation[]): void {
    const { store } = this.#deps;
    if (this.#isDamageKnown && mutations.length > 0) store.fork().apply({ stampMs: store.clockMs, mutations });
  }

  #refusal({ message }: UnreadableError): Refusal {
    return damageRefusal(this.#deps.options.shard, message);
  }

  get #isDamageKnown(): boolean {
    return this.#deps.ports.storage.damagedSlots !== undefined;
  }

  get #isOnlyVoter(): boolean {
    const { isVoter, membership } = this.#deps.core.status;
    return isVoter && membership.voters.length === 1;
  }
}
