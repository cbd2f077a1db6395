// A leader's collector with a real store and a table in memory. The test plays the replicated log: proposals wait
// until the test applies them, so that other things can happen in between.

import { Admission } from "../../../durable/shard/admission/admission.ts";
import { PassSchedule, SLICE_INTERVAL_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import { GarbageCollector } from "../../../durable/shard/maintenance/garbage-collector.ts";
import { Removals } from "../../../durable/shard/maintenance/removals.ts";
import { BackgroundPause } from "../../../durable/shard/mechanisms/background-pause.ts";
import { FillLeases } from "../../../durable/shard/mechanisms/fill-leases.ts";
import { ReplicaTelemetry } from "../../../durable/shard/telemetry/replica-telemetry.ts";
import { decodeBatch } from "../../../durable/store/batch-codec.ts";
import type { Batch, KeyMutation, Mutation, Outcome, PutMutation } from "../../../durable/store/command.ts";
import { EvictionPolicy } from "../../../durable/store/eviction/policy.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { SLOT_COUNT, slotOf } from "../../../routing/slots.ts";
import { CheckpointTable } from "../store/checkpoint-table.ts";

export const START_MS = 1_700_000_000_000;
const TURNS_MAX = 10_000;

export class CollectedShard {
  readonly table = new CheckpointTable();
  readonly store = new Store(this.table, EMPTY_STORE_STATE);
  readonly passes = new PassSchedule(this.store);
  readonly eviction = new EvictionPolicy(1);
  readonly background = new BackgroundPause();
  readonly admission: Admission;
  readonly fills: FillLeases;
  readonly collector: GarbageCollector;
  readonly #telemetry = new ReplicaTelemetry(START_MS);
  readonly counters = this.#telemetry.counters;
  /** Batches that the collector has proposed and that are not applied yet. */
  readonly log: Batch[] = [];
  /** All mutations that it has proposed. */
  readonly proposed: Mutation[] = [];
  /** The limits for which it has reported eviction. */
  readonly evictionReports: string[] = [];
  readonly core = {
    status: {
      term: 1,
      role: "leader" as "leader" | "follower",
      quiescent: false,
      canPropose: true,
      appliedIndex: 0,
      lastIndex: 0,
      lastActivityMs: Number.POSITIVE_INFINITY,
    },
    activities: 0,
    wake() {},
    propose: (_kind: "batch", data: Uint8Array, _nowMs: number, { isClients }: { readonly isClients: boolean }) => {
      const batch = decodeBatch(data);
      this.log.push(batch);
      this.proposed.push(...batch.mutations);
      if (isClients) this.core.activities += 1;
      this.core.status.lastIndex += 1;
      return { index: this.core.status.lastIndex, term: 1 };
    },
  };
  readonly topology: { moves?: readonly object[]; shards: readonly object[] } = { shards: [{}] };
  nowMs = START_MS;
  volumeShare = 0;

  constructor(storage?: StorageOptions) {
    const parts = {
      core: this.core,
      store: this.store,
      telemetry: this.#telemetry,
      onShortage() {},
      damage: { readable: (mutation: Mutation) => mutation },
      eviction: this.eviction,
      passes: this.passes,
      purgeBarriers: { raised: () => [] },
      background: this.background,
      options: { shard: 0, storage },
      ports: {
        storage: this.table,
        volumeShare: () => this.volumeShare,
        timers: { now: () => this.nowMs },
        ownership: { slotsOf: () => SLOT_COUNT, view: { topology: this.topology } },
        evictionStarted: (namespace: string) => this.evictionReports.push(namespace),
      },
    };
    const context = parts as unknown as ConstructorParameters<typeof Admission>[0] &
      ConstructorParameters<typeof FillLeases>[0] &
      ConstructorParameters<typeof Removals>[0] &
      ConstructorParameters<typeof GarbageCollector>[0];
    this.admission = new Admission(context);
    this.fills = new FillLeases(context);
    const deps = { ...context, admission: this.admission, fills: this.fills };
    this.collector = new GarbageCollector(deps, new Removals(deps, () => undefined));
  }

  /** Applies clients' mutations at once. */
  apply(...mutations: Mutation[]): Outcome[] {
    this.core.status.lastIndex += 1;
    this.core.status.appliedIndex = this.core.status.lastIndex;
    return this.store.apply({ stampMs: this.nowMs, mutations });
  }

  /** Handles a client's write as the leader does: refuses it or applies it. */
  write(mutation: KeyMutation): Outcome | ReturnType<Admission["admit"]> {
    const admitted = this.admission.admit(mutation);
    if (admitted.status !== "admitted") return admitted;
    const release = this.admission.reserve(admitted.mutation);
    const [outcome] = this.apply(admitted.mutation);
    release();
    return outcome as Outcome;
  }

  checkpoint(): void {
    const delta = this.store.checkpointDelta();
    this.table.write(delta);
    this.store.markCheckpointed(delta);
    this.#telemetry.count("checkpoints");
  }

  /** Ends one turn, SLICE_INTERVAL_MS after the last one. */
  turn(): void {
    this.nowMs += SLICE_INTERVAL_MS;
    this.collector.turnEnded(this.nowMs);
    this.collector.nextTurnMs(this.nowMs);
  }

  /** Applies what was proposed. */
  commit(): void {
    for (const batch of this.log.splice(0)) {
      this.store.apply(batch);
      this.collector.applied(this.core.status.term, this.store.usage.bytes);
    }
    this.core.status.appliedIndex = this.core.status.lastIndex;
  }

  /** Runs turns and applies their proposals, until several turns propose nothing. Returns the number of turns. */
  settle(): number {
    let still = 0;
    let reads = this.table.headReads;
    for (let turns = 1; turns < TURNS_MAX; turns++) {
      const before = this.proposed.length;
      this.turn();
      this.commit();
      still = this.proposed.length === before && this.table.headReads === reads ? still + 1 : 0;
      reads = this.table.headReads;
      if (still > 3) return turns;
    }
    throw new Error("the collector never rests");
  }

  has(key: string): boolean {
    return this.store.find(slotOf(key), key) !== undefined;
  }
}

export function put(key: string, options: Partial<PutMutation> = {}): PutMutation {
  return { kind: "put", slot: slotOf(key), key, value: new Uint8Array(100), contentType: "", ...options };
}

export function cached(key: string, options: Partial<PutMutation> = {}): PutMutation {
  return put(key, { isEvictable: true, ...options });
}

export function range(count: number): readonly number[] {
  return Array.from({ length: count }, (_, number) => number);
}
