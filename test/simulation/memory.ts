// The production memory accounting in a simulation: one isolate for all replicas, and a budget for each edge. The budgets have
// their production sizes. In worlds that are short of memory, a neighbour holds most of each budget during the storm.

import { MemoryBudget, type MemoryReservation } from "../../common/memory-budget.ts";
import { REQUESTS_BYTES_MAX } from "../../common/memory-limits.ts";
import {
  ISOLATE_LIMITS,
  IsolateMemory,
  ReplicaMemory,
  type ReplicaMemoryDeps,
} from "../../durable/shard/host/isolate-memory.ts";
import type { EntryCache } from "../../durable/store/store.ts";
import { budgetedClient } from "../../worker/memory/budgeted-client.ts";
import { CHUNK_BYTES, RequestMemory } from "../../worker/memory/request-memory.ts";
import type { ShardClient } from "../../worker/shards/operations.ts";
import type { Timers } from "../../worker/shards/ports.ts";
import type { SeededRandom } from "../support/random.ts";
import type { Coverage } from "./coverage.ts";
import type { World } from "./world.ts";

const NEIGHBOUR_CHANGE_MS = 400;
const NEIGHBOUR: MemoryReservation = { caller: "neighbour", durationMs: 60_000 };
/** The longest time for which a client takes its reply, and the request holds it. */
const DOWNLOAD_MS_MAX = 300;

/** Until the storm ends, a neighbour takes and releases memory. It leaves as little as `freeBytesMin`. */
function crowd(world: World, budget: MemoryBudget, bytesMax: number, freeBytesMin: number, random: SeededRandom): void {
  world.loop.after(random.exponential(NEIGHBOUR_CHANGE_MS), () => {
    budget.resize(NEIGHBOUR, world.isStormy ? bytesMax - Math.round(random.logarithmic(freeBytesMin, bytesMax)) : 0);
    if (world.isStormy) crowd(world, budget, bytesMax, freeBytesMin, random);
  });
}

/** Counts the decisions of a replica's memory, and changes none. */
class CountedReplicaMemory extends ReplicaMemory {
  readonly #coverage: Coverage;

  constructor(coverage: Coverage, ...parameters: ConstructorParameters<typeof ReplicaMemory>) {
    super(...parameters);
    this.#coverage = coverage;
  }

  override mayQueue(bytes: number): boolean {
    const mayQueue = super.mayQueue(bytes);
    if (!mayQueue) this.#coverage.count("write refused for the isolate's memory");
    return mayQueue;
  }

  override update(): boolean {
    const wasShort = this.isShort;
    const needsCheckpoint = super.update();
    if (this.isShort && !wasShort) this.#coverage.count("replica above its share of the isolate");
    if (needsCheckpoint) this.#coverage.count("checkpoint due for the isolate's memory");
    return needsCheckpoint;
  }
}

export class SimIsolate extends IsolateMemory {
  readonly #coverage: Coverage;

  constructor(world: World) {
    const { memory } = world.config;
    super(() => world.loop.nowMs, { ...ISOLATE_LIMITS, entries: memory?.cachedBytes ?? ISOLATE_LIMITS.entries });
    this.#coverage = world.coverage;
    if (memory === undefined) return;
    crowd(world, this.retained, ISOLATE_LIMITS.retained, 1_000_000, world.random.fork("retained memory"));
    crowd(world, this.waiting, ISOLATE_LIMITS.waiting, 10_000, world.random.fork("waiting memory"));
  }

  override join(name: string, deps: ReplicaMemoryDeps): ReplicaMemory {
    return new CountedReplicaMemory(this.#coverage, this, name, deps);
  }

  override entryCache(): EntryCache {
    const cache = super.entryCache();
    const cached = new Set<string>();
    return {
      ...cache,
      get: (key) => {
        const entry = cache.get(key);
        if (entry === undefined && cached.delete(key)) this.#coverage.count("entry evicted from the isolate's cache");
        return entry;
      },
      set: (key, entry) => {
        cache.set(key, entry);
        if (cache.peek(key) === undefined) cached.delete(key);
        else cached.add(key);
      },
      delete: (key) => {
        cached.delete(key);
        cache.delete(key);
      },
      clear: () => {
        cached.clear();
        cache.clear();
      },
    };
  }
}

/** Counts the reservations of a request that do not fit. */
class CountedRequestMemory extends RequestMemory {
  readonly #coverage: Coverage;

  constructor(coverage: Coverage, ...parameters: ConstructorParameters<typeof RequestMemory>) {
    super(...parameters);
    this.#coverage = coverage;
  }

  override async reserve(...[use, bytes]: Parameters<RequestMemory["reserve"]>): Promise<boolean> {
    if (this.tryReserve(use, bytes)) return true;
    const isReserved = await super.reserve(use, bytes);
    this.#coverage.count(isReserved ? "request waited for the edge's memory" : "request shed for the edge's memory");
    return isReserved;
  }
}

/** The memory budget of one life of an edge's isolate. */
export class EdgeMemory {
  readonly #world: World;
  readonly #timers: Timers;
  readonly #random: SeededRandom;
  readonly #budget: MemoryBudget;

  constructor(world: World, timers: Timers, now: () => number, random: SeededRandom) {
    this.#world = world;
    this.#timers = timers;
    this.#random = random;
    this.#budget = new MemoryBudget(now);
    crowd(world, this.#budget, REQUESTS_BYTES_MAX, 30_000, random.fork("neighbour"));
  }

  /** 0 after the last request. */
  get bytes(): number {
    return this.#budget.bytes;
  }

  /** Makes each call a request of its own, which reserves memory for its reply. */
  budgeted(client: ShardClient): ShardClient {
    const request = async <Result>(call: (client: ShardClient) => Result | Promise<Result>): Promise<Result> => {
      const { checks, coverage } = this.#world;
      const deps = { budget: this.#budget, timers: this.#timers };
      const memory = new CountedRequestMemory(coverage, deps, this.#random.pick(["one", "other"]), {
        waitMs: this.#random.pick([100, 1_000]),
        contendedStallMs: 3_000,
      });
      const result = await call(budgetedClient(client, memory));
      const [bytes, held] = [valueBytesIn(result), memory.held()];
      if (bytes > Math.max(held, CHUNK_BYTES))
        checks.report("sizes", `a reply has ${bytes} bytes of values, and its request has reserved ${held}`);
      if (held > 0) this.#timers.after(this.#random.between(1, DOWNLOAD_MS_MAX), () => memory.settle("reply", 0));
      return result;
    };
    return {
      ...client,
      read: (...parameters) => request((budgeted) => budgeted.read(...parameters)),
      fill: (...parameters) => request((budgeted) => budgeted.fill(...parameters)),
      write: (...parameters) => request((budgeted) => budgeted.write(...parameters)),
      batch: (...parameters) => request((budgeted) => budgeted.batch(...parameters)),
      scan: (...parameters) => request((budgeted) => budgeted.scan(...parameters)),
      part: (...parameters) => request((budgeted) => budgeted.part(...parameters)),
    };
  }
}

/** Measures a reply without the production code, which is under test. */
function valueBytesIn(reply: unknown): number {
  if (reply instanceof Uint8Array) return reply.byteLength;
  if (typeof reply !== "object" || reply === null) return 0;
  return Object.values(reply).reduce((bytes: number, member) => bytes + valueBytesIn(member), 0);
}
