// Pure. The part of the store that belongs to the wire contract: the commands that an edge sends, their outcomes, and
// the rules by which both sides check and size them. The edge imports nothing else of the store.

export { encodeBatch } from "../store/batch-codec.ts";
export type {
  Comparison,
  DeleteMutation,
  GetOperation,
  KeyMutation,
  LimitMutation,
  Outcome,
  Parts,
  PurgeScope,
  PutMutation,
  ReturnedValue,
  TransactionMutation,
  TransactionOperation,
} from "../store/command.ts";
export { NUMBER_CHARS_MAX } from "../store/commands/increment.ts";
export { isOperationSuccess, type OperationMutation, type OperationSuccess } from "../store/commands/registry.ts";
export {
  actsTwice,
  commandOf,
  isSuccessOf,
  needsKeptRecord,
  returnsValues,
  type SuccessOf,
} from "../store/commands/table.ts";
export { isReadOnly, keysOf, operationsOf, placeOf, targetsOf } from "../store/commands/transaction.ts";
export type { EntryExtras } from "../store/model/entry.ts";
export { REVISION_JUMP } from "../store/model/entry.ts";
export { formsOf, type Idempotency, type PurgeStep } from "../store/model/mutation.ts";
export { type Failure, hasRun, isFailure, isRetryable } from "../store/model/outcomes.ts";
export { bytesReturned, listedBytes, shownBytes } from "../store/model/sizes.ts";
export { mutationBytes, mutationProblem } from "../store/mutations.ts";
export { isCount } from "../store/schema/framing.ts";
