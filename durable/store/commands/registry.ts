// Pure. The stored numbers of all mutations, and the lists of commands. A new command needs a number and a place in one
// of the lists.

import type { Outcome, Success } from "../model/outcomes.ts";
import type { Variant } from "../schema/fields.ts";
import { append } from "./append.ts";
import { type Command, type KeyedMutation, type MutationOf, variantOf } from "./command.ts";
import { remove } from "./delete.ts";
import { increment } from "./increment.ts";
import { limit } from "./limit.ts";
import { put } from "./put.ts";
import { releaseFill } from "./release-fill.ts";
import { stage } from "./stage.ts";
import { touch } from "./touch.ts";

/**
 * The kinds of mutations by their number in the log. A number that is used twice is a compile error, and so is a
 * mutation without a number. Numbers are never reused.
 */
const KINDS = {
  0: "put",
  1: "delete",
  2: "touch",
  3: "increment",
  4: "append",
  5: "stage",
  7: "limit",
  8: "transaction",
  9: "purge",
  10: "reclaim",
  11: "forget_purges",
  12: "get",
  13: "release_fill",
  14: "bootstrap_slots",
  15: "move",
  16: "import",
  17: "prepare",
  18: "decide",
  19: "finish",
  20: "abort",
  21: "forget",
  24: "forget_outcomes",
  25: "raise_revision",
  26: "compact",
  27: "record_pass",
} as const;
type NumberedKind = (typeof KINDS)[keyof typeof KINDS];

/** Commands that batches and transactions can contain. */
export const OPERATIONS = [put, remove, touch, increment, append] as const;

/** Commands that are only sent on their own. */
export const STANDALONE_COMMANDS = [stage, releaseFill, limit] as const;

export type OperationMutation = MutationOf<(typeof OPERATIONS)[number]>;
export type OperationSuccess = Extract<Success, { readonly kind: (typeof OPERATIONS)[number]["outcome"] }>;

export function isOperation(mutation: { readonly kind: string }): mutation is OperationMutation {
  return OPERATIONS.some(({ kind }) => kind === mutation.kind);
}

export function isOperationSuccess(outcome: Outcome): outcome is OperationSuccess {
  return OPERATIONS.some((operation) => operation.outcome === outcome.kind);
}

/** Keys the variants by their numbers, for a `Union`. */
export function numbered(variants: readonly Variant<NumberedKind>[]): Readonly<Record<number, Variant>> {
  return Object.fromEntries(
    Object.entries(KINDS).flatMap(([number, kind]) =>
      variants.filter(({ name }) => name === kind).map((one) => [number, one]),
    ),
  );
}

/** Indexes the commands of the mutations `M` by kind. Throws if two commands have the same kind. */
export function byKind<M extends KeyedMutation>(list: readonly { readonly kind: M["kind"] }[]) {
  // The casts are safe: a command is only looked up by the kind of mutation that it takes.
  const commands = new Map<string, Command<M>>(list.map((command) => [command.kind, command as Command<M>]));
  if (commands.size < list.length) throw new Error("halo: two commands have the same kind");
  return {
    variants: [...commands.values()].map(variantOf),
    commandOf: ({ kind }: M) => commands.get(kind) as Command<M>,
    hasCommand: (mutation: { readonly kind: string }): mutation is M => commands.has(mutation.kind),
  };
}
