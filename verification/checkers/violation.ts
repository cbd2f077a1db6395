// Pure. The report of a checker that found a broken promise.

import { type ClientOperation, describeOperation } from "./client-operation.ts";

export interface Violation {
  readonly checker: string;
  readonly message: string;
  /** The operations that prove the violation, one line each, for people. */
  readonly evidence: readonly string[];
}

export function violation(checker: string, message: string, evidence: readonly ClientOperation[]): Violation {
  return { checker, message, evidence: evidence.map(describeOperation) };
}
