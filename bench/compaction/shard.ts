// A large shard with its standby in workerd, and the two phases of its periodic compaction.

import type { CompactionStatus } from "../../durable/wire/compaction-protocol.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { pause } from "../../tools/local/until.ts";
import { type JudgingRequest, sendAll } from "../harness/loading.ts";
import type { Stage } from "../harness/stage.ts";
import { type Halo, REPLICAS } from "../harness/system.ts";
import { unexpected } from "../mixes/dialect.ts";

export type Copy = ReplicaStatus & { readonly compaction: CompactionStatus; readonly storedBytes: number };
/** Called with the statuses of all copies, whenever they are polled. */
type Watch = (copies: readonly Copy[]) => void;

const VALUE_BYTES = 1_000;
const BATCH_KEYS = 500;
const BATCHES_AT_ONCE = 2;
/** One of this many batches is overwritten before each compaction. */
const OVERWRITTEN_EVERY = 20;
const POLL_MS = 100;
const WAIT_MS_MAX = 600_000;
/** Shortens the wait for the standby. In production, the rewrite begins 26 hours after the collection. */
const VARIABLES = { HALO_STANDBY_SECONDS: "2" };

export class LargeShard {
  readonly halo: Halo;
  readonly #batches: readonly number[];
  #writes = 0;

  private constructor(halo: Halo, megabytes: number) {
    this.halo = halo;
    this.#batches = Array.from({ length: Math.ceil((megabytes * 1e6) / VALUE_BYTES / BATCH_KEYS) }, (_, at) => at);
  }

  /** Starts a shard whose values have this size together. */
  static async start(stage: Stage, megabytes: number): Promise<LargeShard> {
    const halo = await stage.ownHalo("compaction", { main: "bench/compaction/worker.ts", vars: VARIABLES });
    const shard = new LargeShard(halo, megabytes);
    await shard.#write(shard.#batches);
    return shard;
  }

  /** Overwrites a part of the values, and waits until the copies have stored and merged that. */
  async overwrite(): Promise<readonly Copy[]> {
    await this.#write(this.#batches.filter((batch) => batch % OVERWRITTEN_EVERY === 0));
    const written = Math.max(...(await this.#ask("copies")).map(({ lastIndex }) => lastIndex));
    // Waits for the standby, which is the last copy. A voter may stay behind in a quiescent group.
    const hasAll = (copies: readonly Copy[]) => (copies.at(-1)?.appliedIndex ?? 0) >= written;
    return await this.#until("the copies are idle", (copies) => hasAll(copies) && copies.every(isIdle));
  }

  /** Runs a collection, and waits until each copy has a checkpoint with the new compaction point. */
  async collect(watch?: Watch): Promise<readonly Copy[]> {
    const before = pointOf(await this.#ask("copies"));
    await this.#ask("collect");
    const isDone = (copies: readonly Copy[]) =>
      pointOf(copies) > before && copies.every((copy) => copy.checkpointIndex >= pointOf(copies) && isIdle(copy));
    return await this.#until("the collection has ended", isDone, watch);
  }

  /** Rewrites the copies. The next health check runs as soon as a copy is done. */
  async rewrite(watch?: Watch): Promise<readonly Copy[]> {
    for (let check = 0; check < 4 * REPLICAS; check++) {
      let isChecked = false;
      const checked = this.#ask("rewrite").finally(() => {
        isChecked = true;
      });
      const isOver = (copies: readonly Copy[]) => isChecked && !copies.some(({ compaction }) => compaction.isWorking);
      const [copies] = await Promise.all([this.#until("a rewrite has ended", isOver, watch), checked]);
      if (copies.every(({ compaction }) => compaction.compactedIndex >= pointOf(copies))) return copies;
    }
    throw new Error("the health checks have not rewritten all copies");
  }

  /** Only polls the statuses, as the phases do. */
  async rest(ms: number): Promise<void> {
    const endMs = performance.now() + ms;
    await this.#until("the time has passed", () => performance.now() >= endMs);
  }

  async #until(what: string, isMet: (copies: readonly Copy[]) => boolean, watch?: Watch): Promise<readonly Copy[]> {
    for (const endMs = performance.now() + WAIT_MS_MAX; performance.now() < endMs; await pause(POLL_MS)) {
      const copies = await this.#ask("copies");
      if (copies.length <= REPLICAS) continue;
      watch?.(copies);
      if (isMet(copies)) return copies;
    }
    throw new Error(`timed out waiting until ${what}`);
  }

  /** Returns the statuses of the copies that answer. The other two routes first run a health check. */
  async #ask(route: "copies" | "collect" | "rewrite"): Promise<readonly Copy[]> {
    const response = await fetch(`${this.halo.url}/bench/${route}`, { method: "POST" });
    if (!response.ok) throw new Error(`${route}: ${response.status} ${await response.text()}`);
    return ((await response.json()) as (Copy | null)[]).filter((copy) => copy !== null);
  }

  #write(batches: readonly number[]): Promise<void> {
    const requestOf = (batch: number): JudgingRequest => {
      const operations = Array.from({ length: BATCH_KEYS }, (_, at) => {
        const value = { text: `${this.#writes++}`.padEnd(VALUE_BYTES, ".") };
        return { op: "set", key: `large-shard/${batch}/${at}`, value };
      });
      return {
        method: "POST",
        path: "/v1/batch",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ operations }),
        judge: (reply) => (reply.status === 200 && !reply.text().includes('"problem"') ? undefined : unexpected(reply)),
      };
    };
    return sendAll(this.halo, batches, requestOf, BATCHES_AT_ONCE);
  }
}

const isIdle = ({ isCheckpointing, compaction }: Copy) => !isCheckpointing && compaction.isWorking !== true;
const pointOf = (copies: readonly Copy[]) => Math.max(...copies.map(({ compaction }) => compaction.point?.index ?? 0));
