// Takes the steps that the leaders of other shards send, and writes them into this shard's log. Platform-free.

import { targetsOf } from "../../store/commands/transaction.ts";
import { mutationBytes, mutationProblem } from "../../store/mutations.ts";
import type { PrepareMutation } from "../../store/transactions/steps.ts";
import type { Refusal, WriteReply } from "../../wire/protocol.ts";
import { type StepRequest, slotOfStep } from "../../wire/transaction-step.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../requests/write-path.ts";
import { latchPart } from "./claims.ts";
import type { Resolver } from "./resolver.ts";

interface Preparing {
  readonly reply: Promise<WriteReply>;
  /** Whether the attempt has ended while its `prepare` waited. */
  isCancelled: boolean;
}

export class Participant {
  readonly #context: ReplicaContext;
  readonly #writes: WritePath;
  readonly #resolver: Resolver;
  /** By id of the attempt. */
  readonly #preparing = new Map<string, Preparing>();

  constructor(context: ReplicaContext, writes: WritePath, resolver: Resolver) {
    this.#context = context;
    this.#writes = writes;
    this.#resolver = resolver;
  }

  async take(request: StepRequest): Promise<WriteReply> {
    const { step, urgency } = request;
    const refusal = this.#context.shardRefusal(request) ?? this.#stepRefusal(step);
    if (refusal !== undefined) return refusal;
    const deadlineMs = this.#context.ports.timers.now() + request.deadlineMs;
    // The other steps free keys, so a full queue must not refuse them.
    const elsewhere = await (step.kind === "prepare"
      ? this.#writes.leadFor(mutationBytes(step), deadlineMs, urgency)
      : this.#context.awaitLeadership(deadlineMs));
    if (elsewhere !== undefined) return elsewhere;
    if (step.kind === "abort") return this.#writes.logStep(step, deadlineMs);
    if (step.kind === "prepare") return this.#prepareOnce(step, request.mayWait === true, deadlineMs);
    const preparing = this.#preparing.get(step.id);
    if (preparing !== undefined) preparing.isCancelled = true;
    return this.#resolver.finish(step, deadlineMs);
  }

  #stepRefusal(step: StepRequest["step"]): Refusal | undefined {
    const problem = mutationProblem(step);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    if (step.kind !== "prepare") return this.#context.ownerRefusal(slotOfStep(step));
    return targetsOf(step.transaction)
      .map(({ slot, key }) => this.#context.slotRefusal(slot, key))
      .find((refusal) => refusal !== undefined);
  }

  /** Race: a second copy of the step must not wait for the locks of the first. */
  async #prepareOnce(step: PrepareMutation, mayWait: boolean, deadlineMs: number): Promise<WriteReply> {
    const { id } = step.attempt;
    if (this.#context.store.marks.transactions.intents.has(id)) return this.#conflict();
    const first = this.#preparing.get(id);
    if (first !== undefined) return first.reply;
    const reply = this.#prepare(step, mayWait, deadlineMs);
    this.#preparing.set(id, { reply, isCancelled: false });
    return reply.finally(() => this.#preparing.delete(id));
  }

  async #prepare(step: PrepareMutation, mayWait: boolean, deadlineMs: number): Promise<WriteReply> {
    const admitted = this.#context.admission.admit(step.transaction);
    if (admitted.status !== "admitted") return admitted;
    const latch = await latchPart(this.#context, step.transaction, step.hasElse, mayWait ? deadlineMs : 0);
    if (latch === undefined) return this.#conflict();
    try {
      if (this.#preparing.get(step.attempt.id)?.isCancelled === true) return this.#conflict();
      return await this.#writes.logStep({ ...step, transaction: admitted.mutation }, deadlineMs);
    } finally {
      latch.release();
    }
  }

  #conflict(): WriteReply {
    const { clockMs } = this.#context.store;
    return { status: "ok", outcome: { kind: "conflict" }, from: this.#context.provenance(0), clockMs };
  }
}
