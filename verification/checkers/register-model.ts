// Pure. The sequential model of one key: a register that holds a value or none, with conditional writes. It compares
// each reply to a client with the reply that a register in this state would give.

import type { Model } from "./wing-gong-lowe.ts";

/**
 * The state of the key: its value, or undefined if it has none. It is an object, because a model returns a bare
 * `undefined` for an impossible outcome.
 */
export interface Register {
  readonly value: string | undefined;
}

export type RegisterOperation =
  /** `seen` is the value that was read, or undefined if the key had none. */
  | { readonly kind: "read"; readonly seen?: { readonly value: string } | undefined }
  | {
      readonly kind: "put" | "create" | "cas" | "delete";
      /** The new value. Absent for deletions. */
      readonly value?: string | undefined;
      /** For `cas`: the value that the key must have. */
      readonly expected?: { readonly value: string } | undefined;
      /** Absent if the outcome is unknown. */
      readonly result?:
        | { readonly kind: "stored"; readonly created: boolean }
        | { readonly kind: "deleted"; readonly existed: boolean }
        /** `version` is the version that the write found, or undefined if the key had no value. */
        | { readonly kind: "precondition_failed"; readonly version?: number | undefined }
        | undefined;
    };

/** Returns the model of one key. `resultOf`: the value of each version that the history shows. */
export function registerModel<Op extends RegisterOperation>(
  resultOf: ReadonlyMap<number, string>,
): Model<Register, Op> {
  return {
    initial: { value: undefined },
    keyOf: ({ value }) => (value === undefined ? "-" : `=${value}`),
    step: (state, operation) => stepRegister(state, operation, resultOf),
  };
}

function stepRegister(
  state: Register,
  operation: RegisterOperation,
  resultOf: ReadonlyMap<number, string>,
): Register | undefined {
  if (operation.kind === "read") return operation.seen?.value === state.value ? state : undefined;
  const { kind, value, expected, result } = operation;
  const isAllowed =
    kind === "cas" ? state.value === expected?.value : kind === "create" ? state.value === undefined : true;
  // If the outcome is unknown, assumes that the operation was applied if its condition was met, and changed nothing
  // otherwise.
  if (result === undefined) return isAllowed ? { value } : state;
  if (result.kind === "precondition_failed") {
    if (isAllowed) return undefined;
    if (result.version === undefined) return state.value === undefined ? state : undefined;
    const seen = resultOf.get(result.version);
    return state.value !== undefined && (seen === undefined || seen === state.value) ? state : undefined;
  }
  if (!isAllowed) return undefined;
  if (result.kind === "stored" && result.created !== (state.value === undefined)) return undefined;
  if (result.kind === "deleted" && result.existed !== (state.value !== undefined)) return undefined;
  return { value };
}
