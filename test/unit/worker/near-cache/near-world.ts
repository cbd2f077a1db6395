// NearCache on the scripted world of the shard client. A map stands in for the data centre's cache.

import type { BalancePolicy } from "../../../../routing/balancing/balance-policy.ts";
import {
  createNearClient,
  type NearCacheEntry,
  type SharedNearCache,
} from "../../../../worker/near-cache/near-client.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import type { ReadResult, ShardClient } from "../../../../worker/shards/operations.ts";
import { createWorld } from "../fake-world.ts";

export class FakeShared implements SharedNearCache {
  readonly copies = new Map<string, NearCacheEntry>();
  last: NearCacheEntry | undefined;
  isBroken = false;
  isSilent = false;

  async get(key: string): Promise<NearCacheEntry | undefined> {
    this.#check();
    return this.isSilent ? new Promise(() => {}) : this.copies.get(key);
  }

  async put(key: string, copy: NearCacheEntry): Promise<void> {
    this.#check();
    this.last = { ...copy, isShared: true };
    this.copies.set(key, this.last);
  }

  async delete(key: string): Promise<void> {
    this.#check();
    this.copies.delete(key);
  }

  #check(): void {
    if (this.isBroken) throw new Error("no cache here");
  }
}

export class NearWorld {
  readonly #world = createWorld();
  readonly clock = this.#world.clock;
  readonly port = this.#world.port;
  readonly shared = new FakeShared();
  /** The balance policies of reads that reached the shard. */
  readonly policies: BalancePolicy[] = [];
  readonly #eventualMs: number;
  readonly near: ShardClient;

  constructor(eventualMs: number) {
    this.#eventualMs = eventualMs;
    this.near = this.isolate();
  }

  /** One more isolate with the same cluster, clock and cache. */
  isolate(): ShardClient {
    const client = createShardClient(this.#world);
    const noted: ShardClient = {
      ...client,
      read: (read) => {
        if (read.balance !== undefined) this.policies.push(read.balance);
        return client.read(read);
      },
    };
    const { topology, timers, now } = this.#world;
    return createNearClient(noted, {
      topology,
      timers,
      now,
      shared: this.shared,
      background: (work) => void work,
      eventualMs: this.#eventualMs,
    });
  }
}

/** The value as text. Fails if the read was refused. */
export function textOf(result: ReadResult): string | undefined {
  if (result.status !== "ok") throw new Error(`refused: ${JSON.stringify(result)}`);
  return result.entry?.value === undefined ? undefined : new TextDecoder().decode(result.entry.value);
}
