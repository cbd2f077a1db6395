// Pure. The shards whose reads go to relays, and the number of those relays (README.md#the-funnel).

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { hash32 } from "../../routing/hash.ts";
import { RELAYS, RELAYS_MAX } from "./relay-protocol.ts";

/**
 * How long an isolate sends a shard's reads to relays after a reply has marked that shard as crowded. An isolate whose near
 * cache serves most reads calls rarely, and must still know the mark at its next call.
 */
export const CROWDED_MS = 15_000;
/** The shortest time between two stores of an isolate's marks in its data centre. */
export const SHARE_INTERVAL_MS = 5_000;

/** The most popular keys that an isolate remembers, and stores in its data centre. */
export const FLOWS_MAX = 32;

/** A shard, a popular key or a width, and when a reply has named it, in milliseconds since the Unix epoch. */
export type Mark = readonly [name: string, markedMs: number];

export class CrowdedShards {
  readonly #marks = new Map<string, number>();
  /** By shard and level: when a read last failed. The cause may be this isolate's own network, so no other isolate learns of it. */
  readonly #failedMs = new Map<string, number>();
  readonly #share: (() => void) | undefined;
  #sharedMs = Number.NEGATIVE_INFINITY;

  /** `share` passes `marksAt` on to the isolates that start later in the data centre. */
  constructor(share?: () => void) {
    this.#share = share;
  }

  note(shard: number, nowMs: number): void {
    this.#note(`shard ${shard}`, nowMs);
  }

  /**
   * Notes that a read was refused as overloaded, or got no answer. A long queue may have kept the mark from arriving. A mark
   * that expired now would send all isolates to the shard.
   */
  noteFailure(shard: number, level: ConsistencyLevel, nowMs: number): void {
    if (this.has(shard, nowMs)) this.note(shard, nowMs);
    else this.#failedMs.set(`${shard} ${level}`, nowMs);
  }

  hasFailed(shard: number, level: ConsistencyLevel, nowMs: number): boolean {
    return counts(this.#failedMs.get(`${shard} ${level}`), nowMs);
  }

  /** Notes that a relay has found several readers for a popular key. Its replicas no longer see the reads that make it hot. */
  noteFlow(flow: string, nowMs: number): void {
    const name = nameOf(flow);
    if (!this.#marks.has(name)) {
      for (const other of this.#marks.keys()) if (!this.#counts(other, nowMs)) this.#marks.delete(other);
      if ([...this.#marks.keys()].filter((other) => other.startsWith("flow ")).length >= FLOWS_MAX) return;
    }
    this.#note(name, nowMs);
  }

  hasFlow(flow: string, nowMs: number): boolean {
    return this.#marks.size > 0 && this.#counts(nameOf(flow), nowMs);
  }

  /** Notes how many relays a relay has found necessary. */
  noteWidth(width: number, nowMs: number): void {
    if (width > RELAYS) this.#note(`width ${Math.min(width, RELAYS_MAX)}`, nowMs);
  }

  /** Whether the isolate has never had a mark or a failure, as on a quiet site. */
  get isUnused(): boolean {
    return this.#marks.size + this.#failedMs.size === 0;
  }

  has(shard: number, nowMs: number): boolean {
    return this.#counts(`shard ${shard}`, nowMs);
  }

  /** Returns the largest width that still counts. A smaller one may come from a relay that few edges know yet. */
  widthAt(nowMs: number): number {
    let width = RELAYS_MAX;
    while (width > RELAYS && !this.#counts(`width ${width}`, nowMs)) width -= RELAYS;
    return width;
  }

  /** Returns the marks that still count. */
  marksAt(nowMs: number): readonly Mark[] {
    return [...this.#marks].filter(([name]) => this.#counts(name, nowMs));
  }

  /** Adopts the marks of another isolate. They keep their times, or isolates could pass a mark on for ever. */
  adopt(marks: readonly Mark[]): void {
    for (const [name, markedMs] of marks) if (!this.#marks.has(name)) this.#marks.set(name, markedMs);
  }

  #note(name: string, nowMs: number): void {
    this.#marks.set(name, nowMs);
    if (Math.abs(nowMs - this.#sharedMs) < SHARE_INTERVAL_MS) return;
    this.#sharedMs = nowMs;
    this.#share?.();
  }

  #counts(name: string, nowMs: number): boolean {
    return counts(this.#marks.get(name), nowMs);
  }
}

/** A hash keeps the names of keys out of the data centre's cache. A collision costs a hop. */
function nameOf(flow: string): string {
  return `flow ${hash32(flow)}`;
}

/** A mark's time may be in the future, because this clock may have been set back, or another isolate's may be ahead. */
function counts(markedMs: number | undefined, nowMs: number): boolean {
  return markedMs !== undefined && Math.abs(nowMs - markedMs) < CROWDED_MS;
}
