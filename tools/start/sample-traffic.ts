// Steady reads and writes through the real client, and a record of what was acknowledged.
//
// Invariant: every write has a key of its own. So a later write cannot hide the loss of an earlier one.

import { randomBytes } from "node:crypto";
import type { Halo } from "../../client/halo.ts";
import type { SampleFigures } from "../../console/src/sample-report.ts";
import { pause } from "../local/until.ts";

export const SAMPLE_NAMESPACE = "sample";

/** Each writer writes a key and reads it back once in this time, so that all of them write up to 50 keys a second. */
const TURN_MS = 100;
const WRITERS = 5;
/** A check reads back the writes of this many past milliseconds. Older writes are dropped from the record. */
export const CHECK_WINDOW_MS = 120_000;
/** Longer than the window and a check together, so that an expired key never counts as lost. */
const TTL_MS = 5 * CHECK_WINDOW_MS;

export type SampleClient = Pick<Halo, "set" | "get" | "getMany">;

interface Write {
  readonly key: string;
  readonly value: number;
  /**
   * When the write was sent. Like TTLs, it uses the wall clock, because a monotonic clock may stand still while the
   * machine sleeps.
   */
  readonly sentAt: number;
}

export class SampleTraffic {
  readonly #halo: SampleClient;
  /** Keeps the keys of this run apart from those that an earlier run has left. */
  readonly #prefix = randomBytes(4).toString("hex");
  #running: { readonly stopped: AbortController; readonly writers: Promise<unknown> } | undefined;
  #sent = 0;
  /** The acknowledged writes of the last CHECK_WINDOW_MS. */
  readonly #recent: Write[] = [];
  #figures: SampleFigures = { acknowledgedWrites: 0, failedRequests: 0, longestPauseMs: 0 };

  constructor(halo: SampleClient) {
    this.#halo = halo;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  get figures(): SampleFigures {
    return this.#figures;
  }

  start(): void {
    if (this.#running !== undefined) return;
    const stopped = new AbortController();
    const writers = Promise.all(Array.from({ length: WRITERS }, (_, at) => this.#runWriter(at, stopped.signal)));
    this.#running = { stopped, writers };
  }

  /** Cancels the requests in flight. They count neither as acknowledged nor as failed. */
  async stop(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    running?.stopped.abort();
    await running?.writers;
  }

  /** Forgets the longest pause, the failed requests and the last check, so that they describe what happens next. */
  resetFigures(): void {
    this.#figures = { acknowledgedWrites: this.#figures.acknowledgedWrites, failedRequests: 0, longestPauseMs: 0 };
  }

  /** Reads the recent writes back with strong consistency. Throws if the cluster cannot serve the reads. */
  async check(signal: AbortSignal): Promise<{ readonly checked: number; readonly lost: number }> {
    const writes = this.#recent.filter(isRecent);
    const values = await this.#halo.getMany<number>(
      writes.map(({ key }) => key),
      { consistency: "strong", signal },
    );
    const check = { checked: writes.length, lost: writes.filter(({ value }, at) => values[at] !== value).length };
    this.#figures = { ...this.#figures, check };
    return check;
  }

  async #runWriter(number: number, signal: AbortSignal): Promise<void> {
    await pause((number * TURN_MS) / WRITERS);
    while (!signal.aborted) {
      const turn = pause(TURN_MS);
      try {
        const { key, value } = await this.#write(signal);
        const read = await this.#halo.get(key, { consistency: "strong", signal });
        if (read !== value) throw new Error("a strong read has missed an acknowledged write");
      } catch {
        if (!signal.aborted) this.#figures = { ...this.#figures, failedRequests: this.#figures.failedRequests + 1 };
      }
      await turn;
    }
  }

  /** Resolves once the write is acknowledged. */
  async #write(signal: AbortSignal): Promise<Write> {
    this.#sent += 1;
    const write = { key: `${this.#prefix}:${this.#sent}`, value: this.#sent, sentAt: Date.now() };
    const startedMs = performance.now();
    try {
      await this.#halo.set(write.key, write.value, { ttlMs: TTL_MS, signal });
    } finally {
      // The wait of a failed write counts as a pause too.
      const longestPauseMs = Math.max(this.#figures.longestPauseMs, Math.round(performance.now() - startedMs));
      this.#figures = { ...this.#figures, longestPauseMs };
    }
    this.#recent.push(write);
    this.#recent.splice(0, this.#recent.findIndex(isRecent));
    this.#figures = { ...this.#figures, acknowledgedWrites: this.#figures.acknowledgedWrites + 1 };
    return write;
  }
}

function isRecent({ sentAt }: Write): boolean {
  return Date.now() - sentAt < CHECK_WINDOW_MS;
}
