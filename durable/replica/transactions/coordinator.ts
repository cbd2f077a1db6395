// Runs transactions whose keys are in several shards. The leader of the first key's shard coordinates, so a distant edge
// pays one round trip, as for any write. docs/understand/transactions.md explains the protocol. Platform-free.

import { slotOf } from "../../../routing/slots.ts";
import type { TransactionMutation } from "../../store/command.ts";
import { placeOf, targetsOf } from "../../store/commands/transaction.ts";
import { COMMIT_RECORDS_MAX, TRANSACTION_MS_MAX, TRANSACTION_SHARDS_MAX } from "../../store/limits.ts";
import { mutationBytes, mutationProblem } from "../../store/mutations.ts";
import { Shares } from "../../store/shares.ts";
import type { Refusal, WriteReply, WriteRequest } from "../../wire/protocol.ts";
import { pause } from "../in-time.ts";
import { LEADER_WAIT_MS } from "../ports.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../requests/write-path.ts";
import { BATCH_BYTES_MAX } from "../requests/write-queue.ts";
import { CommitAttempt, type Plan } from "./attempt.ts";
import { type Part, partsOf } from "./parts.ts";
import { RESEND_MS, type ShardCalls } from "./shard-calls.ts";

/** Maximum number of transactions that one replica coordinates at a time, and of their bytes. */
export const COORDINATED_MAX = 1_024;
const COORDINATED_BYTES_MAX = 4 * 1024 * 1024;
/** Number of bytes of values that the votes of any attempt may have. More must be reserved, out of `VOTES_BYTES_MAX`. */
const SMALL_VOTES_BYTES = 16 * 1024;
const VOTES_BYTES_MAX = 4 * 1024 * 1024;

const OVERLOADED: Refusal = { status: "overloaded", retryAfterMs: LEADER_WAIT_MS };

export class Coordinator {
  readonly #context: ReplicaContext;
  readonly #writes: WritePath;
  readonly #calls: ShardCalls;
  readonly #shares = new Shares(COORDINATED_MAX, COORDINATED_BYTES_MAX);
  readonly #voteShares = new Shares(COORDINATED_MAX, VOTES_BYTES_MAX);
  #attempts = 0;
  running = 0;

  constructor(context: ReplicaContext, writes: WritePath, calls: ShardCalls) {
    this.#context = context;
    this.#writes = writes;
    this.#calls = calls;
  }

  /** Carries out any transaction. If this shard has all keys, it is an ordinary write. */
  async run(request: WriteRequest, whole: TransactionMutation): Promise<WriteReply> {
    const problem = mutationProblem(whole) ?? slotProblem(whole);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const isLocal = targetsOf(whole).every(
      ({ slot }) => slot === whole.slot || this.#context.ownerRefusal(slot) === undefined,
    );
    if (isLocal) return this.#writes.write(request);
    const reply = this.#context.headerRefusal(request, whole.key) ?? (await this.#admit(request, whole));
    return reply.status === "ok" ? reply : (this.#writes.firstAnswer(request) ?? reply);
  }

  async #admit(request: WriteRequest, whole: TransactionMutation): Promise<WriteReply> {
    const deadlineMs = this.#context.ports.timers.now() + Math.min(request.deadlineMs, TRANSACTION_MS_MAX);
    const bytes = mutationBytes(whole);
    const elsewhere = await this.#writes.leadFor(bytes, deadlineMs, request.urgency);
    if (elsewhere !== undefined) return elsewhere;
    const { records } = this.#context.store.marks.transactions;
    if (!this.#shares.hasRoom(whole.owner, bytes) || records.size + this.running >= COMMIT_RECORDS_MAX) {
      return OVERLOADED;
    }
    this.#shares.take(whole.owner, bytes);
    this.#context.locks.bytes += bytes;
    this.running++;
    try {
      return await this.#commit(request, whole, deadlineMs);
    } finally {
      this.#shares.giveBack(whole.owner, bytes);
      this.#context.locks.bytes -= bytes;
      this.running--;
    }
  }

  /** The first attempt prepares all parts at once. Later ones queue at one shard after the other, so they cannot starve. */
  async #commit(request: WriteRequest, whole: TransactionMutation, deadlineMs: number): Promise<WriteReply> {
    const { admission, core, options, ports } = this.#context;
    let voteBytesMax = SMALL_VOTES_BYTES;
    for (let failed = 0; ports.timers.now() < deadlineMs; failed++) {
      // Race: during the last attempt, a repetition may have committed, or the slot or the leadership may have moved.
      const known = this.#writes.firstAnswer(request) ?? this.#context.ownerRefusal(whole.slot);
      if (known !== undefined) return known;
      if (core.role !== "leader") return this.#context.notLeader();
      const [first, ...others] = partsOf(whole, (slot) => this.#calls.ownerOf(slot));
      if (first === undefined) throw new Error("halo: a transaction has a key");
      const admitted = shardsRefusal(whole, others) ?? admission.admit(first.transaction, whole);
      if (admitted.status === "full" || admitted.status === "overloaded") this.#context.askForRoom();
      if (admitted.status !== "admitted") return admitted;
      // A slot that is on its way here counts as this shard's, but cannot be used yet.
      if (targetsOf(first.transaction).every(({ slot }) => this.#context.ownerRefusal(slot) === undefined)) {
        const id = `${options.shard}.${core.term}.${++this.#attempts}`;
        const attempt = { id, slot: whole.slot, since: this.#context.store.revision };
        const own = { ...first, transaction: admitted.mutation };
        const plan = { attempt, whole, own, others, deadlineMs, urgency: request.urgency, voteBytesMax };
        const commit = new CommitAttempt(this.#context, this.#writes, this.#calls, plan);
        const reply = await this.#withRoomForVotes(plan, () => commit.run(failed === 0));
        if (reply !== undefined) return reply;
        // Race: the values may grow before the next attempt. Doubling keeps the attempts few.
        if (commit.voteBytes > voteBytesMax) voteBytesMax = Math.min(2 * commit.voteBytes, BATCH_BYTES_MAX);
      }
      if (failed > 0) await pause(Math.min(RESEND_MS * failed, deadlineMs - ports.timers.now()), ports.timers);
    }
    return this.#context.notApplied("the transaction did not get the keys of all its shards in time");
  }

  async #withRoomForVotes<T>({ whole, voteBytesMax }: Plan, run: () => Promise<T>): Promise<T | Refusal> {
    if (voteBytesMax <= SMALL_VOTES_BYTES) return run();
    if (!this.#voteShares.hasRoom(whole.owner, voteBytesMax)) return OVERLOADED;
    this.#voteShares.take(whole.owner, voteBytesMax);
    return run().finally(() => this.#voteShares.giveBack(whole.owner, voteBytesMax));
  }
}

function slotProblem(whole: TransactionMutation): string | undefined {
  const wrong = targetsOf(whole).find(({ slot, key }) => slot !== slotOf(key));
  return wrong && `slot ${wrong.slot} is not the slot of the key`;
}

function shardsRefusal(whole: TransactionMutation, others: readonly Part[]): Refusal | undefined {
  const surplus = others[TRANSACTION_SHARDS_MAX - 1];
  if (surplus === undefined) return undefined;
  const place = placeOf(whole, ({ key }) => key === surplus.transaction.key);
  const reason = `${place}: expected keys of at most ${TRANSACTION_SHARDS_MAX} shards; give related keys one hash tag`;
  return { status: "invalid", code: "too_many_shards", reason };
}
