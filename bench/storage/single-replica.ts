// A shard with one replica in this process: the production replica and adapter on Node's SQLite, with a manual clock.
// Turns are timed by the processor time of this thread, which other work on the machine hardly changes.

import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import { SqlReplicaStorage } from "../../durable/persistence/sql-storage.ts";
import { DEFAULT_STORAGE_OPTIONS } from "../../durable/shard/admission/admission.ts";
import { Ownership } from "../../durable/shard/host/ownership.ts";
import { ShardReplica } from "../../durable/shard/shard-replica.ts";
import { PROTOCOL_VERSION, type ScanRequest } from "../../durable/wire/protocol.ts";
import { slotOf } from "../../routing/slots.ts";
import { buildTopology } from "../../routing/topology/topology.ts";
import { ALL_SLOTS } from "../../test/support/all-slots.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { SqliteDisk } from "../../test/support/sqlite-disk.ts";
import { VALUE_BYTES } from "../data-set.ts";
import { type Work, workOf } from "../harness/system.ts";

export const BATCH = 50;
/** Time between two batches of a load: 5,000 keys a second. */
const BATCH_MS = 10;
const TOPOLOGY = buildTopology({ cluster: "bench", replicas: 1, regions: ["weur"], shards: 1 });

export function cpuMs(): number {
  // Makes Linux update the thread's time, which otherwise advances in ticks of 4 ms.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

export class SingleReplica {
  readonly clock = new ManualClock();
  /** The CPU milliseconds of each turn. `mergeTurns` has those of the turns that merged or deleted. */
  readonly turns: number[] = [];
  readonly mergeTurns: number[] = [];
  replica: ShardReplica;
  readonly #disk = new SqliteDisk();
  readonly #storageBytesMax: number;
  readonly #isEvictable: true | undefined;
  readonly #header = { v: PROTOCOL_VERSION, to: "", epoch: 0 };
  /** During a scan, this callback replaces the timer between two of the scan's turns. */
  #onPause: ((resume: () => void) => void) | undefined;

  /** `isCache`: its values are written as evictable. */
  constructor({ storageBytesMax = DEFAULT_STORAGE_OPTIONS.storageBytesMax, isCache = false } = {}) {
    this.#isEvictable = isCache || undefined;
    this.#storageBytesMax = storageBytesMax;
    this.replica = this.start();
  }

  get work(): Work {
    return workOf([this.replica.status()]);
  }

  /** Starts a new instance of the replica on the same disk. The previous instance must have no pending timers. */
  start(): ShardReplica {
    const ownership = new Ownership(TOPOLOGY);
    const [placed] = ownership.placed(0);
    if (placed === undefined) throw new Error("a shard has a replica");
    this.#header.to = placed.name;
    const storage = new SqlReplicaStorage(this.#disk.open(), ownership.bootstrapMembership(0));
    const compact = storage.compact.bind(storage);
    storage.compact = () => this.#timed(compact, this.mergeTurns);
    const alone = () => Promise.reject(new Error("the replica has no peers"));
    const budget = { ...DEFAULT_STORAGE_OPTIONS, storageBytesMax: this.#storageBytesMax };
    this.replica = new ShardReplica(
      { ...placed, shard: 0, timing: DEFAULT_TIMING, random: () => 0.5, storage: budget },
      {
        storage,
        ownership,
        transport: { send: alone, sendSnapshotPart: alone, ping: alone },
        timers: { now: () => this.clock.nowMs, after: (ms, run) => this.#after(ms, run) },
        restart: (error) => console.error(error),
      },
    );
    return this.replica;
  }

  /** Writes the keys with these numbers in one batch. */
  async put(numbers: readonly number[], ttlMs?: number): Promise<void> {
    const operations = numbers.map((number) => {
      const value = new Uint8Array(VALUE_BYTES);
      return {
        kind: "put",
        ...keyOf(number),
        value,
        contentType: "text/plain",
        ttlMs,
        isEvictable: this.#isEvictable,
      } as const;
    });
    const request = { ...this.#header, level: "strong", operations, deadlineMs: 2_000 } as const;
    const reply = await this.clock.until(this.#timed(() => this.replica.batch(request)));
    const wrong = reply.status === "ok" ? reply.items.find(({ kind }) => kind !== "outcome") : reply;
    if (wrong !== undefined) throw new Error(`a write has failed: ${JSON.stringify(wrong)}`);
  }

  /** Writes the keys from `from` to before `to`. */
  async load(from: number, to: number, batchMs = BATCH_MS): Promise<void> {
    for (let first = from; first < to; first += BATCH) {
      await this.put(Array.from({ length: BATCH }, (_, at) => first + at));
      await this.clock.pass(batchMs);
    }
  }

  /** A strong read. Returns whether the key has a value. */
  async has(number: number): Promise<boolean> {
    const asked = this.replica.read({ ...this.#header, ...keyOf(number), level: "strong" });
    const reply = asked instanceof Promise ? await this.clock.until(asked) : asked;
    if (reply.status !== "ok") throw new Error(`a read has failed: ${JSON.stringify(reply)}`);
    return reply.entry !== undefined;
  }

  /** Reads one page. Returns the milliseconds of each of its turns. */
  async scan(query: Pick<ScanRequest, "namespace" | "prefix" | "limit" | "what">): Promise<readonly number[]> {
    // Wakes the group, so that the scan waits for nothing but its own pauses.
    await this.has(0);
    const turns: number[] = [];
    let startMs = cpuMs();
    const endTurn = () => turns.push(cpuMs() - startMs);
    this.#onPause = (resume) => {
      endTurn();
      setImmediate(() => {
        startMs = cpuMs();
        resume();
      });
    };
    const reply = await this.replica.scan({ ...this.#header, ...query, slots: ALL_SLOTS, level: "eventual" });
    endTurn();
    this.#onPause = undefined;
    if (reply.status !== "ok") throw new Error(`a scan has failed: ${JSON.stringify(reply)}`);
    return turns;
  }

  /** Purges all keys. */
  async purge(): Promise<void> {
    const scopes = [{ kind: "prefix", namespace: "", prefix: "" }] as const;
    const reply = await this.clock.until(
      this.replica.purge({ ...this.#header, scopes, isSoft: false, deadlineMs: 2_000 }),
    );
    if (reply.status !== "ok") throw new Error(`a purge has failed: ${JSON.stringify(reply)}`);
  }

  /** Waits until the object could hibernate. */
  async rest(): Promise<void> {
    while (this.clock.pending > 0) await this.clock.pass(1_000);
  }

  #after(ms: number, run: () => void): () => void {
    if (ms > 0 || this.#onPause === undefined) return this.clock.after(ms, () => this.#timed(run));
    this.#onPause(run);
    return () => {};
  }

  #timed<T>(run: () => T, turns = this.turns): T {
    const startMs = cpuMs();
    const result = run();
    turns.push(cpuMs() - startMs);
    this.#disk.flushed(this.#disk.endTurn());
    return result;
  }
}

function keyOf(number: number): { readonly slot: number; readonly key: string } {
  const key = `user/${String(number).padStart(10, "0")}`;
  return { slot: slotOf(key), key };
}
