// Pure. The message between the leaders of shards that take part in a transaction. Its reply is a WriteReply.

import type { AbortMutation, FinishMutation, PrepareMutation } from "../store/transactions/steps.ts";
import type { ShardHeader, SuspectRequest } from "./protocol.ts";

export interface StepRequest extends ShardHeader {
  readonly step: PrepareMutation | FinishMutation | AbortMutation;
  /** Milliseconds after which the replica stops waiting. */
  readonly deadlineMs: number;
  /** Whether a `prepare` waits for locked keys. Absent: its outcome is `conflict` at once. */
  readonly mayWait?: boolean | undefined;
  /** Maximum number of bytes of the values in a vote. A larger vote is withheld: the outcome is `too_large`, with its size. */
  readonly voteBytesMax?: number | undefined;
  /** A replica that has not answered this step. If it is the leader, the receiver checks it. */
  readonly suspect?: Pick<SuspectRequest, "leader" | "evidence"> | undefined;
}

/** The slot whose owner takes the step. */
export function slotOfStep(step: StepRequest["step"]): number {
  if (step.kind === "finish") return step.slot;
  return step.kind === "prepare" ? step.transaction.slot : step.attempt.slot;
}
