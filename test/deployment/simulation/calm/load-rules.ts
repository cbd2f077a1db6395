// Judges the concurrent fills of one key by docs/use/caching.md and docs/reference/get-or-set.md.

import type { Fill, Load } from "./loads.ts";
import { keptMs, mayHide, mayShow, revalidateMs, type Span, type Value } from "./model.ts";
import { type Key, readOf, type Settled, type Site } from "./site.ts";
import {
  BACKOFF_MS,
  HTTP_ROUNDING_MS,
  INDEX_MS,
  LATE_EXPIRY_MS,
  LOAD_PASS_MS,
  MARKER_MS,
  PASS_MS,
  POPULAR,
  REFRESH_PAUSE_MS,
  RETRY_MS,
  STALE_WAIT_MS,
  WINDOW_LAG_MS,
} from "./tolerances.ts";

interface Run {
  readonly fill: Fill;
  readonly load: Load;
  /** False: it may have loaded without a lease. */
  readonly hasLease: boolean;
}

export class LoadRules {
  readonly #site: Site;
  readonly #key: Key;
  #failedMs = 0;
  /** The last failure that may have left a hit-for-pass marker. */
  #markedMs = 0;
  #hasLastLoadFailed = false;
  /** The earlier weaker calls that have returned a stale value. */
  readonly #staleHits: Fill[] = [];
  readonly #weakerFills: Fill[] = [];

  constructor(site: Site, key: Key) {
    this.#site = site;
    this.#key = key;
  }

  /** `stored`: a strong read after a scene with slow loads. */
  judge(fills: readonly Fill[], isFailing: boolean, stored?: Settled<string | undefined>): void {
    const span = {
      startMs: Math.min(...fills.map(({ startMs }) => startMs)),
      endMs: Math.max(...fills.map(({ settledMs }) => settledMs)),
    };
    const sinceFailureMs = span.startMs - this.#failedMs;
    const hadFailed = sinceFailureMs < BACKOFF_MS;
    const pauseMs = this.#isPage ? RETRY_MS + LATE_EXPIRY_MS : LOAD_PASS_MS;
    const isMarked = span.startMs - this.#markedMs < PASS_MS + (this.#hasLastLoadFailed ? MARKER_MS : 0);
    const keepsLease = sinceFailureMs >= pauseMs && !isMarked && !this.#site.mayLoseLease(span);
    const runs = fills
      .flatMap((fill) =>
        fill.loads.map((load) => ({ fill, load, hasLease: keepsLease && !this.#mayFallBack(fill, load) })),
      )
      .sort((left, right) => left.load.startMs - right.load.startMs);
    this.#weakerFills.push(...fills.filter((fill) => this.#isWeaker(fill)));
    this.#judgeStarts(fills);
    this.#judgeNeed(fills, span, hadFailed);
    if (fills.length > 1) this.#judgeLeases(runs, isFailing);
    if (!isFailing) this.#store(runs, stored);
    if (runs.length > 0) this.#hasLastLoadFailed = isFailing;
    if (isFailing && runs.length > 0) this.#noteFailure(span);
    const hasFailed = isFailing || hadFailed || (this.#isPage && sinceFailureMs < PASS_MS);
    for (const fill of fills) this.#judgeResult(fill, hasFailed);
    this.#staleHits.push(...fills.filter((fill) => this.#isWeaker(fill) && fill.call.value?.isStale));
  }

  /** A failure leaves a marker only if no response is stored. */
  #noteFailure(span: Span): void {
    this.#failedMs = span.endMs;
    const mayBeGone = (value: Value | undefined) => mayHide(value, Math.max(keptMs(value), INDEX_MS), span);
    if (this.#isPage && this.#key.model.at(span.startMs).some(mayBeGone)) this.#markedMs = span.endMs;
  }

  /** This origin gives a response's load no reason for a second request. */
  #judgeStarts(fills: readonly Fill[]): void {
    for (const { call, loads } of fills) {
      const isRight = loads.length <= 1 && !loads.some(({ isLate }) => isLate);
      if (loads.length > 0) this.#site.check("calm: a call loads at most once, before it returns", isRight, call);
    }
  }

  /** No lease is granted while another load runs, or while its value is fresh. */
  #judgeLeases(runs: readonly Run[], isFailing: boolean): void {
    let coveredMs = 0;
    for (const { fill, load } of runs.filter(({ hasLease }) => hasLease)) {
      const isAllowed =
        load.startMs >= coveredMs || (isFailing && this.#mayPass(load, runs)) || this.#isAtWindowEnd(load);
      this.#site.check("calm: one loader runs", isAllowed, fill.call);
      coveredMs = isFailing ? coveredMs || load.endMs : this.#valueOf(fill, load).expiry.startMs;
    }
  }

  /**
   * Whether earlier failures let callers load together. A value needs two recent ones. A page needs one, unless a stale
   * window covers it (docs/reference/http-cache.md). Loads that may have had no lease count, because they may have had one.
   */
  #mayPass(load: Load, failing: readonly Run[]): boolean {
    const failed = failing.map((run) => run.load).filter(({ endMs }) => endMs <= load.startMs);
    if (failed.length >= 2 && failed.some(({ endMs }) => load.startMs - endMs < LOAD_PASS_MS)) return true;
    const mayBeUncovered = (one: Load) =>
      this.#key.model.at(one.startMs).some((value) => mayHide(value, keptMs(value), one));
    return this.#isPage && failed.some(mayBeUncovered);
  }

  /** Whether the shard may still be in stale-while-revalidate, although the page's own window has ended. */
  #isAtWindowEnd({ startMs }: Load): boolean {
    const at = { startMs, endMs: startMs };
    const isAtEnd = (value: Value | undefined, windowMs = revalidateMs(value)) =>
      windowMs > 0 && mayHide(value, windowMs - HTTP_ROUNDING_MS, at) && mayShow(value, windowMs + WINDOW_LAG_MS, at);
    // The span of a page's write already includes the second of rounding.
    const isPurgedAtOnce = (value: Value | undefined) => value?.purge && value.purge.startMs < value.written.endMs;
    const isRounded = (value: Value | undefined) => isPurgedAtOnce(value) || this.#hasLastLoadFailed;
    return this.#isPage && this.#key.model.at(startMs).some((value) => isRounded(value) && isAtEnd(value));
  }

  /** Updates the model. */
  #store(runs: readonly Run[], stored: Settled<string | undefined> | undefined): void {
    const values = runs.map(({ fill, load, hasLease }) => {
      const value = this.#valueOf(fill, load);
      this.#key.model.write({ startMs: load.endMs, endMs: fill.settledMs }, [value], hasLease);
      return value;
    });
    if (stored === undefined || !runs.some(({ hasLease }) => hasLease)) return;
    const isStored = values.some(({ text }) => text === stored.call.value);
    this.#site.check("calm: the value of a slow load is stored", isStored, stored.call, values);
  }

  /** A bound of 0 allows no older value than `strong` does, but its call treats stale values like any other weaker one. */
  #isWeaker({ consistency }: Fill): boolean {
    return consistency !== "strong";
  }

  /** Whether the edge may have answered with the stale value, because the leader was silent. */
  #mayLackLeader(fill: Fill): boolean {
    return this.#isWeaker(fill) && fill.call.value?.isStale === true && this.#site.maySeeSilence(fill, fill.endMs);
  }

  /** Whether the call's isolate may just have asked for the lease of the stale value that the call has returned. */
  #mayPause(fill: Fill, fills: readonly Fill[]): boolean {
    const hits = [
      ...this.#staleHits,
      ...fills.filter((other) => other.startMs <= fill.endMs && this.#mayLackLeader(other)),
    ];
    const isSame = ({ call }: Fill) => call.isolate === fill.call.isolate && call.value?.text === fill.call.value?.text;
    return this.#isWeaker(fill) && hits.some((hit) => isSame(hit) && fill.startMs - hit.endMs < REFRESH_PAUSE_MS);
  }

  /** Whether the call may refresh a popular value shortly before its end. */
  #mayRefreshEarly(fill: Fill, value: Value | undefined): boolean {
    if (this.#isPage || !this.#isWeaker(fill) || value === undefined || value.lifetime.slidingMs !== undefined)
      return false;
    const { ttlMs = Number.POSITIVE_INFINITY } = value.lifetime;
    if (ttlMs <= POPULAR.ms || !mayHide(value, -Math.min(POPULAR.ms, POPULAR.lifetimeShare * ttlMs), fill))
      return false;
    const times = this.#weakerFills
      .filter(
        ({ call }) => call.isolate === fill.call.isolate && (call === fill.call || call.value?.text !== undefined),
      )
      .map(({ startMs }) => startMs)
      .filter((atMs) => atMs <= fill.startMs && atMs > fill.startMs - POPULAR.ms)
      .sort((left, right) => left - right);
    const hits: number[] = [];
    for (const atMs of times) if (Math.ceil(atMs - (hits.at(-1) ?? 0)) >= POPULAR.gapMs) hits.push(atMs);
    return hits.length >= POPULAR.hits;
  }

  get #isPage(): boolean {
    return this.#key === this.#site.page;
  }

  /** A fresh value runs no loader, and any other value runs one. */
  #judgeNeed(fills: readonly Fill[], span: Span, hadFailed: boolean): void {
    const { model } = this.#key;
    for (const fill of fills) {
      const { clock, ...read } = readOf(fill, fill.consistency);
      const [latest, values] = [model.at(span.startMs), model.candidates(read)];
      if (latest.some((value) => !mayHide(value, 0, fill) && this.#mayRefreshEarly(fill, value))) continue;
      if (!latest.some((value) => mayHide(value, 0, fill))) {
        const isHit = fill.loads.every((load) => this.#mayFallBack(fill, load));
        const rule = this.#isPage ? "calm: a fresh response is a hit" : "calm: a fresh value runs no loader";
        this.#site.check(rule, isHit, fill.call, latest);
      } else if (!hadFailed && !this.#mayPause(fill, fills) && !values.some((value) => mayShow(value, 0, clock))) {
        const isLoaded = fills.some(({ loads }) => loads.length > 0);
        this.#site.check("calm: an ended value is loaded again", isLoaded, fill.call, values);
      }
    }
  }

  #judgeResult(fill: Fill, hasFailed: boolean): void {
    const { call, loads } = fill;
    if (call.value === undefined) return;
    const { text, isStale, isLocal } = call.value;
    const { clock, ...read } = readOf(fill, fill.consistency);
    const values = this.#key.model.candidates(read);
    const own = text === undefined ? loads[0] : loads.find((load) => load.text === text);
    if (own !== undefined) {
      // Without `waitUntil`, the caller that refreshes gets its own result. `getOrSet` still hides a failure from it.
      const revalidates = fill.hasWaitUntil || (text === undefined && !this.#isPage);
      const windowMs = (value: Value | undefined) =>
        Math.max(revalidates ? revalidateMs(value) : 0, text === undefined ? (value?.lifetime.staleIfErrorMs ?? 0) : 0);
      const isNeeded =
        this.#mayFallBack(fill, own) ||
        values.some(
          (value) => mayHide(value, windowMs(value), clock) || (!revalidates && this.#mayRefreshEarly(fill, value)),
        );
      this.#site.check("calm: a stale window is used", isNeeded, call, values);
      return;
    }
    const windowMs = hasFailed || Math.ceil(fill.endMs - fill.startMs) >= STALE_WAIT_MS ? keptMs : revalidateMs;
    const isInStage = (value: Value | undefined) =>
      isStale ? mayHide(value, 0, clock) && mayShow(value, windowMs(value), clock) : mayShow(value, 0, clock);
    const isRight = values.some((value) => value?.text === text && isInStage(value));
    const fresh = isLocal ? "calm: a local hit is right" : "calm: a replica's hit is right";
    this.#site.check(isStale ? "calm: a stale value is within its window" : fresh, isRight, call, values);
    this.#key.model.extend(fill, `${text}`);
  }

  /** The age of a response includes the time that the origin has taken. */
  #valueOf({ options, settledMs }: Fill, { text, startMs, endMs }: Load): Value {
    const span = this.#isPage
      ? { startMs: startMs - HTTP_ROUNDING_MS, endMs: settledMs + HTTP_ROUNDING_MS }
      : { startMs: endMs, endMs: settledMs };
    return this.#site.written(text, options, span);
  }

  /** Whether objects have taken so long to start that the call may load without Halo (docs/reference/outages.md). */
  #mayFallBack(fill: Fill, load: Load): boolean {
    return this.#site.maySeeSilence(fill, load.startMs);
  }
}
