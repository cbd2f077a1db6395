// Pure. Counts the bytes of idempotency records by namespace and caller, and decides which are dropped when the leader
// needs space. The caller with the most bytes loses its oldest records ("longest queue drop": Suter et al., "Design
// Considerations for Supporting TCP with Per-flow Queueing", 1998). So a caller that floods a shard shortens only the
// time in which its own retries are safe. Of one caller's records, those that serve only retries give way first.
// Kept records are in no queue: see kept-records.ts.
//
//   0 ── forgotten ──▶ `forgotten` ── remembered ──▶ `end`        a record's `sequence` is the position of its last byte
//
// Dropping reads no records, and depends only on the log. A dropped record is ignored even if it is still on disk.

import { invariant } from "../../../common/invariant.ts";
import { chargedNamespaceOf } from "../../../common/keys/keyspace.ts";
import { hash32 } from "../../../routing/hash.ts";
import type { IdempotencyRecord, OutcomeQueue } from "../model/entry.ts";
import type { Idempotency } from "../model/mutation.ts";
import { accountedRecordBytes } from "../model/sizes.ts";

// The next six values affect outcomes, so they must be the same on all replicas.

/** Number of groups of callers. The records that serve only retries have a second set of groups after these. */
export const OUTCOME_GROUPS = 16;
/**
 * The part of a caller's space that its other records cannot take from those that serve only retries. Without it, a bulk
 * load with chosen keys would leave no room for these, and a retried increment would count twice.
 */
const RETRIES_SHARE_MIN = 1 / 4;
/**
 * Maximum number of queues with a namespace, because every checkpoint and every chunk of a snapshot contains them all.
 * Further records go into one shared queue for each group, and count only towards the shard's budget.
 */
export const OUTCOME_QUEUES_MAX = 512;
/**
 * A group may put records above LARGE_OUTCOME_BYTES into a namespace's queue only while it has queues in fewer than
 * this many other namespaces. Otherwise they go into its shared queue. `trim` leaves up to one record beyond the limit
 * in each queue, so large records in many queues would add up.
 */
const LARGE_OUTCOME_QUEUES_MAX = 4;
const LARGE_OUTCOME_BYTES = 8 * 1024;
/** Expired records stop counting at the next multiple of this time. So a queue stores only a few expiry times. */
export const OUTCOME_EXPIRY_STEP_MS = 12 * 60 * 60 * 1000;

/**
 * Number of a caller's group. Group 0 is for administrators (`owner` is undefined). Other callers are divided among the
 * other groups by the hash of their id.
 */
export function groupOfOwner(owner: string | undefined, retention?: Idempotency["retention"]): number {
  const callers = owner === undefined ? 0 : 1 + (hash32(owner) % (OUTCOME_GROUPS - 1));
  return retention === "retries" ? OUTCOME_GROUPS + callers : callers;
}

function callersOf(group: number): number {
  return group % OUTCOME_GROUPS;
}

export class OutcomeQueues {
  /** By `nameOf`. Queues are replaced, never modified. */
  readonly #queues = new Map<string, OutcomeQueue>();
  /** The shared queues are counted under the key `undefined`. */
  readonly #bytesByNamespace = new Map<string | undefined, number>();
  readonly #onChange: ((namespace: string) => void) | undefined;
  #bytes = 0;

  /** `onChange` gets each namespace for which `bytesIn` changes. */
  constructor(queues: readonly OutcomeQueue[], onChange?: (namespace: string) => void) {
    this.#onChange = onChange;
    for (const queue of queues) this.#set(queue);
  }

  /** All queues, in creation order. */
  all(): readonly OutcomeQueue[] {
    return [...this.#queues.values()];
  }

  /** Size of all live records, by `accountedRecordBytes`. */
  get bytes(): number {
    return this.#bytes;
  }

  bytesIn(namespace: string): number {
    return this.#bytesByNamespace.get(namespace) ?? 0;
  }

  /** The namespaces for which `bytesIn` is not 0. */
  namespaces(): readonly string[] {
    return [...this.#bytesByNamespace.keys()].filter((namespace) => namespace !== undefined);
  }

  /** Appends a record to its queue, and returns it with its position there. */
  add(record: Omit<IdempotencyRecord, "sequence" | "isShared">): IdempotencyRecord {
    const { key, group, expiresMs } = record;
    const own = chargedNamespaceOf(key);
    const bytes = accountedRecordBytes(record);
    const namespace = this.#hasCapacity(own, group, bytes) ? own : undefined;
    const queue = this.#queues.get(nameOf(namespace, group)) ?? {
      namespace,
      group,
      end: 0,
      forgotten: 0,
      expiries: [],
    };
    const end = queue.end + bytes;
    // Keeps the expiry times ascending, because a record that came with a moved slot may expire before earlier ones.
    const [lastMs = 0] = queue.expiries.at(-1) ?? [];
    const atMs = Math.max(lastMs, Math.ceil(expiresMs / OUTCOME_EXPIRY_STEP_MS) * OUTCOME_EXPIRY_STEP_MS);
    this.#set({ ...queue, end, expiries: [...queue.expiries.filter(([ms]) => ms < atMs), [atMs, end]] });
    return { ...record, sequence: end, isShared: namespace === undefined || undefined };
  }

  /** Whether the record has expired, or was dropped to free space for others. */
  isForgotten({ key, group, isShared, sequence, expiresMs }: IdempotencyRecord, clockMs: number): boolean {
    const queue = this.#queues.get(nameOf(isShared === true ? undefined : chargedNamespaceOf(key), group));
    return expiresMs <= clockMs || sequence <= (queue?.forgotten ?? 0);
  }

  /**
   * Stops counting expired records. A queue is deleted only when all its records have expired, so a new queue of that
   * name can safely start again at position 0.
   */
  expire(clockMs: number): void {
    for (const [name, queue] of this.#queues) {
      const [, position] = queue.expiries.findLast(([ms]) => ms <= clockMs) ?? [];
      if (position === undefined) continue;
      const expiries = queue.expiries.filter(([ms]) => ms > clockMs);
      this.#set({ ...queue, forgotten: Math.max(queue.forgotten, position), expiries });
      if (expiries.length === 0) this.#queues.delete(name);
    }
  }

  /**
   * Drops records until at most `bytesMax` are left, in the namespace or, without one, in the shard. A record stays
   * while one of its bytes is left, so every caller keeps its newest one.
   */
  trim(bytesMax: number, namespace?: string): void {
    const queues = this.all().filter((queue) => namespace === undefined || queue.namespace === namespace);
    const groups = Array.from({ length: OUTCOME_GROUPS }, (_, callers) =>
      queues.filter(({ group }) => callersOf(group) === callers),
    );
    // Divides the bytes among callers first, then among namespaces. Otherwise a caller could hide its records in many
    // namespaces.
    const groupBytesMax = levelOf(groups.map(outcomeBytesOf), bytesMax);
    for (const own of groups) {
      const forRetries = own.filter(({ group }) => group >= OUTCOME_GROUPS);
      const others = own.filter(({ group }) => group < OUTCOME_GROUPS);
      const leftBytes = Math.max(groupBytesMax - outcomeBytesOf(others), Math.floor(groupBytesMax * RETRIES_SHARE_MIN));
      const retriesBytes = Math.min(outcomeBytesOf(forRetries), leftBytes);
      this.#shorten(forRetries, retriesBytes);
      this.#shorten(others, groupBytesMax - retriesBytes);
    }
  }

  /** Shortens the longest of these queues, until they have at most `bytesMax` together. */
  #shorten(queues: readonly OutcomeQueue[], bytesMax: number): void {
    const queueBytesMax = Math.max(1, levelOf(queues.map(sizeOf), bytesMax));
    for (const queue of queues)
      this.#set({ ...queue, forgotten: Math.max(queue.forgotten, queue.end - queueBytesMax) });
  }

  /** Whether a record of this size may go into the queue of its namespace. */
  #hasCapacity(namespace: string, group: number, bytes: number): boolean {
    if (!this.#queues.has(nameOf(namespace, group)) && this.#queues.size >= OUTCOME_QUEUES_MAX) return false;
    if (bytes <= LARGE_OUTCOME_BYTES) return true;
    const others = this.all().filter(
      (queue) =>
        callersOf(queue.group) === callersOf(group) && queue.namespace !== undefined && queue.namespace !== namespace,
    );
    return new Set(others.map((queue) => queue.namespace)).size < LARGE_OUTCOME_QUEUES_MAX;
  }

  #set(queue: OutcomeQueue): void {
    const { namespace, group } = queue;
    const before = this.#queues.get(nameOf(namespace, group));
    invariant(queue.forgotten <= queue.end, "a queue forgets only records that it has");
    invariant(
      queue.end >= (before?.end ?? 0) && queue.forgotten >= (before?.forgotten ?? 0),
      "queue positions never decrease",
    );
    const added = sizeOf(queue) - (before === undefined ? 0 : sizeOf(before));
    const bytes = (this.#bytesByNamespace.get(namespace) ?? 0) + added;
    if (bytes > 0) this.#bytesByNamespace.set(namespace, bytes);
    else this.#bytesByNamespace.delete(namespace);
    this.#bytes += added;
    if (namespace !== undefined && added !== 0) this.#onChange?.(namespace);
    invariant(bytes >= 0 && this.#bytes >= bytes, "the bytes of idempotency records add up");
    // Stores the fields in a fixed order, because the state hash covers their JSON and must be equal on all replicas.
    const { end, forgotten, expiries } = queue;
    this.#queues.set(nameOf(namespace, group), { namespace, group, end, forgotten, expiries });
  }
}

/** Size of the live records in these queues. */
function outcomeBytesOf(queues: readonly OutcomeQueue[]): number {
  return queues.reduce((sum, queue) => sum + sizeOf(queue), 0);
}

function sizeOf({ end, forgotten }: OutcomeQueue): number {
  return end - forgotten;
}

function nameOf(namespace: string | undefined, group: number): string {
  return namespace === undefined ? `${group}` : `${group} ${namespace}`;
}

/**
 * The highest cap on `sizes` at which their sum is at most `total` (max-min fairness). Infinite if no cap is needed.
 */
function levelOf(sizes: readonly number[], total: number): number {
  let left = total;
  for (const [at, size] of sizes.toSorted((one, other) => one - other).entries()) {
    const level = Math.floor(left / (sizes.length - at));
    if (size > level) return level;
    left -= size;
  }
  return Number.POSITIVE_INFINITY;
}
