// A group of replication cores on memory disks. The test controls the clock and the network. Messages are delivered at
// once and in order, unless the link is cut or the test holds them back.

import { DEFAULT_TIMING } from "../../../common/time/replica-timing.ts";
import { DEFAULT_LIMITS, type ReplicationConfig } from "../../../durable/raft/config.ts";
import { type LogEntry, withChecksum } from "../../../durable/raft/log/entry.ts";
import type { SnapshotMeta } from "../../../durable/raft/log/log-reader.ts";
import { type MemberHealth, memberHealth } from "../../../durable/raft/membership-plan.ts";
import type { AppendMessage } from "../../../durable/raft/message.ts";
import { RaftNode } from "../../../durable/raft/raft-node.ts";
import type { ReadState, Ready } from "../../../durable/raft/ready.ts";
import type { MemberStatus } from "../../../durable/raft/status.ts";
import { Replication } from "../../../durable/shard/driver/replication.ts";
import { encodeSnapshotChunk } from "../../../durable/store/codec/snapshot-codec.ts";
import { EMPTY_STORE_STATE } from "../../../durable/store/store.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import type { SimStorage } from "../../simulation/sim-storage.ts";
import { MemoryDisk } from "../../support/memory-disk.ts";

export const T = DEFAULT_TIMING;
const START_MS = 1_000_000;
/** More ticks than this at one instant mean that a deadline does not advance. */
const TICKS_AT_ONCE_MAX = 1_000;

type Limits = Readonly<
  Record<keyof typeof DEFAULT_LIMITS | "nearLeaseMs" | "roundTripMsMax" | "campaignMs" | "quiesceAfterMs", number>
>;

export type MessageOf<K extends PeerMessage["kind"]> = Extract<PeerMessage, { readonly kind: K }>;

export class Node {
  readonly id: string;
  readonly disk: MemoryDisk;
  readonly group: CoreGroup;
  storage: SimStorage;
  core: RaftNode;
  replication: Replication;
  /** The core's random number. The election timeout is min + draw × spread. */
  draw = 0.5;
  /** This node's clock minus the group's clock. */
  clockOffsetMs = 0;
  /**
   * What the core told the driver to do, in order: `send vote b`, `persist state`, `persist log`, `check fence`, `apply
   * 3`.
   */
  journal: string[] = [];
  readonly applied: LogEntry[] = [];
  readonly reads: ReadState[] = [];
  readonly snapshotsNeeded: string[] = [];
  /** Whether a member has replied that this node is not in the group. */
  isDisowned = false;
  /** Whether the storage refuses writes. The first refusal makes the core read-only, as in the driver. */
  refusesWrites = false;

  constructor(group: CoreGroup, id: string, voters: readonly string[], learners: readonly string[]) {
    this.group = group;
    this.id = id;
    this.disk = new MemoryDisk({ voters, learners });
    this.storage = this.disk.open();
    this.core = this.#start();
    this.replication = this.#replicate();
  }

  get nowMs(): number {
    return this.group.nowMs + this.clockOffsetMs;
  }

  /** The core's status, with its lease and its timer. */
  get view() {
    return { ...this.core.status, leaseHeld: this.leaseHeld };
  }

  get leaseHeld(): boolean {
    return this.core.leaderStatus(this.nowMs)?.leaseHeld ?? false;
  }

  /** Where the log begins. */
  get snapshot(): SnapshotMeta {
    const meta = this.core.metaAt(this.core.status.firstIndex - 1);
    if (meta === undefined) throw new Error(`the log of ${this.id} has no start`);
    return meta;
  }

  /** What this leader knows of a member. */
  member(id: string): MemberStatus | undefined {
    return this.core.leaderStatus(this.nowMs)?.members.find((member) => member.id === id);
  }

  healthOf(id: string, sinceMs: number): MemberHealth {
    return memberHealth(this.member(id), this.core.status.lastIndex, sinceMs);
  }

  /** Acts on the core and carries out the resulting ready(), as the driver does. */
  act<R>(action: (core: RaftNode, nowMs: number) => R): R {
    const result = action(this.core, this.nowMs);
    this.#pump();
    while (this.replication.shipper.flush(this.nowMs) && this.#pump());
    return result;
  }

  tick(): void {
    this.act((core, nowMs) => core.tick(nowMs));
  }

  /** A heartbeat interval passes, a client uses this leader, and so it sends each member a heartbeat. */
  heartbeat(): void {
    this.group.nowMs += T.heartbeatMs;
    this.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
  }

  /** Tells this follower that its leader is gone. */
  suspectLeader(): void {
    this.act((core, nowMs) => core.suspect(core.status.term, nowMs));
  }

  propose(text: string): { readonly index: number; readonly term: number } | undefined {
    return this.act((core, nowMs) => core.propose("batch", bytes(text), nowMs));
  }

  step(message: PeerMessage): void {
    this.isDisowned ||= message.kind === "pre_vote_reply" && message.isNonMember;
    this.act((_, nowMs) => this.replication.step(message, nowMs));
  }

  /** Replaces log and state by an empty snapshot with the position of `meta`. */
  install(meta: SnapshotMeta, sender: { readonly id: string; readonly term: number }): void {
    this.act((core, nowMs) => {
      this.storage.beginImport();
      this.storage.importChunk(
        encodeSnapshotChunk({ state: EMPTY_STORE_STATE, entries: [], idempotency: [], shardMetadata: [], index: [] }),
      );
      this.storage.finishImport(meta);
      core.installSnapshot(meta, sender, nowMs);
    });
  }

  /** Restarts the node from its disk. */
  restart(): void {
    this.storage = this.disk.open();
    this.applied.length = 0;
    this.reads.length = 0;
    this.core = this.#start();
    this.replication = this.#replicate();
  }

  /** `1:a 2:b`: term and content of each entry in the log. */
  get log(): string {
    const log = this.core.status;
    const entries: LogEntry[] = [];
    for (let from = log.firstIndex; from <= log.lastIndex; from = log.firstIndex + entries.length) {
      entries.push(...(this.core.entries(from, log.lastIndex, Number.POSITIVE_INFINITY) ?? []));
    }
    return entries.map((entry) => `${entry.term}:${textOf(entry)}`).join(" ");
  }

  get appliedTexts(): readonly string[] {
    return this.applied.map(textOf);
  }

  /** Returns whether the core had anything to do. */
  #pump(): boolean {
    let rounds = 0;
    for (let ready = this.core.ready(); ready !== undefined; ready = this.core.ready(), rounds++) this.#carryOut(ready);
    return rounds > 0;
  }

  #replicate(): Replication {
    return new Replication(
      this.core,
      (message) => this.#send(message),
      (id) => this.snapshotsNeeded.push(id),
      this.nowMs,
    );
  }

  #start(): RaftNode {
    const config: ReplicationConfig = {
      ...DEFAULT_TIMING,
      // Messages take no time here, so every group would count as near. With equal leases the tests need only one
      // number.
      nearLeaseMs: DEFAULT_TIMING.leaseMs,
      roundTripMsMax: 0,
      ...DEFAULT_LIMITS,
      // Most tests are about groups that are awake.
      quiescentRequestsMax: 0,
      ...this.group.limits,
      id: this.id,
      random: () => this.draw,
    };
    return new RaftNode(config, this.storage, this.storage.checkpointIndex, this.nowMs);
  }

  #carryOut(ready: Ready): void {
    for (const request of ready.requests) this.#send(request);
    if (this.refusesWrites && (ready.hardState !== undefined || ready.entries.length > 0)) {
      this.core.setReadOnly(true);
      return;
    }
    if (ready.hardState !== undefined) {
      this.storage.saveHardState(ready.hardState);
      this.journal.push("persist state");
    }
    if (ready.entries.length > 0) {
      this.storage.appendLog(ready.entries, this.core.status.commitIndex);
      this.journal.push("persist log");
    }
    if (ready.mustCheckFence) {
      this.storage.assertNotFenced();
      this.journal.push("check fence");
    }
    for (const message of ready.messages) this.#send(message);
    for (const entry of ready.committed) {
      this.applied.push(entry);
      this.journal.push(`apply ${entry.index}`);
    }
    this.core.advance(ready);
    this.reads.push(...ready.readStates);
    for (const { id } of ready.readStates) this.replication.shipper.readConfirmed(id);
    this.snapshotsNeeded.push(...ready.snapshotsNeeded);
  }

  #send(message: PeerMessage): void {
    this.journal.push(`send ${message.kind} ${message.to}`);
    this.group.outbox.push(message);
  }
}

export class CoreGroup {
  nowMs = START_MS;
  readonly limits: Partial<Limits>;
  readonly nodes = new Map<string, Node>();
  /** Messages that were sent and not yet delivered. */
  outbox: PeerMessage[] = [];
  readonly #cut = new Set<string>();
  readonly #silent = new Set<string>();

  constructor(
    voters: readonly string[] = ["a", "b", "c"],
    learners: readonly string[] = [],
    limits: Partial<Limits> = {},
    newcomers: readonly string[] = [],
  ) {
    this.limits = limits;
    for (const id of [...voters, ...learners]) this.nodes.set(id, new Node(this, id, voters, learners));
    // Adds nodes that know no members yet.
    for (const id of newcomers) this.nodes.set(id, new Node(this, id, [], []));
  }

  node(id: string): Node {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  /** Drops all messages to and from these nodes until `heal`. A lost call for a pre-vote or vote fails at once. */
  cut(...ids: readonly string[]): void {
    for (const id of ids) this.#cut.add(id);
  }

  /** Like `cut`, but calls hang: no failure is reported. */
  silence(...ids: readonly string[]): void {
    for (const id of ids) this.#silent.add(id);
  }

  heal(): void {
    this.#cut.clear();
    this.#silent.clear();
  }

  /** Delivers all messages, including those sent in response. Messages that `isHeld` selects stay in the outbox. */
  deliver(isHeld: (message: PeerMessage) => boolean = () => false): void {
    const held: PeerMessage[] = [];
    for (let message = this.outbox.shift(); message !== undefined; message = this.outbox.shift()) {
      if (isHeld(message)) held.push(message);
      else this.#deliverOne(message);
    }
    this.outbox = held;
  }

  #deliverOne(message: PeerMessage): void {
    const { from, to } = message;
    if (this.#silent.has(from) || this.#silent.has(to)) return;
    if (!this.#cut.has(from) && !this.#cut.has(to)) {
      this.nodes.get(to)?.step(message);
      return;
    }
    const call = electionCallOf(message);
    if (call !== undefined)
      this.nodes.get(call.caller)?.act((core, nowMs) => core.reportUnreachable(call.callee, nowMs));
  }

  /** Removes the undelivered messages of one kind from the network and returns them. */
  take<K extends PeerMessage["kind"]>(kind: K, to?: string): MessageOf<K>[] {
    const isTaken = (message: PeerMessage): message is MessageOf<K> =>
      message.kind === kind && (to === undefined || message.to === to);
    const taken = this.outbox.filter(isTaken);
    this.outbox = this.outbox.filter((message) => !isTaken(message));
    return taken;
  }

  /** Advances the clock. Ticks every core when it is due, and delivers the messages that it sends. */
  pass(ms: number): void {
    if (!Number.isFinite(ms)) throw new Error(`expected a finite time, not ${ms}`);
    const untilMs = this.nowMs + ms;
    for (let ticks = 0; ; ticks++) {
      const due = [...this.nodes.values()].map((node) => ({
        node,
        atMs: node.core.status.nextDeadlineMs - node.clockOffsetMs,
      }));
      const next = due.sort((left, right) => left.atMs - right.atMs)[0];
      if (next === undefined || next.atMs > untilMs) break;
      if (next.atMs > this.nowMs) ticks = 0;
      if (ticks > TICKS_AT_ONCE_MAX) throw new Error(`the deadline of ${next.node.id} does not advance`);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.node.tick();
      this.deliver();
    }
    this.nowMs = untilMs;
  }

  /** Makes `id` the leader. Advances the clock only as far as earlier lease grants require. */
  elect(id: string): Node {
    const node = this.node(id);
    node.act((core, nowMs) => {
      if (core.status.quiescent) core.wake(nowMs);
      core.suspect(core.status.term, nowMs);
    });
    const { leaseGrantedUntilMs, nextDeadlineMs, role } = node.core.status;
    // A vote is refused until then, even if its pre-vote was granted earlier.
    const freeMs = Math.max(nextDeadlineMs, leaseGrantedUntilMs);
    // The last leader of a quiescent group has campaigned already.
    if (role !== "candidate") this.nowMs = Math.max(this.nowMs, freeMs - node.clockOffsetMs);
    node.tick();
    this.deliver();
    if (node.core.status.role !== "leader") throw new Error(`${id} did not win: it is ${node.core.status.role}`);
    return node;
  }
}

/** The call that carries a request for a pre-vote or vote, or its reply. Undefined for other messages. */
export function electionCallOf({ kind, from, to }: PeerMessage): { caller: string; callee: string } | undefined {
  if (kind === "pre_vote" || kind === "vote") return { caller: from, callee: to };
  return kind === "pre_vote_reply" || kind === "vote_reply" ? { caller: to, callee: from } : undefined;
}

/** An append from the leader `from` in the middle of a term. */
export function append(fields: Partial<AppendMessage> & Pick<AppendMessage, "from" | "to" | "term">): AppendMessage {
  return {
    v: 1,
    kind: "append",
    prevIndex: 0,
    prevTerm: 0,
    entries: [],
    commit: 0,
    sequence: 1,
    sentAtMs: START_MS,
    leaseMs: T.leaseMs,
    leaseHeld: false,
    echoMs: Number.NEGATIVE_INFINITY,
    quiesce: false,
    ...fields,
  };
}

export function entry(index: number, term: number, text: string): LogEntry {
  return withChecksum({ index, term, kind: "batch", data: bytes(text) });
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function textOf(entry: LogEntry): string {
  return entry.kind === "batch" ? new TextDecoder().decode(entry.data) : entry.kind;
}

/** Returns the only message. Throws if there is none or more than one. */
export function only<M>(messages: readonly M[]): M {
  const [message] = messages;
  if (message === undefined || messages.length !== 1) throw new Error(`expected one message, got ${messages.length}`);
  return message;
}
