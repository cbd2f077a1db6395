// One attempt of a coordinator to run a read-only transaction without locks. It reads all parts twice, and succeeds if
// no key has changed: the "double collect" of Afek et al., "Atomic Snapshots of Shared Memory", 1993. Platform-free.
//
// Each read of a part is linearizable, and waits for intents. Every first read ends before any second read begins. So
// at a moment in between, all keys had the returned values, and the transaction takes effect at that moment. One part
// need not be read twice if its read lies between the two rounds. So a transaction over two shards costs one call.

import { invariant } from "../../../common/invariant.ts";
import type { TransactionMutation } from "../../store/command.ts";
import { commitBranch } from "../../store/commands/transaction.ts";
import type { Store } from "../../store/store.ts";
import type { Refusal, WriteReply } from "../../wire/protocol.ts";
import { BATCH_BYTES_MAX } from "../host/queue-limits.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { type Plan, TOO_LARGE } from "./attempt.ts";
import type { PartReader } from "./part-reader.ts";
import { type Ballot, type Part, votesOf } from "./parts.ts";
import { type ShardCalls, STEP_MS_MAX } from "./shard-calls.ts";

type Answered = Extract<WriteReply, { status: "ok" }>;

type ReadAttemptDeps = Ports<"timers"> & Services<"store">;

export class ReadAttempt {
  readonly #deps: ReadAttemptDeps;
  readonly #reader: PartReader;
  readonly #calls: ShardCalls;
  readonly #plan: Plan;
  /** The `versions` that each part had at its first read. */
  readonly #versions = new Map<Part, string | undefined>();
  readonly #ballots: Ballot[] = [];
  /** Why a participant will not read its part. */
  #refusal: Refusal | undefined;
  /** Total bytes of the values in the other shards' replies, including values that were withheld as too large. */
  voteBytes = 0;
  /** Whether a key has changed between its two reads. */
  hasConflict = false;

  constructor(deps: ReadAttemptDeps, reader: PartReader, calls: ShardCalls, plan: Plan) {
    this.#deps = deps;
    this.#reader = reader;
    this.#calls = calls;
    this.#plan = plan;
  }

  /** Returns the reply for the client, or undefined if another attempt may succeed. */
  async run(): Promise<WriteReply | undefined> {
    const { own, others, whole } = this.#plan;
    const first = others.length > 1 ? [own, ...others] : [own];
    const versions = await Promise.all(first.map((part) => this.#read(part, true)));
    const last = versions.every(Boolean) && (await this.#readOthers()) && (await this.#read(own, false));
    invariant(!last || this.#ballots.length === others.length + 1, "a snapshot has one result from each shard");
    if (last) return replyOf(this.#deps.store, whole, this.#ballots, last);
    return this.#refusal ?? (this.voteBytes > BATCH_BYTES_MAX ? TOO_LARGE : undefined);
  }

  async #readOthers(): Promise<boolean> {
    const { others, voteBytesMax, voteSizes } = this.#plan;
    const bytesOf = voteSizes.divide(voteBytesMax, others);
    return (await Promise.all(others.map((part) => this.#read(part, false, bytesOf(part))))).every(Boolean);
  }

  /** Reads one part. Returns undefined if the read fails or a key has changed, which fails the attempt. */
  async #read(part: Part, omitsResults: boolean, voteBytesMax?: number): Promise<Answered | undefined> {
    const { own, deadlineMs, urgency } = this.#plan;
    const step = { kind: "read", transaction: part.transaction, omitsResults } as const;
    const untilMs = Math.min(deadlineMs, this.#deps.ports.timers.now() + STEP_MS_MAX);
    const answer = await (part === own
      ? this.#reader.read(step)
      : this.#calls.ask(part.shard, { step, voteBytesMax, urgency }, untilMs));
    // Removes `shedFrom`, which would make the edge avoid this shard, although it may not be overloaded.
    if (answer?.status === "overloaded") this.#refusal = { ...answer, shedFrom: undefined };
    if (answer?.status === "invalid" || (answer?.status === "unavailable" && answer.isLost)) this.#refusal = answer;
    if (answer?.status !== "ok") return undefined;
    const { outcome, versions } = answer;
    if (part !== own && !omitsResults) this.voteBytes += this.#plan.voteSizes.note(part, outcome);
    if (outcome.kind !== "vote") return undefined;
    if (omitsResults) this.#versions.set(part, versions);
    else this.#ballots.push({ part, vote: outcome });
    const hasChanged = this.#versions.has(part) && this.#versions.get(part) !== versions;
    this.hasConflict ||= hasChanged;
    return hasChanged ? undefined : answer;
  }
}

/** The reply to a read-only transaction, from the votes of all its parts. `own`: the last reply for this shard's part. */
export function replyOf(
  store: Store,
  whole: TransactionMutation,
  ballots: readonly Ballot[],
  { from, clockMs }: Answered,
): WriteReply {
  const { holds, onSuccess, onFailure } = votesOf(whole, ballots);
  // Given empty branches, `commitBranch` writes nothing. It only puts the results in order and checks their size.
  const outcome = commitBranch(store, { ...whole, onSuccess: [], onFailure: [] }, holds, holds ? onSuccess : onFailure);
  return { status: "ok", outcome, from, clockMs };
}
