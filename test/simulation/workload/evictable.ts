// Kept and evictable values in one namespace, under keys that change their kind. Where the namespace has a quota, or the shard a
// small budget, not all of them fit, and the collector evicts all the time.

import { STORAGE_BYTES_MAX_DEFAULT } from "../../../common/keys/budget.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import type { TransactionOperation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../settings/namespace-settings.ts";
import type { SeededRandom } from "../../support/random.ts";
import { EVICTING_NAMESPACE } from "../checkers/kept-values.ts";
import type { SwarmConfig } from "../swarm.ts";
import { bytesOf } from "../values.ts";
import type { Actor, WorkloadObject } from "./actor.ts";
import { BRIEF_NAMESPACE, BRIEF_TTL_MS } from "./lifetimes.ts";

/** It has no setting `evict`. */
const MIXED_NAMESPACE = "mixed";
const CACHE_SHARE = 0.25;
/** Divided among the first shards: three or four of the values, or half as many in each of two shards. */
const QUOTA_BYTES = 1_600;
const VALUE_BYTES = 300;
/** For the budgets of a few rows. */
export const SMALL_VALUE_BYTES = 20;
/** They have two slots, so that the slots of other keys still move often. */
const KEYS = Array.from({ length: 8 }, (_, at) => `{${"ab"[at % 2]}}${at}`);
const CONTENT_TYPE = "text/plain";

/** What a replica is told that starts now. Until the storm is over, some worlds have too little for all that clients write. */
export function storageFor(config: SwarmConfig, isStormy: boolean): StorageOptions {
  const { cluster, hasQuota, outcomeBytesMax, reshards } = config;
  const tightBytes = isStormy ? config.storageBytesMax : undefined;
  // With a quota that stays, a shard could never be drained.
  const isLimited = config.storageBytesMax === undefined && (isStormy || !reshards);
  const quota = isLimited ? { quotaBytesPerShard: Math.ceil(QUOTA_BYTES / cluster.shards) } : {};
  const namespaces = new Map<string, NamespaceSettings>([
    [MIXED_NAMESPACE, quota],
    [EVICTING_NAMESPACE, { ...quota, evict: true }],
    [BRIEF_NAMESPACE, { ttlMs: BRIEF_TTL_MS }],
  ]);
  if (hasQuota === true && tightBytes !== undefined) namespaces.set("", { quotaBytesPerShard: tightBytes });
  return { storageBytesMax: tightBytes ?? STORAGE_BYTES_MAX_DEFAULT, namespaces, outcomeBytesMax };
}

export class Evictable implements WorkloadObject {
  /** The namespace. */
  readonly name: string;
  readonly keys: readonly string[];
  readonly #valueBytes: number;
  /** So that each number can be told from all others in the log. */
  #numbers = 0;

  constructor(random: SeededRandom, valueBytes = VALUE_BYTES) {
    this.name = random.fork("eviction").chance(CACHE_SHARE) ? EVICTING_NAMESPACE : MIXED_NAMESPACE;
    this.keys = KEYS.map((key) => storedKey(this.name, key));
    this.#valueBytes = valueBytes;
  }

  async act(actor: Actor): Promise<void> {
    const { random } = actor;
    const key = random.pick(this.keys);
    if (random.chance(0.4)) {
      await actor.get(this.name, key, "strong");
      return;
    }
    const write = this.#write(actor, key);
    const { slot } = write;
    const transaction = { kind: "transaction", slot, key, compare: [], onSuccess: [write], onFailure: [] } as const;
    await actor.write(this.name, random.chance(0.15) ? transaction : write);
  }

  async readAll(actor: Actor): Promise<void> {
    for (const key of this.keys) await actor.get(this.name, key, "strong");
  }

  #write(actor: Actor, key: string): Exclude<TransactionOperation, { kind: "get" }> {
    const { random } = actor;
    const at = { slot: slotOf(key), key };
    const draw = random.next();
    if (draw < 0.1) return { kind: "delete", ...at };
    if (draw < 0.17) return { kind: "touch", ...at };
    if (draw < 0.24) return { kind: "append", ...at, value: bytesOf(actor.unique()), contentType: CONTENT_TYPE };
    if (draw < 0.34) return { kind: "increment", ...at, by: `${++this.#numbers}` };
    const text = random.chance(0.25) ? `${++this.#numbers}` : actor.unique().padEnd(this.#valueBytes, ".");
    const put = { kind: "put", ...at, value: bytesOf(text), contentType: CONTENT_TYPE } as const;
    return random.chance(0.7) ? { ...put, isEvictable: true } : put;
  }
}
