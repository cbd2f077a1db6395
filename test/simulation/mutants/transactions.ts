// Mutants of transactions across shards.

import type { Mutant } from "./mutate.ts";

export const TRANSACTIONS: readonly Mutant[] = [
  {
    name: "decides-before-all-are-prepared",
    mistake: "a coordinator commits although a participant has not voted",
    file: "durable/shard/transactions/attempt.ts",
    find: " || this.#ballots.length < others.length",
    replace: "",
    workload: "transactions",
    also: {
      file: "durable/shard/transactions/attempt.ts",
      find: "!mayCommit || this.#ballots.length === this.#plan.others.length,",
      replace: "true,",
    },
  },
  {
    name: "assertion-fails-in-a-call",
    mistake: "a coordinator tries to commit without all votes, so an assertion ends the client's call",
    file: "durable/shard/transactions/attempt.ts",
    find: " || this.#ballots.length < others.length",
    replace: "",
    workload: "transactions",
  },
  {
    name: "intent-lost-with-snapshot",
    mistake: "checkpoints and snapshots omit intents",
    file: "durable/store/state/transaction-table.ts",
    find: "upserts: all.filter((record) => ",
    replace: 'upserts: all.filter((record) => record.kind !== "intent" && ',
    workload: "transactions",
  },
  {
    name: "recovery-aborts-what-was-decided",
    mistake: "a participant drops an old intent although the transaction record says commit",
    file: "durable/shard/transactions/resolver.ts",
    find: "id: attempt.id, slot, commit }",
    replace: "id: attempt.id, slot }",
    workload: "transactions",
  },
  {
    name: "commits-after-abort",
    mistake: "a coordinator commits an attempt that recovery has aborted",
    file: "durable/store/commands/two-phase-commit.ts",
    find: "Math.max(transactions.abortedBefore, ",
    replace: "Math.max(0, ",
    workload: "transactions",
  },
  {
    name: "retry-commits-twice",
    mistake: "the decision does not carry the idempotency key",
    file: "durable/shard/transactions/parts.ts",
    find: "at === 0 ? whole.idempotency : undefined",
    replace: "undefined",
    workload: "transactions",
  },
  {
    name: "record-forgotten-early",
    mistake: "the transaction record is deleted before the participants have logged the outcome",
    file: "durable/shard/transactions/resolver.ts",
    find: "const outcomes = await",
    replace: "void this.#forget(id);\n    const outcomes = await",
    workload: "transactions",
  },
  {
    name: "compared-keys-not-locked",
    mistake: "an intent does not lock keys that are only compared",
    file: "durable/store/commands/two-phase-commit.ts",
    find: "const keys = keysOf(transaction);",
    replace: "const keys = [...new Set([...transaction.onSuccess, ...transaction.onFailure].map(({ key }) => key))];",
    workload: "transactions",
  },
  {
    name: "read-passes-intent",
    mistake: "a strong read ignores an intent on its key",
    file: "durable/shard/access/read-barrier.ts",
    find: "if (locks.isIdle || locks.isFree(claim))",
    replace: 'if (claim.mode === "fresh" || locks.isFree(claim))',
    workload: "transactions",
  },
];
