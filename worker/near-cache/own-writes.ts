// Pure. Remembers when this isolate last wrote each key, so that its weaker reads can include that write.
//
// Invariant: `of(subject).endedMs` is never before the end of a write of that subject. Equal hashes and a full table only
// make it later.

import { hash32 } from "../../routing/hash.ts";
import { SteadyClock } from "./steady-clock.ts";

/** How many subjects are remembered exactly. Older ones share BUCKETS times. */
export const EXACT_WRITES_MAX = 512;
const BUCKETS = 4_096;
/** The most subjects of all writes in flight. Beyond that, the oldest write counts as having an unknown outcome. */
export const PENDING_SUBJECTS_MAX = 8_192;
/** A write that has been in flight for this long has an unknown outcome, until it ends. A failover takes less. */
export const SILENT_WRITE_MS = 2_000;
const NEVER = Number.NEGATIVE_INFINITY;

/** Where a write is in the logs. */
export interface WritePosition {
  /** Identifies the edge's view of the topology. Under another view, a key may have another log. */
  readonly view: number;
  /** By shard. */
  readonly indexes: Readonly<Record<number, number>>;
}

export interface OwnWrite {
  /** It is in the future while a write with an unknown outcome may still be applied. */
  readonly endedMs: number;
  /** A replica that has reached it has all own writes of the subject. Absent: only the time can show that. */
  readonly position?: WritePosition | undefined;
}

export interface PendingWrite {
  readonly subjects: readonly number[];
  readonly startedMs: number;
  /** If the write has not ended by this time, its request has died. */
  readonly dueMs: number;
}

/** What a write concerns. */
export const SUBJECTS = {
  key: (stored: string) => hash32(stored),
  /** Any key of the namespace may have changed. */
  purge: (namespace: string) => 2 ** 32 + hash32(namespace),
  /** Some key of the namespace has changed. */
  listing: (namespace: string) => 2 ** 33 + hash32(namespace),
};

export class OwnWrites {
  readonly clock: SteadyClock;
  /** Oldest first. */
  readonly #exact = new Map<number, OwnWrite>();
  /** BUCKETS for keys, and one each for purges and listings. Keys must not count as a purge of everything. */
  #buckets: Float64Array | undefined;
  readonly #pending = new Set<PendingWrite>();
  readonly #pendingCounts = new Map<number, number>();
  #pendingSubjects = 0;
  readonly #views = new WeakMap<object, number>();
  #lastView = 0;

  constructor(now: () => number) {
    this.clock = new SteadyClock(now);
  }

  /** Numbers a view of the topology, so that positions do not keep it in memory. */
  idOf(view: object): number {
    const id = this.#views.get(view) ?? ++this.#lastView;
    this.#views.set(view, id);
    return id;
  }

  of(subject: number): OwnWrite {
    this.#abandonOverdue();
    for (const { subjects, startedMs } of this.isPending(subject) ? this.#pending : []) {
      if (this.clock.now() - startedMs < SILENT_WRITE_MS) break;
      if (subjects.includes(subject)) return { endedMs: Number.POSITIVE_INFINITY };
    }
    return this.#last(subject);
  }

  isPending(subject: number): boolean {
    return this.#pendingCounts.has(subject);
  }

  begin(subjects: readonly number[], forMs: number): PendingWrite {
    const startedMs = this.clock.now();
    const write = { subjects: [...new Set(subjects)], startedMs, dueMs: startedMs + forMs };
    this.#pending.add(write);
    this.#count(write, 1);
    this.#abandonOverdue();
    return write;
  }

  /** Ends the flight. The caller notes what the write may have changed. */
  end(write: PendingWrite): void {
    if (this.#pending.delete(write)) this.#count(write, -1);
  }

  note(subjects: readonly number[], write: OwnWrite, startedMs = NEVER): void {
    for (const subject of new Set(subjects)) {
      const { endedMs } = this.#last(subject);
      this.#exact.delete(subject);
      // Race: overlapping writes are acknowledged in any order, so the position of the last may not cover the others.
      this.#exact.set(subject, startedMs >= endedMs ? write : { endedMs: Math.max(endedMs, write.endedMs) });
    }
    for (const [subject, { endedMs }] of this.#exact) {
      if (this.#exact.size <= EXACT_WRITES_MAX) break;
      this.#exact.delete(subject);
      this.#buckets ??= new Float64Array(BUCKETS + 2).fill(NEVER);
      this.#buckets[bucketOf(subject)] = Math.max(this.#last(subject).endedMs, endedMs);
    }
  }

  #last(subject: number): OwnWrite {
    return this.#exact.get(subject) ?? { endedMs: this.#buckets?.[bucketOf(subject)] ?? NEVER };
  }

  /** Race: the platform kills a request whose write has left. The shard applies it, and no reply ever arrives. */
  #abandonOverdue(): void {
    for (const write of this.#pending) {
      if (this.clock.now() < write.dueMs && this.#pendingSubjects <= PENDING_SUBJECTS_MAX) return;
      this.end(write);
      this.note(write.subjects, { endedMs: write.dueMs });
    }
  }

  #count({ subjects }: PendingWrite, step: 1 | -1): void {
    this.#pendingSubjects += step * subjects.length;
    for (const subject of subjects) {
      const count = (this.#pendingCounts.get(subject) ?? 0) + step;
      if (count === 0) this.#pendingCounts.delete(subject);
      else this.#pendingCounts.set(subject, count);
    }
  }
}

function bucketOf(subject: number): number {
  const kind = Math.floor(subject / 2 ** 32);
  return kind === 0 ? subject % BUCKETS : BUCKETS + kind - 1;
}
