// One attempt of a coordinator to commit a transaction: two-phase commit, in which the coordinator's own part is the
// last agent (Samaras et al., "Two-Phase Commit Optimizations and Tradeoffs in the Commercial Environment", 1993).
// Platform-free.
//
// No deadlock is possible: an attempt waits for keys of a shard only while it has none in a shard with a higher number.

import { invariant } from "../../../common/invariant.ts";
import type { TransactionMutation } from "../../store/command.ts";
import { keysOf } from "../../store/commands/transaction.ts";
import type { DecideMutation, Votes } from "../../store/commands/transaction-steps.ts";
import type { Attempt } from "../../store/model/transaction-records.ts";
import { mutationBytes } from "../../store/mutations.ts";
import type { Refusal, WriteReply } from "../../wire/protocol.ts";
import { BATCH_BYTES_MAX } from "../host/queue-limits.ts";
import type { Ports } from "../host/replica-options.ts";
import { type Latch, latchPart } from "../mechanisms/claims.ts";
import type { Services } from "../mechanisms/services.ts";
import type { WritePath } from "../writes/write-path.ts";
import { type Ballot, type Part, votesOf } from "./parts.ts";
import { type ShardCalls, STEP_MS_MAX } from "./shard-calls.ts";
import type { VoteSizes } from "./vote-sizes.ts";

/**
 * Maximum number of rounds in which an attempt prepares its parts. Each round takes a commit, so with more rounds the
 * first intents would count as abandoned before the decision.
 */
const ROUNDS_MAX = 16;

export interface Plan {
  readonly attempt: Attempt;
  readonly whole: TransactionMutation;
  readonly own: Part;
  readonly others: readonly Part[];
  readonly deadlineMs: number;
  readonly urgency: number | undefined;
  /** As in `WriteHints`. */
  readonly hasLifetimes: true | undefined;
  /** Maximum number of bytes of the values in all votes together. */
  readonly voteBytesMax: number;
  readonly voteSizes: VoteSizes;
}

export const TOO_LARGE: Refusal = {
  status: "invalid",
  code: "value_too_large",
  reason:
    "the transaction writes and returns too many bytes; expected at most 1 MiB in both branches together; nothing was changed",
};

interface CommitAttemptDeps extends Ports<"restart" | "timers">, Services<"admission" | "driver" | "store" | "locks"> {
  readonly writes: Pick<WritePath, "logStep">;
}

export class CommitAttempt {
  readonly #deps: CommitAttemptDeps;
  readonly #calls: ShardCalls;
  readonly #plan: Plan;
  readonly #hasElse: boolean;
  readonly #ballots: Ballot[] = [];
  /** The parts that may have an intent. */
  readonly #prepared = new Set<Part>();
  #latch: Latch | undefined;
  /** Why a participant will not take its part. */
  #refusal: Refusal | undefined;
  /** Total bytes of the values in the votes so far, including values that were withheld as too large. */
  voteBytes = 0;

  constructor(deps: CommitAttemptDeps, calls: ShardCalls, plan: Plan) {
    this.#deps = deps;
    this.#calls = calls;
    this.#plan = plan;
    this.#hasElse = plan.whole.onFailure.length > 0;
  }

  /** Returns the reply for the client, or undefined if nothing was changed and another attempt may succeed. */
  async run(isParallel: boolean): Promise<WriteReply | undefined> {
    try {
      await (isParallel ? this.#prepareAtOnce([this.#plan.own, ...this.#plan.others]) : this.#prepareInOrder());
      const reply = await this.#decide();
      // Does not abort if the outcome of the decision is unknown, because it may still commit. The participants then
      // ask for the commit record themselves.
      if (reply?.status !== "unknown") this.#abortUnlessCommitted();
      return reply;
    } finally {
      this.#unlatch();
    }
  }

  #unlatch(): void {
    this.#latch?.release();
    this.#latch = undefined;
  }

  /** Returns whether further parts are worth preparing. */
  async #prepareAtOnce(parts: readonly Part[]): Promise<boolean> {
    const { own, voteBytesMax, voteSizes } = this.#plan;
    if (parts.includes(own) && !(await this.#latchOwn())) return false;
    const others = parts.filter((part) => part !== own);
    const highest = Math.max(...parts.map(({ shard }) => shard));
    const bytesOf = voteSizes.divide(voteBytesMax - this.voteBytes, others);
    const prepared = others.map((part) => this.#prepare(part, part.shard === highest, bytesOf(part)));
    return (await Promise.all(prepared)).every(Boolean);
  }

  async #prepareInOrder(): Promise<void> {
    const { own, others } = this.#plan;
    const parts = [own, ...others].sort((one, other) => one.shard - other.shard);
    const count = Math.ceil(parts.length / ROUNDS_MAX);
    for (let at = 0; at < parts.length; at += count) {
      if (!(await this.#prepareAtOnce(parts.slice(at, at + count)))) return;
    }
  }

  /** Returns whether further parts are worth preparing. */
  async #latchOwn(): Promise<boolean> {
    const { own, deadlineMs } = this.#plan;
    invariant(this.#latch === undefined, "an attempt latches its keys once");
    this.#latch = await latchPart(this.#deps, own.transaction, this.#hasElse, deadlineMs);
    return this.#latch?.isFutile === false;
  }

  /** Returns whether further parts are worth preparing. */
  async #prepare(part: Part, mayWait: boolean, voteBytesMax: number): Promise<boolean> {
    const { attempt, deadlineMs, urgency, hasLifetimes } = this.#plan;
    const hints = { hasLifetimes };
    const step = { kind: "prepare", attempt, transaction: part.transaction, hasElse: this.#hasElse } as const;
    const untilMs = Math.min(deadlineMs, this.#deps.ports.timers.now() + STEP_MS_MAX);
    const answer = await this.#calls.ask(part.shard, { step, mayWait, voteBytesMax, urgency, hints }, untilMs);
    // Counts the part as prepared even after a refusal or no answer, because an earlier delivery of the step may have
    // made an intent.
    this.#prepared.add(part);
    if (answer?.status === "ok") this.voteBytes += this.#plan.voteSizes.note(part, answer.outcome);
    // Removes `shedFrom`, which would make the edge avoid this shard. Only the participant is overloaded.
    if (answer?.status === "overloaded") this.#refusal = { ...answer, shedFrom: undefined };
    else if (answer?.status !== "ok") this.#refusal ??= answer;
    else if (answer.outcome.kind === "vote") {
      this.#ballots.push({ part, vote: answer.outcome });
      if (answer.outcome.stamp !== undefined) return true;
      this.#prepared.delete(part);
    }
    return false;
  }

  async #decide(): Promise<WriteReply | undefined> {
    const { whole, own, others } = this.#plan;
    if (this.#refusal !== undefined) return this.#refusal;
    const votes = votesOf(whole, this.#ballots);
    // Without `else`, one failed comparison is the whole outcome. It is logged for the idempotency key.
    if (this.#latch?.isFutile === true) return this.#log(own.transaction, undefined);
    if (!votes.holds && !this.#hasElse) {
      const logged = this.#log({ ...own.transaction, compare: [], onSuccess: [] }, { ...votes, participants: [] });
      this.#unlatch();
      return logged;
    }
    if (this.voteBytes > BATCH_BYTES_MAX) return TOO_LARGE;
    if (this.#latch === undefined || this.#ballots.length < others.length) return undefined;
    // Gives up the attempt if a waiting request wants it aborted. A purge that waits here may have passed the other
    // shards before their intents were made.
    if (this.#deps.locks.abortRequested()(keysOf(own.transaction))) return undefined;
    return this.#log(own.transaction, votes);
  }

  async #log(transaction: TransactionMutation, votes: Votes | undefined): Promise<WriteReply | undefined> {
    const { attempt, deadlineMs } = this.#plan;
    const mayCommit = votes !== undefined && (votes.holds || this.#hasElse);
    invariant(
      !mayCommit || this.#ballots.length === this.#plan.others.length,
      "a commit has one vote from each participant",
    );
    invariant(!mayCommit || this.#latch !== undefined, "a coordinator holds its latch until it has decided");
    const step: DecideMutation = { kind: "decide", attempt, transaction, votes };
    if (mutationBytes(step) > BATCH_BYTES_MAX) return TOO_LARGE;
    if (this.#deps.ports.timers.now() >= deadlineMs) return undefined;
    const noSpace = this.#deps.admission.decisionRefusal(step);
    if (noSpace !== undefined) return noSpace;
    const reply = await this.#deps.writes.logStep(step, deadlineMs);
    if (reply.status !== "ok") return reply.status === "unknown" ? reply : undefined;
    return ["conflict", "moving", "moved"].includes(reply.outcome.kind) ? undefined : reply;
  }

  /** Frees the participants' keys early. If a message is lost, the participant asks after a second. */
  #abortUnlessCommitted(): void {
    const { ports, store } = this.#deps;
    const { id } = this.#plan.attempt;
    if (store.shardMetadata.transactions.records.has(id)) return;
    for (const { transaction } of this.#prepared) {
      this.#calls.tell({ kind: "finish", id, slot: transaction.slot }).catch(ports.restart);
    }
  }
}
