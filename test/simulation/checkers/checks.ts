// All checkers of a simulation, and the moments at which each of them looks.

import { DEFAULT_LIMITS } from "../../../durable/raft/config.ts";
import type { LogEntry } from "../../../durable/raft/log/entry.ts";
import type { GetOperation, KeyMutation } from "../../../durable/store/command.ts";
import type { SlotTable } from "../../../durable/store/state/slots.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import type { ReadReply, ReadRequest, ServedBy, WriteReply, WriteRequest } from "../../../durable/wire/protocol.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import type { Operation, ReadOperation, WriteOperation } from "../history.ts";
import type { Instance } from "../instance.ts";
import type { ReplicaHost } from "../replica-host.ts";
import { textOf } from "../values.ts";
import type { World } from "../world.ts";
import { AcknowledgedWritesChecker } from "./acknowledged-writes.ts";
import { checkClientHistory } from "./client-history.ts";
import { DistanceChecker } from "./distance.ts";
import { ElectionSafetyChecker } from "./election-safety.ts";
import { ExpiryChecker } from "./expiry.ts";
import { GroundTruth, type SharedTruth } from "./ground-truth.ts";
import { IdleChecker } from "./idle.ts";
import { KeptValuesChecker } from "./kept-values.ts";
import { KeyOwnershipChecker } from "./key-ownership.ts";
import { LeaderCompletenessChecker } from "./leader-completeness.ts";
import { LeaderLeaseChecker } from "./leader-lease.ts";
import { LogMatchingChecker } from "./log-matching.ts";
import { LogModel } from "./log-model.ts";
import { checkLogPositions } from "./log-positions.ts";
import { PlacementChecker } from "./placement.ts";
import { PurgeChecker } from "./purges.ts";
import { QuorumReadChecker } from "./quorum-reads.ts";
import { RecentChangesChecker } from "./recent-changes.ts";
import type { Report, Violation } from "./report.ts";
import { checkEntrySize, checkMessageSize } from "./sizes.ts";
import { SlotOwnershipChecker } from "./slot-ownership.ts";
import { StateMachineChecker } from "./state-machine.ts";

export class Checks {
  readonly distance: DistanceChecker;
  readonly idle = new IdleChecker(this.reportOf("an idle cluster costs nothing"));
  readonly quorumReads = new QuorumReadChecker(this.reportOf("quorum reads show committed entries"));
  readonly recentChanges = new RecentChangesChecker(this.reportOf("recent changes"));
  readonly violations: Violation[] = [];
  readonly #world: World;
  /** By shard, also of those that are gone. */
  readonly #truths = new Map<number, GroundTruth>();
  /** Where slots move. */
  readonly #shared: SharedTruth | undefined;
  readonly #elections = new ElectionSafetyChecker(this.reportOf("one leader per term"));
  readonly #logs = new LogMatchingChecker(this.reportOf("log matching"));
  readonly #completeness = new LeaderCompletenessChecker(this.reportOf("leader completeness"));
  readonly #states = new StateMachineChecker(this.reportOf("state machine equality"));
  readonly #acknowledged = new AcknowledgedWritesChecker(this.reportOf("no acknowledged write lost"));
  readonly #leases = new LeaderLeaseChecker(this.reportOf("lease exclusivity"));
  readonly #ownership = new KeyOwnershipChecker(this.reportOf("key ownership"));
  readonly #slots = new SlotOwnershipChecker(this.reportOf("one owner of a slot"));
  readonly #placement = new PlacementChecker(this.reportOf("placement"));
  readonly #expiry = new ExpiryChecker(this.reportOf("nothing expired early"));
  readonly #purges = new PurgeChecker(this.reportOf("purge never undone"));
  readonly #kept: KeptValuesChecker;

  constructor(world: World) {
    this.#world = world;
    this.distance = new DistanceChecker(world, this.reportOf("who is far away is not dead"));
    this.#kept = new KeptValuesChecker(this.reportOf("kept values stay"), world.coverage);
    const { movingSlots, topology } = world;
    if (!world.config.reshards) return;
    const firstOwners = new Map(movingSlots.map((slot) => [slot, topology.slots[slot] ?? -1]));
    this.#shared = { versions: new Map(), deletions: new Set(), firstOwners };
  }

  /** The shard has its replicas. */
  placed(shard: number): void {
    if (this.#truths.has(shard)) return;
    const world = this.#world;
    const workloadKeys = world.workload.objects.flatMap(({ keys }) => keys);
    // Where slots move, a log alone does not say what its commands come to, and any of them may have any key.
    const { reshards } = world.config;
    const others = reshards ? workloadKeys : world.ownedBy(shard, workloadKeys);
    const registers = reshards ? world.keys : world.ownedBy(shard, world.keys);
    const meaning = reshards ? () => undefined : this.reportOf("commands mean what they say");
    const model = new LogModel(others, meaning);
    const report = this.reportOf("applied once");
    this.#truths.set(shard, new GroundTruth(shard, registers, report, model, others, this.#shared, this.#kept));
  }

  /** A resize is about to be published. */
  planned(topology: Topology, count: number): void {
    this.#placement.planned(topology, count);
  }

  report(checker: string, message: string): void {
    const atMs = this.#world.loop.nowMs;
    this.violations.push({ checker, message, atMs });
    this.#world.note("CHECKER", checker, message);
    this.#world.loop.stop();
  }

  truthOf(shard: number): GroundTruth {
    const truth = this.#truths.get(shard);
    if (truth === undefined) throw new RangeError(`no shard ${shard}`);
    return truth;
  }

  appended(instance: Instance, entries: readonly LogEntry[]): void {
    const { queue } = this.#world.config;
    if (queue !== undefined) {
      for (const entry of entries) checkEntrySize(entry, queue, this.reportOf("sizes"));
      const large = entries.filter((entry) => entry.kind === "batch" && entry.data.length > queue.batchBytesMax / 2);
      this.#world.coverage.count("log entry with over half of its bytes used", large.length);
    }
    this.#onceCertain(instance, this.#logs.appended(instance, entries));
  }

  messageLeft(by: Instance, message: PeerMessage): void {
    const { appendBytesMax = DEFAULT_LIMITS.appendBytesMax } = this.#world.config.limits;
    checkMessageSize(message, appendBytesMax, this.reportOf("sizes"));
    this.#elections.messageLeft(by, message);
    this.#acknowledged.messageLeft(by, message);
    // Its clock is the shard's from here on, whatever becomes of the sender.
    if (message.kind === "vote" && message.term > by.seenCandidacy) {
      by.seenCandidacy = message.term;
      this.#world.onCandidate(by);
    }
    if (message.kind === "vote_reply" && !message.granted && message.grantRemainingMs > 0) {
      this.#world.coverage.count("vote refused for a lease");
    }
    this.#world.onMessage?.(by, message);
    if (message.kind === "append") this.#appendLeaves(by);
    if (message.kind === "ship_append" && message.watermark !== undefined) this.#shipped(by, message.entries);
  }

  /** Race: a superseded leader learns of a commit, ships the entry, and finds its storage gone as it applies the entry. */
  #shipped({ core, host }: Instance, entries: readonly LogEntry[]): void {
    const truth = this.truthOf(host.options.shard);
    for (const entry of entries) {
      if (entry.index === truth.lastIndex + 1 && entry.index <= core.status.commitIndex)
        truth.append(entry, core.status.term);
    }
  }

  /** Before it meets the network. The first ones of a leadership and of a change leave in the event that makes them. */
  #appendLeaves(by: Instance): void {
    const { core, host } = by;
    this.#expiry.leads(host.options.shard, host);
    if (core.status.role !== "leader") return;
    if (core.status.term !== by.toldTerm) this.#world.onFirstAppend(by);
    by.toldTerm = core.status.term;
    const { length } = core.status.membership.voters;
    if (length < by.seenVoters) this.#world.onVoterRemoved(by);
    by.seenVoters = length;
  }

  /** An event of the instance is over, and everything that it set in motion. */
  settled(instance: Instance): void {
    const { core } = instance;
    const { shard } = instance.host.options;
    const truth = this.truthOf(shard);
    const hasGrown = this.#noteApplied(instance, truth);
    if (hasGrown) this.#checkSlots();
    const { role } = instance;
    const hasChanged = role !== instance.seenRole || core.status.term !== instance.seenTerm;
    if (core.status.term < instance.seenTerm) {
      this.report(
        "one leader per term",
        `${instance.label} went back from term ${instance.seenTerm} to ${core.status.term}`,
      );
    }
    const wasLeader = instance.seenRole === "leader";
    if (wasLeader && core.status.role !== "leader" && core.status.term === instance.seenTerm) {
      this.#world.coverage.count("leadership given up without a newer term");
    }
    const hadEndedRound = ["follower", "pre_candidate"].includes(instance.seenRole);
    if (hadEndedRound && role === "leader" && core.status.term === instance.seenTerm) {
      this.#world.coverage.count("election won by a late vote");
    }
    instance.seenRole = role;
    instance.seenTerm = core.status.term;
    this.#noteSleep(instance);
    instance.seenVoters = core.status.membership.voters.length;
    if (hasChanged)
      this.#world.note(
        instance.label,
        core.status.role,
        core.status.term,
        core.status.commitIndex,
        core.status.lastIndex,
      );
    if (hasChanged && role === "candidate") {
      const { term } = core.status;
      instance.unproven.push({ unit: instance.writtenUnits, prove: () => this.#elections.campaigns(instance, term) });
    }
    if (hasChanged && role === "leader") {
      const isTransfer = core.status.leadership?.isTransfer === true;
      this.#world.coverage.count(isTransfer ? "election won by transfer" : "election won");
      this.#onceCertain(instance, () => this.#elections.leads(instance, core.status.term));
      this.distance.leads(instance, isTransfer);
      this.#completeness.leads(instance, truth);
      // Also one that knows none of its peers, to whom no append ever leaves: it reads by its own clock.
      this.#expiry.leads(shard, instance.host);
      if (core.status.quiescent) this.#world.coverage.count("leader elected in its sleep");
      this.#world.onLeader(instance);
    }
    if (hasGrown || core.status.role === "leader") this.#checkLeaders(truth, hasGrown);
  }

  #checkLeaders(truth: GroundTruth, hasGrown: boolean): void {
    const { nowMs } = this.#world.loop;
    const leaders: Instance[] = [];
    for (const { zombies, current } of this.#world.hostsOf(truth.shard)) {
      for (const zombie of zombies) if (zombie.role === "leader") leaders.push(zombie);
      if (current?.role === "leader") leaders.push(current);
    }
    if (hasGrown) this.#completeness.committed(leaders, truth);
    this.#leases.check(leaders, nowMs, truth);
    for (const leader of leaders) this.quorumReads.leads(leader, nowMs);
  }

  /** An edge has returned a strong read. */
  strongReadShown(from: ServedBy): void {
    const truth = this.truthOf(from.shard);
    if (!this.quorumReads.shown(from, truth, this.#world.hostsOf(from.shard))) return;
    this.#world.coverage.count("quorum read of an entry that no replica has applied");
    this.#checkLeaders(truth, true);
  }

  #noteSleep(instance: Instance): void {
    const { quiescent: asleep, role } = instance.core.status;
    const wasAsleep = instance.seenAsleep;
    if (asleep === wasAsleep) return;
    instance.seenAsleep = asleep;
    // One that was evicted before it could note down that its group sleeps looks for the leader when it is back.
    if (wasAsleep === undefined && !asleep) this.distance.wanted(instance.host.options.shard);
    if (asleep && role === "leader") {
      this.distance.asleep(instance);
      this.#world.onAsleep(instance);
    }
    if (wasAsleep === true) this.#world.coverage.count("replica woken");
  }

  /** How far an instance that starts from this disk has nothing to tell: what its checkpoint holds and is known. */
  appliedBefore(host: ReplicaHost): number {
    const truth = this.truthOf(host.options.shard);
    // The last instance has stored what it had applied, and died before anybody could hear of it.
    for (const { entry } of host.unpublished) {
      const isStored = entry !== undefined && host.disk.holds(entry.index, entry.term);
      const isCheckpointed = isStored && entry.index <= host.disk.checkpointIndex;
      if (isCheckpointed && entry.index === truth.lastIndex + 1) truth.append(entry, entry.term);
    }
    host.unpublished = [];
    return host.disk.checkpointIndex;
  }

  /** Something that the instance wrote has become durable; what waited for it is about to leave. */
  flushed(instance: Instance): void {
    const { unproven } = instance;
    while (unproven[0] !== undefined && unproven[0].unit <= instance.durableUnits) unproven.shift()?.prove();
    this.#states.publish(instance, this.truthOf(instance.host.options.shard));
    if (instance.role === "leader" && instance.seenRole !== "leader") this.settled(instance);
  }

  /**
   * The only voter of a group elects itself and commits within one event. If it crashes before that is durable, nobody has
   * heard of it, and its next instance may do the same again in the same term. The same holds for the winner of an election
   * until its own vote is durable. Otherwise, messages have left before.
   */
  #onceCertain(instance: Instance, prove: () => void): void {
    const { membership, role } = instance.core.status;
    const isAlone = membership.voters.length === 1 && membership.voters[0] === instance.host.member;
    const awaitsVote = role === "leader" && instance.role === "candidate";
    if (isAlone || awaitsVote) instance.unproven.push({ unit: instance.writtenUnits, prove });
    else prove();
  }

  #checkSlots(): void {
    const { movingSlots, topology } = this.#world;
    if (movingSlots.length > 0) this.#slots.check(movingSlots, this.#slotTables, topology.slots);
  }

  get #slotTables(): ReadonlyMap<number, SlotTable> {
    return new Map([...this.#truths.values()].map(({ shard, slots }) => [shard, slots]));
  }

  /** False: certainly in no log, so it never took effect. */
  mayBeLogged(command: GetOperation | KeyMutation): boolean {
    return [...this.#truths.values()].some(({ model }) => model.mayBeLogged(command));
  }

  /** Where in its shard's log a command of the workload took effect, as far as the log tells; not where slots move. */
  placeOf(command: GetOperation | KeyMutation): number | undefined {
    if (this.#world.config.reshards) return undefined;
    for (const { model } of this.#truths.values()) {
      const place = model.placeOf(command);
      if (place !== undefined) return place;
    }
    return undefined;
  }

  #noteApplied(instance: Instance, truth: GroundTruth): boolean {
    if (instance.core.status.appliedIndex === instance.seenApplied) return false;
    this.#states.applied(instance, truth);
    return true;
  }

  /**
   * Another shard is about to hear of what the instance has applied, in the very event, which it may not survive: a superseded one
   * that has just learned that its decision is committed says so, and then finds its storage gone.
   */
  told(by: Instance): void {
    const truth = this.truthOf(by.host.options.shard);
    const hasApplied = this.#noteApplied(by, truth);
    if (hasApplied || (!by.isAlive && this.#noteHalfApplied(by, truth))) this.#checkSlots();
  }

  /** Race: a leader acts on one committed entry, and fails in the next, before its applied index has advanced. */
  #noteHalfApplied({ core, host }: Instance, truth: GroundTruth): boolean {
    const { commitIndex, role, term } = core.status;
    const known = truth.lastIndex;
    while (role === "leader" && truth.lastIndex < commitIndex) {
      const entry = host.disk.row(truth.lastIndex + 1)?.entry;
      if (entry?.term !== term) break;
      truth.append(entry, term);
    }
    return truth.lastIndex > known;
  }

  /** An answer to an edge has passed the gate of the replica. */
  replyLeft(by: Instance, request: ReadRequest | WriteRequest, reply: ReadReply | WriteReply): void {
    if (reply.status === "wrong_owner") {
      this.#world.coverage.count("request for a key of another shard refused");
    }
    if (reply.status === "overloaded") this.#world.coverage.count("request shed by a replica");
    if (reply.status !== "ok") return;
    const { shard, index } = reply.from;
    const { loop, topology } = this.#world;
    const truth = this.truthOf(shard);
    // The answer may leave in the very event in which the entry was applied.
    this.#noteApplied(by, truth);
    if (!this.#world.config.reshards) this.#ownership.answered(request.slot, shard, topology);
    // A read may have waited for this very election.
    if (by.core.status.role === "leader") this.#expiry.leads(shard, by.host);
    this.#expiry.clockShown(shard, reply.clockMs, loop.nowMs, by.label);
    if (!("mutation" in request)) return;
    if (index === 0 && needsNoEntry(request.mutation, reply)) return;
    this.#acknowledged.acknowledged(by, index, this.#world.hostsOf(shard), truth);
    const value = request.mutation.kind === "put" ? textOf(request.mutation.value) : undefined;
    // The reply to a retry names a later index, perhaps of another shard to which the slot has moved.
    const holder = value === undefined ? undefined : this.#holderOf(value);
    const firstIndex = (value === undefined ? undefined : holder?.indexOf(value)) ?? index;
    const { acknowledgedMs } = holder ?? truth;
    if (!acknowledgedMs.has(firstIndex)) acknowledgedMs.set(firstIndex, loop.nowMs);
  }

  /** In whose log the value is. */
  #holderOf(value: string): GroundTruth | undefined {
    for (const truth of this.#truths.values()) if (truth.indexOf(value) !== undefined) return truth;
    return undefined;
  }

  /** A client has got its answer. `floorIndex`: what it had written or seen before. */
  readDone(operation: ReadOperation, floorIndex: number): void {
    if (operation.outcome !== "ok") return;
    if (operation.from !== undefined) this.#expiry.read(operation, this.#committed(operation.from));
    if (this.#world.config.reshards) return;
    const truth = this.truthOf(operation.shard);
    this.#purges.read(operation, floorIndex, truth);
    const { key, from, seen } = operation;
    if (seen === undefined) this.#expiry.missed(operation, truth);
    const isExpired = seen === undefined && from !== undefined && truth.stateAt(key, from.index)?.value !== undefined;
    if (isExpired) this.#world.coverage.count("expired entry hidden from a read");
  }

  /** A client knows that its write is done. */
  writeDone(operation: WriteOperation): void {
    if (operation.from !== undefined) this.#committed(operation.from);
    if (this.#world.config.reshards) {
      this.#movingWriteDone(operation);
      return;
    }
    const { shard, key, result, value, idempotencyId, from, returnedMs } = operation;
    const truth = this.truthOf(shard);
    const { coverage } = this.#world;
    this.#expiry.stored(
      operation,
      this.#world.hostsOf(shard).map(({ clock }) => clock),
    );
    if (result?.kind === "stored") coverage.count("write stored");
    if (result?.kind === "precondition_failed") coverage.count("precondition failed");
    const storedAt = value === undefined ? undefined : truth.indexOf(value);
    if (storedAt !== undefined && from !== undefined && storedAt < from.index) {
      coverage.count("remembered outcome told again");
    }
    if (result?.kind !== "deleted" || !result.existed || from === undefined) return;
    coverage.count("key deleted");
    const index = idempotencyId === undefined ? from.index : truth.indexOfDeletion(idempotencyId);
    if (index === undefined) return;
    const covers = (other: string): boolean => other === key;
    this.#purges.acknowledged({ shard, index, acknowledgedMs: returnedMs, what: `the deletion of ${key}`, covers });
  }

  #movingWriteDone(operation: WriteOperation): void {
    const { value } = operation;
    const holder = value === undefined ? undefined : this.#holderOf(value);
    if (holder === undefined) return;
    const clocks = this.#world.hostsOf(holder.shard).map(({ clock }) => clock);
    this.#expiry.stored(operation, clocks);
  }

  /** An answer that names this place has come: the log goes as far at least. */
  #committed({ shard, index }: ServedBy): GroundTruth {
    const truth = this.truthOf(shard);
    if (index > truth.lastIndex) {
      this.report("log positions", `an answer says ${index} of shard ${shard}, committed are ${truth.lastIndex}`);
    }
    return truth;
  }

  /** The run is over, all replicas are together again. */
  finished(operations: readonly Operation[]): void {
    if (this.#world.config.reshards) {
      const { directory, movingSlots } = this.#world;
      this.#slots.checkEnd(movingSlots, this.#slotTables, directory.slots);
      this.#finishedMoves(operations);
      return;
    }
    for (const truth of this.#truths.values()) {
      const ofShard = operations.filter(({ shard }) => shard === truth.shard);
      const writes = ofShard.filter((operation) => operation.kind !== "read");
      this.#world.coverage.count("dead rows reclaimed", truth.model.reclaimed);
      this.#world.coverage.count("living rows evicted", truth.model.evicted);
      this.#world.coverage.count("purges forgotten", truth.model.forgotten);
      const isEffective = ({ outcome, value }: WriteOperation) =>
        outcome === "unknown" && value !== undefined && truth.indexOf(value) !== undefined;
      this.#world.coverage.count("unknown write that took effect", writes.filter(isEffective).length);
      this.#checkHistory(ofShard, [truth]);
    }
  }

  /** R2 and R5: what clients saw, whichever logs it is in; and nothing is in two of them. */
  #finishedMoves(operations: readonly Operation[]): void {
    const truths = [...this.#truths.values()];
    for (const { key, value } of operations.filter((operation) => operation.kind !== "read")) {
      if (value === undefined) continue;
      // A retry at the new owner is told the outcome of the old one, with its version.
      const states = truths.flatMap((truth) => truth.statesOf(key)).filter((state) => state.value === value);
      const versions = new Set(states.map(({ version }) => version));
      if (versions.size > 1)
        this.report("applied once", `${value} was applied as versions ${[...versions].join(", ")}`);
    }
    this.#checkHistory(operations, truths);
  }

  /** `truths`: the logs that hold the keys of `operations`. */
  #checkHistory(operations: readonly Operation[], truths: readonly GroundTruth[]): void {
    checkLogPositions(operations, truths, {
      positions: this.reportOf("log positions"),
      monotonic: this.reportOf("monotonic reads"),
      staleness: this.reportOf("staleness bound"),
      acknowledged: this.reportOf("no acknowledged write lost"),
    });
    const indexOf = (value: string) => this.#holderOf(value)?.indexOf(value);
    const hasMoves = this.#shared !== undefined;
    checkClientHistory(operations, { indexOf, hasMoves }, (checker) => this.reportOf(checker));
  }

  /** All running instances of a shard against each other, at the end. */
  compareStates(shard: number): void {
    for (const { current } of this.#world.hostsOf(shard)) {
      if (current !== undefined) this.#states.compare(current, this.truthOf(shard));
    }
  }

  /** What nobody should ever see. */
  readonly failed = (error: unknown): void => {
    this.report("invariants", error instanceof Error ? (error.stack ?? error.message) : String(error));
  };

  /** A request has reached a replica of the shard. */
  asked(shard: number, request: ReadRequest | WriteRequest): void {
    if (!("level" in request) || request.level !== "eventual") this.distance.wanted(shard);
  }

  reportOf(checker: string): Report {
    return (message) => this.report(checker, message);
  }
}

/** A fill lease is in no log, nor is a transaction that has run no operation. A leader answers them even with an empty log. */
function needsNoEntry({ kind }: WriteRequest["mutation"], reply: ReadReply | WriteReply): boolean {
  const outcome = "outcome" in reply ? reply.outcome : undefined;
  return kind === "release_fill" || (outcome?.kind === "transaction" && outcome.results.length === 0);
}
