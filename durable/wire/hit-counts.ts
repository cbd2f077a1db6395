// Pure. The hit ratio of each namespace over the last minutes, and where its reads were served.
//
// Replicas count strong reads and fills. Edges count weaker reads, because such a read may take any number of calls,
// often none. Edges also count the reads that have shared another read's call. An edge's counts travel with messages
// that are sent anyway, and are lost with such a message or with the isolate:
//
//   edge ── its next call ──▶ voter
//                         ──▶ read replica ── its next message ──▶ voter

import type { NearCacheTier } from "../../common/keys/consistency-level.ts";
import { isSystemKey, namespaceOf } from "../../common/keys/keyspace.ts";

export interface HitCounts {
  readonly namespace: string;
  readonly reads: number;
  /** Number of reads that count as hits (common/keys/count-label.ts). */
  readonly hits: number;
  /** Number of reads that each tier of the near cache has answered, with or without a value. */
  readonly isolateReads: number;
  readonly dataCentreReads: number;
}

/**
 * Maximum number of namespaces in one table. Clients may invent names, so a new namespace replaces the one with the
 * fewest reads.
 */
export const COUNTED_NAMESPACES_MAX = 64;
/** Length of a window. Reads count until the end of the next window: for five to ten minutes. */
export const HIT_WINDOW_MS = 300_000;

type Row = { -readonly [Name in keyof HitCounts]: HitCounts[Name] };

export class HitTable {
  readonly #rows = new Map<string, Row>();
  readonly #rowsMax: number;

  constructor(rowsMax = COUNTED_NAMESPACES_MAX) {
    this.#rowsMax = rowsMax;
  }

  /** Counts a read, unless `isHit` is undefined. Without `tier`, a replica has answered it. */
  note(key: string, isHit: boolean | undefined, tier?: NearCacheTier): void {
    if (isHit === undefined || isSystemKey(key)) return;
    const row = this.#rowOf(namespaceOf(key));
    row.reads++;
    if (isHit) row.hits++;
    if (tier === "isolate") row.isolateReads++;
    if (tier === "data-centre") row.dataCentreReads++;
  }

  add(parts: readonly HitCounts[]): void {
    for (const part of parts) {
      const row = this.#rowOf(part.namespace);
      for (const name of ["reads", "hits", "isolateReads", "dataCentreReads"] as const) row[name] += part[name];
    }
  }

  get rows(): HitCounts[] {
    return [...this.#rows.values()];
  }

  /** Empties the table and returns its rows, or undefined if it had none. */
  take(): readonly HitCounts[] | undefined {
    if (this.#rows.size === 0) return undefined;
    const { rows } = this;
    this.#rows.clear();
    return rows;
  }

  #rowOf(namespace: string): Row {
    const known = this.#rows.get(namespace);
    if (known !== undefined) return known;
    if (this.#rows.size >= this.#rowsMax)
      this.#rows.delete(this.rows.reduce((one, other) => (other.reads < one.reads ? other : one)).namespace);
    const row = { namespace, reads: 0, hits: 0, isolateReads: 0, dataCentreReads: 0 };
    this.#rows.set(namespace, row);
    return row;
  }
}

/** The counts of the current window and the last one. */
export class HitCounter {
  #startMs = Number.NEGATIVE_INFINITY;
  #current = new HitTable();
  #last = new HitTable();

  note(key: string, isHit: boolean, nowMs: number): void {
    this.#turn(nowMs);
    this.#current.note(key, isHit);
  }

  add(parts: readonly HitCounts[], nowMs: number): void {
    this.#turn(nowMs);
    this.#current.add(parts);
  }

  list(nowMs: number): readonly HitCounts[] {
    this.#turn(nowMs);
    return addedHits([...this.#last.rows, ...this.#current.rows]);
  }

  #turn(nowMs: number): void {
    const sinceMs = nowMs - this.#startMs;
    if (sinceMs >= 0 && sinceMs < HIT_WINDOW_MS) return;
    this.#last = sinceMs >= 0 && sinceMs < 2 * HIT_WINDOW_MS ? this.#current : new HitTable();
    this.#current = new HitTable();
    this.#startMs = nowMs;
  }
}

/** Adds up counts. Returns one item for each namespace, the one with most reads first. */
export function addedHits(parts: readonly HitCounts[]): HitCounts[] {
  const sums = new HitTable(parts.length);
  sums.add(parts);
  return sums.rows.sort((one, other) => other.reads - one.reads).slice(0, COUNTED_NAMESPACES_MAX);
}
