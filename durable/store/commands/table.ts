// Pure. Combines the commands of registry.ts with transactions and with the mutations that only replicas propose. Code
// that needs a property of a command looks it up here, instead of switching on the kind.

import type { GetOperation } from "../model/mutation.ts";
import type { Outcome, Success } from "../model/outcomes.ts";
import { Union } from "../schema/fields.ts";
import { hasConditions, type InternalMutation, type MutationOf } from "./command.ts";
import { COMPACT } from "./compact.ts";
import { FORGET_PURGES, PURGE, RAISE_REVISION } from "./purge.ts";
import { FORGET_OUTCOMES, RECLAIM, RECORD_PASS } from "./reclaim.ts";
import { byKind, numbered, OPERATIONS, STANDALONE_COMMANDS } from "./registry.ts";
import { SLOT_MUTATIONS } from "./slot-mutation.ts";
import { transaction } from "./transaction.ts";
import { TRANSACTION_STEPS } from "./transaction-steps.ts";

export const COMMANDS = [...OPERATIONS, ...STANDALONE_COMMANDS, transaction] as const;
const INTERNAL = [
  PURGE,
  FORGET_PURGES,
  RAISE_REVISION,
  RECLAIM,
  RECORD_PASS,
  FORGET_OUTCOMES,
  COMPACT,
  ...SLOT_MUTATIONS,
  ...TRANSACTION_STEPS,
] as const;

/** The mutations that an edge sends. Each has a command. */
export type KeyMutation = MutationOf<(typeof COMMANDS)[number]>;
export type Mutation = KeyMutation | InternalMutation<(typeof INTERNAL)[number]>;

/** The outcome with which the mutation `M` succeeds. */
export type SuccessOf<M extends KeyMutation> = Extract<
  Success,
  { readonly kind: Extract<(typeof COMMANDS)[number], { readonly kind: M["kind"] }>["outcome"] }
>;

const commands = byKind<KeyMutation>(COMMANDS);
export const { commandOf, hasCommand: isKeyMutation } = commands;

/** Encodes, decodes, validates and measures every mutation. */
export const MUTATION = new Union<Mutation>("kind", numbered([...commands.variants, ...INTERNAL]));

export function isSuccessOf<M extends KeyMutation>(mutation: M, outcome: Outcome): outcome is SuccessOf<M> {
  return commandOf(mutation).outcome === outcome.kind;
}

/** Whether a client has asked for the mutation. A transaction over several shards counts once, at its commit point. */
export function isClientWrite(mutation: Mutation): boolean {
  // A read renews a sliding lifetime with such a touch.
  if (mutation.kind === "touch" && mutation.isAccess === true) return false;
  return mutation.kind === "purge" || mutation.kind === "decide" || isKeyMutation(mutation);
}

/** Whether a repeat of the mutation would count again, or could act or answer differently than its caller has meant. */
export function actsTwice(mutation: KeyMutation): boolean {
  return commandOf(mutation).isCumulative?.(mutation) === true || hasConditions(mutation) || returnsValues(mutation);
}

/** Whether the store remembers the mutation's outcome in a row of its own (kept-records.ts). */
export function needsKeptRecord({ idempotency }: Mutation): boolean {
  return idempotency?.retention === "kept";
}

/** Whether the outcome may contain stored values. */
export function returnsValues(operation: KeyMutation | GetOperation): boolean {
  return operation.kind === "get" || commandOf(operation).returnsValues(operation);
}
