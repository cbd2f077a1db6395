// The parts of a replica that run transactions over several shards. Platform-free.

import type { Replica } from "../../raft/replica.ts";
import { targetsOf } from "../../store/commands/transaction.ts";
import type { Store } from "../../store/store.ts";
import { PROTOCOL_VERSION, type WriteReply } from "../../wire/protocol.ts";
import { type StepRequest, slotOfStep } from "../../wire/transaction-step.ts";
import type { Driver } from "../driver.ts";
import type { GroupWaker } from "../leadership/group-waker.ts";
import type { Leadership } from "../leadership/leadership.ts";
import type { PendingWork } from "../pending-work.ts";
import type { HeldReplies } from "../read-replicas/held-replies.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { ShardReplicaOptions, ShardReplicaPorts } from "../replica-options.ts";
import type { RequestGuard } from "../request-guard.ts";
import type { ShardClock } from "../shard-clock.ts";
import type { Admission } from "../writes/admission.ts";
import type { ExpiryGuard } from "../writes/expiry-guard.ts";
import type { WritePath } from "../writes/write-path.ts";
import { Coordinator } from "./coordinator.ts";
import type { LockQueue } from "./lock-queue.ts";
import { PartReader } from "./part-reader.ts";
import { Participant } from "./participant.ts";
import { Resolver } from "./resolver.ts";
import { ShardCalls } from "./shard-calls.ts";

interface TransactionsDeps {
  readonly options: Pick<ShardReplicaOptions, "shard">;
  readonly ports: Pick<ShardReplicaPorts, "ownership" | "restart" | "shards" | "timers" | "topologySuspected">;
  readonly core: Replica;
  readonly driver: Driver;
  readonly store: Store;
  readonly guard: RequestGuard;
  readonly leadership: Leadership;
  readonly clock: ShardClock;
  readonly admission: Admission;
  readonly held: HeldReplies;
  readonly locks: LockQueue;
  readonly expiry: ExpiryGuard;
  readonly reads: Pick<ReadPath, "serve" | "unlocked">;
  readonly writes: Pick<WritePath, "firstAnswer" | "leadFor" | "logStep" | "write">;
  readonly waker: Pick<GroupWaker, "askForLeader" | "checkLeader" | "suspect">;
}

export class Transactions {
  readonly coordinator: Coordinator;
  readonly #deps: TransactionsDeps;
  readonly #participant: Participant;
  readonly #resolver: Resolver;

  constructor(deps: TransactionsDeps) {
    const calls = new ShardCalls(deps);
    this.#deps = deps;
    this.#resolver = new Resolver(deps, calls);
    const reader = new PartReader(deps);
    this.#participant = new Participant(deps, reader, this.#resolver);
    this.coordinator = new Coordinator(deps, reader, calls);
  }

  get pendingWork(): PendingWork {
    const { locks } = this.#deps;
    return {
      "coordinated transactions": this.coordinator.running,
      "intents and records that are being resolved": this.#resolver.running + locks.ending.size,
      "latched keys": locks.latched,
      "requests that wait for a lock": locks.waiting,
      "bytes of requests that wait for a lock": locks.bytes,
    };
  }

  /** Takes a step from another shard. A vote or a decision leaves only when all read replicas with a lease have it. */
  async take(request: StepRequest): Promise<WriteReply> {
    const { step, suspect, to } = request;
    const slot = slotOfStep(step);
    this.#deps.waker.checkLeader(slot);
    if (suspect === undefined) this.#deps.waker.askForLeader();
    else await this.#deps.waker.suspect({ v: PROTOCOL_VERSION, to, ...suspect });
    // A read holds its own reply back.
    if (step.kind === "read") return this.#participant.take(request);
    const shown = () => (step.kind === "prepare" ? targetsOf(step.transaction).map((one) => one.slot) : [slot]);
    return this.#deps.held.hold(this.#participant.take(request), shown);
  }

  turnEnded(nowMs: number): void {
    const { core, locks } = this.#deps;
    locks.turnEnded(nowMs, core.status.role === "leader");
    this.#resolver.turnEnded(nowMs);
  }
}
