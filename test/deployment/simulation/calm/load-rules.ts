// Judges the concurrent fills of one key by docs/use/caching.md and docs/reference/get-or-set.md.

import { boundMsOf } from "../draw.ts";
import type { Fill, Load } from "./loads.ts";
import { keptMs, mayHide, mayShow, revalidateMs, type Span, type Value } from "./model.ts";
import { type Key, readOf, type Site } from "./site.ts";
import {
  BACKOFF_MS,
  FALLBACK_MS,
  HTTP_ROUNDING_MS,
  LOAD_PASS_MS,
  MARKER_MS,
  PASS_MS,
  REFRESH_PAUSE_MS,
  STALE_WAIT_MS,
} from "./tolerances.ts";

export class LoadRules {
  readonly #site: Site;
  readonly #key: Key;
  #failedMs = 0;
  #hasLastLoadFailed = false;
  /** The earlier weaker calls of `getOrSet` that have returned a stale value. */
  readonly #staleHits: Fill[] = [];

  constructor(site: Site, key: Key) {
    this.#site = site;
    this.#key = key;
  }

  judge(fills: readonly Fill[], isFailing: boolean): void {
    const loads = fills
      .flatMap((fill) => fill.loads.map((load) => ({ fill, load })))
      .sort((left, right) => left.load.startMs - right.load.startMs);
    const span = {
      startMs: Math.min(...fills.map(({ startMs }) => startMs)),
      endMs: Math.max(...fills.map(({ settledMs }) => settledMs)),
    };
    const sinceFailureMs = span.startMs - this.#failedMs;
    const hadFailed = sinceFailureMs < BACKOFF_MS;
    const passMs = this.#isPage ? PASS_MS + (this.#hasLastLoadFailed ? MARKER_MS : 0) : LOAD_PASS_MS;
    const keepsLease = sinceFailureMs >= passMs && !this.#mayLoseLease(span);
    this.#judgeNeed(fills, span, hadFailed);
    /** Until this time, a load has the lease, or its value is fresh. */
    let coveredMs = 0;
    for (const { fill, load } of loads) {
      const hasLease = keepsLease && !this.#mayFallBack(fill, load);
      const value = this.#valueOf(fill, load);
      if (!isFailing) this.#key.model.write({ startMs: load.endMs, endMs: fill.settledMs }, [value], hasLease);
      if (!hasLease) continue;
      if (fills.length > 1) this.#site.check("calm: one loader runs", load.startMs >= coveredMs, fill.call);
      coveredMs = isFailing ? coveredMs || load.endMs : value.expiry.startMs;
    }
    if (loads.length > 0) this.#hasLastLoadFailed = isFailing;
    if (isFailing && loads.length > 0) this.#failedMs = span.endMs;
    const hasFailed = isFailing || hadFailed || (this.#isPage && sinceFailureMs < PASS_MS);
    for (const fill of fills) this.#judgeResult(fill, hasFailed);
    this.#staleHits.push(...fills.filter((fill) => this.#isWeaker(fill) && fill.call.value?.isStale));
  }

  #isWeaker({ consistency }: Fill): boolean {
    return !this.#isPage && boundMsOf(consistency) > 0;
  }

  /** Whether the call's isolate may just have asked for the lease of the stale value that the call has returned. */
  #mayPause(fill: Fill): boolean {
    const isSame = ({ call }: Fill) => call.isolate === fill.call.isolate && call.value?.text === fill.call.value?.text;
    return (
      this.#isWeaker(fill) && this.#staleHits.some((hit) => isSame(hit) && fill.startMs - hit.endMs < REFRESH_PAUSE_MS)
    );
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
      if (!latest.some((value) => mayHide(value, 0, fill))) {
        const isHit = fill.loads.every((load) => this.#mayFallBack(fill, load));
        const rule = this.#isPage ? "calm: a fresh response is a hit" : "calm: a fresh value runs no loader";
        this.#site.check(rule, isHit, fill.call, latest);
      } else if (!hadFailed && !this.#mayPause(fill) && !values.some((value) => mayShow(value, 0, clock))) {
        const isLoaded = fills.some(({ loads }) => loads.length > 0);
        this.#site.check("calm: an ended value is loaded again", isLoaded, fill.call, values);
      }
      const isStale = values.every((value) => !mayShow(value, 0, clock) && !mayHide(value, revalidateMs(value), clock));
      if (!isStale || !fill.hasWaitUntil || !this.#isWeaker(fill)) continue;
      // A weaker call does not wait for the lease, whose arrival starts the loader.
      for (const load of fill.loads) {
        const hasReturned = load.startMs > fill.endMs || this.#mayFallBack(fill, load);
        this.#site.check("calm: a stale window is used", hasReturned, fill.call, values);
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
      const isNeeded = this.#mayFallBack(fill, own) || values.some((value) => mayHide(value, windowMs(value), clock));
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

  /** Whether the call has waited so long for objects to start that it may load without Halo (docs/reference/outages.md). */
  #mayFallBack({ startMs }: Fill, load: Load): boolean {
    const span = { startMs, endMs: load.startMs };
    const hasColdStart = this.#site.world.health.disturbances.some(
      ({ kind, fromMs, untilMs }) => kind === "slow_start" && fromMs <= span.endMs && untilMs >= startMs,
    );
    return Math.ceil(span.endMs - startMs) >= FALLBACK_MS && (hasColdStart || this.#mayLoseLease(span));
  }

  /** A deployment ends a lease, and so does a move of its key to other objects (docs/use/http/fills.md). */
  #mayLoseLease({ startMs, endMs }: Span): boolean {
    const { deployedMs, world } = this.#site;
    const topologies = world.topologies.during(this.#key.space.home, startMs, endMs);
    const isMoving = topologies.some(({ moves, shards }) => moves ?? shards.some(({ former }) => former?.length));
    return isMoving || deployedMs.some((atMs) => startMs <= atMs && atMs <= endMs);
  }
}
