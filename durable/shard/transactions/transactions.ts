// The parts of a replica that run transactions over several shards. Platform-free.

import type { WriteReply } from "../../wire/protocol.ts";
import type { StepRequest } from "../../wire/transaction-step.ts";
import type { PendingWork } from "../host/pending-work.ts";
import { Coordinator, type CoordinatorDeps } from "./coordinator.ts";
import { PartReader, type PartReaderDeps } from "./part-reader.ts";
import { Participant, type ParticipantDeps } from "./participant.ts";
import { Resolver, type ResolverDeps } from "./resolver.ts";
import { ShardCalls, type ShardCallsDeps } from "./shard-calls.ts";

type TransactionsDeps = CoordinatorDeps & ParticipantDeps & PartReaderDeps & ResolverDeps & ShardCallsDeps;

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

  /** Takes a step from another shard. */
  take(request: StepRequest): Promise<WriteReply> {
    return this.#participant.take(request);
  }

  turnEnded(nowMs: number): void {
    const { core, locks } = this.#deps;
    locks.turnEnded(nowMs, core.status.role === "leader");
    this.#resolver.turnEnded(nowMs);
  }
}
