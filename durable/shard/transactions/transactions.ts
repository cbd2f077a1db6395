// The parts of a replica that run transactions over several shards. Platform-free.

import { targetsOf } from "../../store/commands/transaction.ts";
import { PROTOCOL_VERSION, type WriteReply } from "../../wire/protocol.ts";
import { type StepRequest, slotOfStep } from "../../wire/transaction-step.ts";
import type { GroupWaker } from "../leadership/group-waker.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WaitingWork } from "../waiting-work.ts";
import type { WritePath } from "../writes/write-path.ts";
import { Coordinator } from "./coordinator.ts";
import { PartReader } from "./part-reader.ts";
import { Participant } from "./participant.ts";
import { Resolver } from "./resolver.ts";
import { ShardCalls } from "./shard-calls.ts";

export class Transactions {
  readonly coordinator: Coordinator;
  readonly #context: ReplicaContext;
  readonly #waker: GroupWaker;
  readonly #participant: Participant;
  readonly #resolver: Resolver;

  constructor(context: ReplicaContext, reads: ReadPath, writes: WritePath, waker: GroupWaker) {
    const calls = new ShardCalls(context);
    this.#context = context;
    this.#waker = waker;
    this.#resolver = new Resolver(context, writes, calls);
    const reader = new PartReader(context, reads);
    this.#participant = new Participant(context, reads, writes, reader, this.#resolver);
    this.coordinator = new Coordinator(context, writes, reader, calls);
  }

  get waitingWork(): WaitingWork {
    const { locks } = this.#context;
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
    this.#waker.checkLeader(slot);
    if (suspect === undefined) this.#waker.askForLeader();
    else await this.#waker.suspect({ v: PROTOCOL_VERSION, to, ...suspect });
    // A read holds its own reply back.
    if (step.kind === "read") return this.#participant.take(request);
    const shown = () => (step.kind === "prepare" ? targetsOf(step.transaction).map((one) => one.slot) : [slot]);
    return this.#context.held.hold(this.#participant.take(request), shown);
  }

  turnEnded(nowMs: number): void {
    const { core, locks } = this.#context;
    locks.turnEnded(nowMs, core.status.role === "leader");
    this.#resolver.turnEnded(nowMs);
  }
}
