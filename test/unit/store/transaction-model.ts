// Transactions for model.ts. A branch runs on a copy of the whole state. An intent keeps the copies of both branches.

import { userKey } from "../../../common/keys/keyspace.ts";
import type {
  Comparison,
  Mutation,
  Outcome,
  TransactionMutation,
  TransactionOperation,
} from "../../../durable/store/command.ts";
import type { PlacedOutcome } from "../../../durable/store/commands/transaction.ts";
import type {
  DecideMutation,
  FinishMutation,
  PrepareMutation,
  TransactionStep,
} from "../../../durable/store/commands/transaction-steps.ts";
import type { Entry } from "../../../durable/store/model/entry.ts";
import type { CommitRecord } from "../../../durable/store/model/transaction-records.ts";

interface State {
  revision: number;
  rows: Map<string, Entry>;
  changes: Map<string, number>;
}

interface Branch {
  readonly results: readonly Outcome[];
  readonly failure: Outcome | undefined;
  /** Rows that differ afterwards. Undefined: the row is gone. */
  readonly rows: readonly (readonly [string, Entry | undefined])[];
  readonly changes: ReadonlyMap<string, number>;
}

interface Prepared {
  readonly part: TransactionMutation;
  readonly stamp: number;
  readonly onSuccess: Branch;
  readonly onFailure: Branch;
}

export class TransactionModel {
  readonly #state: State;
  readonly #perform: (operation: TransactionOperation) => Outcome;
  readonly #holds: (comparison: Comparison) => boolean;
  readonly #intents = new Map<string, Prepared>();
  readonly #records = new Map<string, CommitRecord>();
  #abortedUpTo = -1;

  constructor(state: State, perform: (one: TransactionOperation) => Outcome, holds: (one: Comparison) => boolean) {
    this.#state = state;
    this.#perform = perform;
    this.#holds = holds;
  }

  get locked(): readonly string[] {
    return [...this.#intents.values()].flatMap(({ part }) => keysIn(part));
  }

  blocks(mutation: Mutation): boolean {
    if (mutation.kind === "decide" && mutation.votes?.holds === false && mutation.transaction.onFailure.length === 0)
      return false;
    if (mutation.kind !== "purge") return this.locked.some((key) => keysIn(mutation).includes(key));
    const { scope } = mutation;
    if (scope.kind === "locks") return false;
    const prefix = scope.kind === "tag" ? "" : scope.prefix;
    return this.locked
      .map(userKey)
      .some(({ namespace, key }) => namespace === scope.namespace && key.startsWith(prefix));
  }

  apply(step: TransactionMutation | TransactionStep): Outcome {
    switch (step.kind) {
      case "transaction":
        return this.#commit(step, step.compare.every(this.#holds), []);
      case "prepare":
        return this.#prepare(step);
      case "decide":
        return this.#decide(step);
      case "finish":
        return this.#finish(step);
      case "forget":
        for (const id of step.ids) this.#records.delete(id);
        return { kind: "finished", keys: [] };
      case "abort": {
        const record = this.#records.get(step.attempt.id);
        if (record === undefined && step.attempt.since > this.#abortedUpTo) {
          this.#abortedUpTo = Math.min(step.attempt.since, this.#state.revision++);
        }
        return { kind: "decision", record };
      }
    }
  }

  #prepare({ attempt, transaction: part, hasElse }: PrepareMutation): Outcome {
    if (this.#intents.has(attempt.id)) return { kind: "conflict" };
    const holds = part.compare.every(this.#holds);
    const [onSuccess, onFailure] = [this.#try(holds ? part.onSuccess : []), this.#try(part.onFailure)];
    const stamp = holds || hasElse ? ++this.#state.revision : undefined;
    if (stamp !== undefined) this.#intents.set(attempt.id, { part, stamp, onSuccess, onFailure });
    return { kind: "vote", holds, onSuccess: onSuccess.results, onFailure: onFailure.results, stamp };
  }

  #decide({ attempt: { id, slot, since }, transaction: part, votes }: DecideMutation): Outcome {
    const succeeded = part.compare.every(this.#holds) && votes?.holds !== false;
    if (since <= this.#abortedUpTo || (succeeded && votes === undefined)) return { kind: "conflict" };
    const outcome = this.#commit(part, succeeded, (succeeded ? votes?.onSuccess : votes?.onFailure) ?? []);
    if (outcome.kind !== "transaction" || votes === undefined) return outcome;
    const { participants } = votes;
    if (participants.length > 0) this.#records.set(id, { kind: "record", name: id, slot, succeeded, participants });
    return outcome;
  }

  #finish({ id, slot, commit }: FinishMutation): Outcome {
    const intent = this.#intents.get(id);
    if (intent?.part.slot !== slot) return { kind: "finished", keys: [] };
    this.#intents.delete(id);
    if (commit?.stamp === intent.stamp) {
      this.#keep(commit.succeeded ? intent.onSuccess : intent.onFailure, () => ++this.#state.revision);
    }
    return { kind: "finished", keys: keysIn(intent.part) };
  }

  #commit(part: TransactionMutation, succeeded: boolean, others: readonly PlacedOutcome[]): Outcome {
    const all: (TransactionOperation | PlacedOutcome)[] = [...(succeeded ? part.onSuccess : part.onFailure)];
    for (const other of others.toSorted((a, b) => a.at - b.at)) all.splice(other.at, 0, other);
    const branch = this.#try(all);
    const { failure, results } = branch;
    if (failure !== undefined) return { kind: "transaction_failed", at: results.length - 1, outcome: failure };
    this.#keep(branch, (revision) => revision);
    return { kind: "transaction", succeeded, results };
  }

  #try(operations: readonly (TransactionOperation | PlacedOutcome)[]): Branch {
    const state = this.#state;
    const before = { rows: state.rows, changes: state.changes };
    const after = { rows: new Map(state.rows), changes: new Map<string, number>() };
    Object.assign(state, after);
    const results: Outcome[] = [];
    const failure = () =>
      results.find(({ kind }) => !["stored", "deleted", "touched", "number", "value"].includes(kind));
    for (const one of operations)
      if (failure() === undefined) results.push("at" in one ? one.outcome : this.#perform(one));
    Object.assign(state, before);
    const rows = operations
      .flatMap((one) => ("key" in one ? [[one.key, after.rows.get(one.key)] as const] : []))
      .filter(([key, row]) => row !== before.rows.get(key));
    return { results, failure: failure(), rows, changes: after.changes };
  }

  #keep({ rows, changes }: Branch, revisionFor: (tried: number) => number): void {
    for (const [key, row] of rows) {
      if (row === undefined) this.#state.rows.delete(key);
      else this.#state.rows.set(key, row);
    }
    for (const [key, revision] of changes) this.#state.changes.set(key, revisionFor(revision));
  }
}

function keysIn(mutation: Mutation): readonly string[] {
  if ("transaction" in mutation) return keysIn(mutation.transaction);
  if (mutation.kind !== "transaction") return "key" in mutation ? [mutation.key] : [];
  const { compare, onSuccess, onFailure } = mutation;
  return [...new Set([mutation, ...compare, ...onSuccess, ...onFailure].map(({ key }) => key))];
}
