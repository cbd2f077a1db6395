// Runs transactions whose keys are in several shards. The leader of the first key's shard coordinates, so a distant edge
// pays one round trip, as for any write. README.md in this folder explains the protocol. Platform-free.

import { invariant } from "../../../common/invariant.ts";
import { COMMIT_PARTICIPANTS_MAX, COMMIT_RECORDS_MAX, TRANSACTION_MS_MAX } from "../../../common/keys/limits.ts";
import { pause } from "../../../common/time/in-time.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { TransactionMutation } from "../../store/command.ts";
import { isReadOnly, keysOf, targetsOf } from "../../store/commands/transaction.ts";
import { mutationBytes, mutationProblem } from "../../store/mutations.ts";
import { Shares } from "../../store/state/shares.ts";
import type { Refusal, WriteReply, WriteRequest } from "../../wire/protocol.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import { LEADER_WAIT_MS } from "../host/ports.ts";
import { BATCH_BYTES_MAX } from "../host/queue-limits.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { WritePath } from "../writes/write-path.ts";
import { CommitAttempt, type Plan } from "./attempt.ts";
import { Contention } from "./contention.ts";
import type { PartReader } from "./part-reader.ts";
import { partsOf } from "./parts.ts";
import { ReadAttempt, replyOf } from "./read-attempt.ts";
import { RESEND_MS, type ShardCalls } from "./shard-calls.ts";
import { VoteSizes } from "./vote-sizes.ts";

/** Maximum number of transactions that one replica coordinates at a time, and of their bytes. */
const COORDINATED_MAX = 1_024;
const COORDINATED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Bytes of values that the votes of an attempt may return without a reservation. An attempt that needs more reserves
 * them out of `VOTES_BYTES_MAX`.
 */
const SMALL_VOTES_BYTES = 16 * 1024;
const VOTES_BYTES_MAX = 4 * 1024 * 1024;

/** Number of write conflicts after which a read-only transaction may lock its keys. */
const CONFLICTS_BEFORE_LOCKING = 2;

const OVERLOADED: Refusal = { status: "overloaded", retryAfterMs: LEADER_WAIT_MS };

/** How an attempt has ended. `reply` is for the client, and is undefined if another attempt may succeed. */
interface Tried {
  readonly reply: WriteReply | undefined;
  readonly voteBytes?: number;
  readonly hasConflict?: boolean;
}

export interface CoordinatorDeps
  extends Options<"shard">,
    Ports<"restart" | "timers">,
    Services<"core" | "driver" | "store" | "guard" | "leadership" | "admission" | "locks"> {
  readonly commits: Pick<CommitPipeline, "commitMs" | "leadFor">;
  readonly writes: Pick<WritePath, "firstAnswer" | "logStep" | "write">;
}

export class Coordinator {
  readonly #deps: CoordinatorDeps;
  readonly #reader: PartReader;
  readonly #calls: ShardCalls;
  readonly #shares = new Shares(COORDINATED_MAX, COORDINATED_BYTES_MAX);
  readonly #voteShares = new Shares(COORDINATED_MAX, VOTES_BYTES_MAX);
  /** Keys of the read-only transactions that take locks at the moment. */
  readonly #lockedForReading = new Set<string>();
  readonly #contention = new Contention();
  #attempts = 0;
  /** Number of keys in the running transactions. Each key may become a participant in a commit record. */
  #runningKeys = 0;
  running = 0;

  constructor(deps: CoordinatorDeps, reader: PartReader, calls: ShardCalls) {
    this.#reader = reader;
    this.#deps = deps;
    this.#calls = calls;
  }

  /** Memory that is reserved for large votes. */
  get heldBytes(): number {
    return this.#voteShares.chars;
  }

  /** Carries out any transaction. If this shard has all keys, it is an ordinary write or read. */
  async run(request: WriteRequest, whole: TransactionMutation): Promise<WriteReply> {
    const problem = mutationProblem(whole) ?? slotProblem(whole);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const isLocal = targetsOf(whole).every(
      ({ slot }) => slot === whole.slot || this.#deps.guard.ownerRefusal(slot) === undefined,
    );
    if (isLocal && !needsNoEntry(whole)) return this.#deps.writes.write(request);
    if (isLocal) return this.#deps.guard.headerRefusal(request, whole.key) ?? this.#readLocally(whole);
    const reply = this.#deps.guard.headerRefusal(request, whole.key) ?? (await this.#admit(request, whole));
    return reply.status === "ok" ? reply : (this.#deps.writes.firstAnswer(request) ?? this.#asOwn(reply));
  }

  /** Replaces a participant's `isLost` refusal, which would make the edge give up this shard although it is intact. */
  #asOwn(reply: WriteReply): WriteReply {
    if (reply.status !== "unavailable" || !reply.isLost) return reply;
    const refusal = this.#deps.leadership.notApplied(reply.reason);
    return refusal.status === "unavailable" ? { ...refusal, isParticipantLost: true } : refusal;
  }

  async #readLocally(transaction: TransactionMutation): Promise<WriteReply> {
    const reply = await this.#reader.read({ kind: "read", transaction, omitsResults: false });
    if (reply.status !== "ok" || reply.outcome.kind !== "vote") return reply;
    const ballot = { part: { shard: reply.from.shard, transaction }, vote: reply.outcome };
    return replyOf(this.#deps.store, transaction, [ballot], reply);
  }

  async #admit(request: WriteRequest, whole: TransactionMutation): Promise<WriteReply> {
    const deadlineMs = this.#deps.ports.timers.now() + Math.min(request.deadlineMs, TRANSACTION_MS_MAX);
    const bytes = mutationBytes(whole);
    const elsewhere = await this.#deps.commits.leadFor(bytes, deadlineMs, request.urgency);
    if (elsewhere !== undefined) return elsewhere;
    const keys = keysOf(whole).length;
    // A caller's read-only transactions have a separate share, so that they leave capacity for its writes. That also
    // holds for an administrator.
    const owner = isReadOnly(whole) ? `${whole.owner} reads` : whole.owner;
    if (!this.#shares.hasCapacity(owner, bytes) || !this.#hasCapacityForRecord(keys)) return OVERLOADED;
    const { commits, ports } = this.#deps;
    const leave = needsNoEntry(whole) ? undefined : this.#contention.admit(whole, ports.timers.now(), commits.commitMs);
    if (typeof leave === "number") return { status: "overloaded", retryAfterMs: leave };
    this.#shares.take(owner, bytes);
    this.#deps.locks.bytes += bytes;
    this.running++;
    this.#runningKeys += keys;
    try {
      return await this.#commit(request, whole, deadlineMs);
    } finally {
      leave?.();
      this.#shares.giveBack(owner, bytes);
      this.#deps.locks.bytes -= bytes;
      this.running--;
      this.#runningKeys -= keys;
    }
  }

  #hasCapacityForRecord(keys: number): boolean {
    const { records } = this.#deps.store.shardMetadata.transactions;
    let participants = this.#runningKeys + keys;
    for (const record of records.values()) participants += record.participants.length;
    return records.size + this.running < COMMIT_RECORDS_MAX && participants <= COMMIT_PARTICIPANTS_MAX;
  }

  /**
   * The first attempt prepares all parts at once. Later ones queue at the shards in order, so that they do not starve.
   * A read-only transaction takes no locks, unless writers keep changing its keys.
   */
  async #commit(request: WriteRequest, whole: TransactionMutation, deadlineMs: number): Promise<WriteReply> {
    const { core, options, ports } = this.#deps;
    let voteBytesMax = SMALL_VOTES_BYTES;
    let conflicts = 0;
    const voteSizes = new VoteSizes();
    const { urgency } = request;
    const hasLifetimes = request.hints?.hasLifetimes;
    for (let failed = 0; ports.timers.now() < deadlineMs; failed++) {
      // Checks before every attempt. During the last one, a retry of the request may have committed, or the slot or the
      // leadership may have moved.
      const known = this.#deps.writes.firstAnswer(request) ?? this.#deps.guard.ownerRefusal(whole.slot);
      if (known !== undefined) return known;
      if (core.status.role !== "leader") return this.#deps.leadership.notLeader();
      const [first, ...others] = partsOf(whole, (slot) => this.#calls.ownerOf(slot));
      invariant(first?.shard === options.shard, "the shard of the first key coordinates");
      // A slot that is on its way here counts as this shard's, but cannot be used yet.
      if (targetsOf(first.transaction).every(({ slot }) => this.#deps.guard.ownerRefusal(slot) === undefined)) {
        const id = `${options.shard}.${core.status.term}.${++this.#attempts}`;
        const attempt = { id, slot: whole.slot, since: this.#deps.store.revision };
        const plan = { attempt, whole, own: first, others, deadlineMs, urgency, hasLifetimes, voteBytesMax, voteSizes };
        // Only one read-only transaction at a time may lock a key, so that a writer never queues behind many of them.
        const mayLock =
          conflicts >= CONFLICTS_BEFORE_LOCKING && !keysOf(whole).some((key) => this.#lockedForReading.has(key));
        const tried = await this.#withCapacityForVotes(plan, () =>
          needsNoEntry(whole) && !mayLock ? this.#tryReading(plan) : this.#tryLocking(plan, failed === 0),
        );
        if (tried.reply !== undefined) return tried.reply;
        if (tried.hasConflict === true) conflicts++;
        const { voteBytes = 0 } = tried;
        // Reserves twice the size of the values, because they may grow before the next attempt. That keeps the attempts
        // few.
        if (voteBytes > voteBytesMax) voteBytesMax = Math.min(2 * voteBytes, BATCH_BYTES_MAX);
      }
      if (failed > 0) await pause(Math.min(RESEND_MS * failed, deadlineMs - ports.timers.now()), ports.timers);
    }
    return this.#deps.leadership.notApplied("the transaction did not get the keys of all its shards in time");
  }

  async #tryReading(plan: Plan): Promise<Tried> {
    const attempt = new ReadAttempt(this.#deps, this.#reader, this.#calls, plan);
    const reply = await attempt.run();
    return { reply, voteBytes: attempt.voteBytes, hasConflict: attempt.hasConflict };
  }

  async #tryLocking(plan: Plan, isParallel: boolean): Promise<Tried> {
    const { whole, hasLifetimes } = plan;
    const admitted = this.#deps.admission.admit(plan.own.transaction, { whole, hasLifetimes });
    if (admitted.status !== "admitted") return { reply: admitted };
    const own = { ...plan.own, transaction: admitted.mutation };
    const attempt = new CommitAttempt(this.#deps, this.#calls, { ...plan, own });
    const read = needsNoEntry(plan.whole) ? keysOf(plan.whole) : [];
    invariant(!read.some((key) => this.#lockedForReading.has(key)), "one reader at a time locks a key");
    for (const key of read) this.#lockedForReading.add(key);
    const release = this.#deps.admission.namespaceReserve.hold(own.transaction);
    try {
      const reply = await attempt.run(isParallel);
      return { reply, voteBytes: attempt.voteBytes };
    } finally {
      release();
      for (const key of read) this.#lockedForReading.delete(key);
    }
  }

  async #withCapacityForVotes({ whole, voteBytesMax }: Plan, run: () => Promise<Tried>): Promise<Tried> {
    if (voteBytesMax <= SMALL_VOTES_BYTES) return run();
    if (!this.#voteShares.hasCapacity(whole.owner, voteBytesMax)) return { reply: OVERLOADED };
    this.#voteShares.take(whole.owner, voteBytesMax);
    return run().finally(() => this.#voteShares.giveBack(whole.owner, voteBytesMax));
  }
}

/** Whether the transaction changes nothing, and the log need not remember its outcome. */
function needsNoEntry(whole: TransactionMutation): boolean {
  return isReadOnly(whole) && whole.idempotency === undefined;
}

function slotProblem(whole: TransactionMutation): string | undefined {
  const wrong = targetsOf(whole).find(({ slot, key }) => slot !== slotOf(key));
  return wrong && `slot ${wrong.slot} is not the slot of the key`;
}
