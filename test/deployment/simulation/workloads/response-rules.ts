// The rules of the response cache for one page (docs/use/responses.md).

import type { ResponsePolicy } from "../../../../common/http/response-policy.ts";
import { FIXED_ADDRESS } from "../../../../worker/proxy/forwarded.ts";
import { type Call, failureOf } from "../call.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type Invalidation, isCalm, isCancelled, isExhausted, mayApply, SLACK_MS } from "./caches.ts";
import { ageLimitMs, clockLagMs, countAgeLimit, mustInclude } from "./freshness.ts";
import type { Answer, Page } from "./response-origin.ts";

/** The fill lease of a response, and the time in which its caller may get it. */
const LEASE_MS = 40_000;
/** How stale the proxy's reads may be. Only a purge waits that long. */
export const PROXY_BOUND_MS = 700;
/** The default stale window if the origin does not answer. */
const IF_DOWN_MS = 3_600_000;
/** How long no lease is granted for a response that has arrived stale, at most, and after a failed refresh. */
const PASS_MS = 120_000;
const RETRY_MS = 5_000;

export type Front = "fetch" | "hono" | "proxy";

export interface Reply {
  /** That of the origin's answer. Undefined: the reply is an error. */
  readonly id: number | undefined;
  /** Its Cache-Status. */
  readonly note: string;
  readonly status: number;
  readonly isIntact: boolean;
}

/** The requests that one call has sent to the origin. */
export interface Sent {
  /** Whether the application has the response. The clock cannot order that and a request of the same instant. */
  hasReturned: boolean;
  readonly requests: SentRequest[];
}

interface SentRequest {
  readonly isLate: boolean;
  readonly isConditional: boolean;
  /** Whether its connection has failed before the response's headers. A timeout does not count. */
  isBroken: boolean;
}

/**
 * No fault excuses a late load. Only a load that has begun in time may ask again, after an answer to its conditions. The proxy
 * also retries each request once if its connection fails (docs/reference/http-cache.md).
 */
export function hasLateLoad(front: Front, requests: readonly SentRequest[]): boolean {
  const isRetry = (at: number): boolean => front === "proxy" && requests[at - 1]?.isBroken === true && !isRetry(at - 1);
  return requests
    .filter((_, at) => !isRetry(at))
    .some(({ isLate }, at) => isLate && !(at === 1 && requests[0]?.isConditional));
}

export interface Fetch {
  readonly page: Page;
  readonly path: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly visit: Visit;
  readonly hasWaitUntil: boolean;
  readonly boundMs: number;
  readonly call: Call<Reply>;
  readonly sent: Sent;
}

interface Records {
  readonly fetches: readonly Fetch[];
  readonly answers: readonly Answer[];
  readonly changes: readonly Invalidation[];
}

const noteOf = ({ call }: Fetch) => call.value?.note ?? "";
const isHit = (fetch: Fetch) => /\bhit\b/.test(noteOf(fetch));
const isFallback = (fetch: Fetch) => failureOf(fetch.call) !== undefined || noteOf(fetch).includes("detail=halo-");
const hasLeft = ({ call, visit }: Fetch) => (visit.leftMs ?? Number.POSITIVE_INFINITY) < call.endMs;
/** Whether the request has nothing that the cache would ignore, or that could keep a response out of it. */
const isPlain = ({ method, path, page, headers }: Fetch) =>
  method === "GET" && path === page.path && Object.keys(headers).length === 1;
/** `max-age=0` only asks for a validation, so a stale window may still cover its failure. */
const forbidsReuse = ({ headers }: Fetch) => /no-/.test(headers["cache-control"] ?? headers.pragma ?? "");
const isSame = ({ call }: Fetch, other: Fetch) =>
  call.label === other.call.label && call.space.home === other.call.space.home;

/** The page's lifetime and stale windows. The origin's headers take precedence over the policy. */
function timesOf({ directives }: Page, policy: ResponsePolicy) {
  const msOf = (name: string) => (name in directives ? Number(directives[name]) * 1_000 : undefined);
  const freshMs = "no-cache" in directives ? 0 : (msOf("s-maxage") ?? msOf("max-age") ?? policy.ttlMs ?? 0);
  const isNeverStale = ["no-cache", "must-revalidate", "proxy-revalidate"].some((name) => name in directives);
  const windowOf = (name: string, usualMs = 0) =>
    isNeverStale ? 0 : (msOf(name) ?? ("s-maxage" in directives || freshMs === 0 ? 0 : usualMs));
  return {
    freshMs,
    revalidateMs: windowOf("stale-while-revalidate", policy.staleWhileRevalidateMs),
    errorMs: windowOf("stale-if-error", policy.staleIfErrorMs),
    downMs: windowOf("stale-if-error", policy.staleIfErrorMs ?? IF_DOWN_MS),
  };
}

export class PageHistory {
  readonly #world: World;
  readonly #front: Front;
  readonly #policy: ResponsePolicy;
  readonly #times: ReturnType<typeof timesOf>;
  readonly #isPrivate: boolean;
  readonly #fetches: readonly Fetch[];
  /** The answers to GETs. A HEAD changes nothing that is stored, so its answer excuses nothing for other requests. */
  readonly #answers: readonly Answer[];
  readonly #headAnswers: readonly Answer[];
  readonly #changes: readonly Invalidation[];

  constructor(world: World, page: Page, front: Front, policy: ResponsePolicy, { fetches, answers, changes }: Records) {
    const { directives, headers, path } = page;
    const isBypassed = front === "proxy" && path.startsWith("/c");
    this.#world = world;
    this.#front = front;
    this.#policy = policy;
    this.#times = timesOf(page, policy);
    this.#isPrivate =
      isBypassed ||
      "private" in directives ||
      "no-store" in directives ||
      "set-cookie" in headers ||
      headers.vary === "*";
    this.#fetches = fetches.filter((one) => one.page === page);
    this.#answers = answers.filter((one) => one.page === page && one.request.method === "GET");
    this.#headAnswers = answers.filter((one) => one.page === page && one.request.method === "HEAD");
    this.#changes = changes.filter(({ keys }) => keys.includes(path));
  }

  check(): void {
    for (const fetch of this.#fetches) {
      const { value, startMs, endMs } = fetch.call;
      this.#checkStart(fetch);
      // No visitor sends a condition, and the middleware has none of its own.
      if (this.#front === "hono" && fetch.sent.requests.some(({ isConditional }) => isConditional))
        this.#report(fetch, "middleware sends a condition");
      if (!Number.isFinite(endMs) || isExhausted(fetch.visit)) continue;
      const answer = this.#answerOf(fetch);
      this.#world.count(`response ${isHit(fetch) ? "hit" : "miss"}`);
      if (noteOf(fetch).includes("tier=")) this.#world.count("response hit at the edge");
      if (fetch.method === "HEAD") this.#checkHead(fetch);
      else if (answer?.request.method === "HEAD") this.#report(fetch, "response was not to be reused", "a HEAD's");
      if (
        answer === undefined &&
        !this.#awaitable(fetch).some((one) => this.#hasFailed(one) && one.endMs >= startMs && one.startMs <= endMs)
      )
        this.#report(fetch, "fails without a failed load");
      if (value?.status === 200 && !(answer && value.isIntact)) this.#report(fetch, "wrong body");
      // No visitor sends a condition, so these statuses answer those of the cache.
      if (value?.status === 304 || value?.status === 412) this.#report(fetch, "wrong body");
      if (answer !== undefined && (isHit(fetch) || answer.startMs < startMs)) {
        this.#checkVariant(fetch, answer);
        this.#checkAge(fetch, answer);
      }
      if (isPlain(fetch) && !this.#isPrivate) this.#checkHit(fetch);
      this.#checkDetail(fetch);
      this.#checkWait(fetch, answer);
    }
  }

  #checkStart(fetch: Fetch): void {
    const { requests } = fetch.sent;
    if (requests.length === 0) return;
    this.#world.judged("a response's load starts before its call returns");
    if (hasLateLoad(this.#front, requests)) this.#report(fetch, "load starts after the return");
  }

  /** `#checkWait` checks that a HEAD waits for no load. */
  #checkHead(fetch: Fetch): void {
    const { requests } = fetch.sent;
    this.#world.judged("a HEAD is a hit or bypasses the cache");
    const isLoad = isHit(fetch) ? requests.length > 0 : /fwd=(?:uri-miss|vary-miss|stale|request)/.test(noteOf(fetch));
    if (isLoad || requests.some(({ isConditional }) => isConditional)) this.#report(fetch, "HEAD loads");
  }

  #checkVariant(fetch: Fetch, { request, page }: Answer): void {
    const { ignoreHeaders, trustHeaders, keyHeaders } = this.#policy;
    const isPublic = ["public", "s-maxage", "must-revalidate"].some((name) => name in page.directives);
    const isPersonal = (fetch.headers.cookie && !ignoreHeaders) || (request.headers.has("authorization") && !isPublic);
    if (this.#isPrivate || isPersonal || forbidsReuse(fetch)) this.#report(fetch, "response was not to be reused");
    if (fetch.headers["cache-control"] === "max-age=0" && isHit(fetch)) this.#report(fetch, "reload is a hit");
    if (this.#front === "proxy" && request.headers.get("x-forwarded-for") !== FIXED_ADDRESS)
      this.#report(fetch, "response to a visitor's own address is reused");
    // The origin has seen either this visitor's value or, of an ignored header or parameter, none.
    const isIgnored = {
      cookie: true,
      authorization: false,
      referer: !keyHeaders && this.#front !== "fetch",
      "accept-language": false,
    };
    for (const [name, mayLack] of Object.entries(isIgnored)) {
      const seen = request.headers.get(name) ?? undefined;
      if (name === "accept-language" && trustHeaders && !page.headers.vary) continue;
      if (seen !== fetch.headers[name] && !(mayLack && seen === undefined)) this.#report(fetch, "wrong variant", name);
    }
    for (const pair of new URL(request.url).searchParams)
      if (!fetch.path.includes(pair.join("="))) this.#report(fetch, "wrong variant", pair[0]);
  }

  #checkAge(fetch: Fetch, answer: Answer): void {
    const { startMs, endMs } = fetch.call;
    const failures = this.#answers.filter((one) => one.id > answer.id && one.startMs <= endMs && this.#hasFailed(one));
    const limitMs = ageLimitMs(this.#world, fetch.call, fetch.boundMs);
    countAgeLimit(this.#world, fetch.call, fetch.boundMs);
    for (const { call, isSoft } of this.#changes) {
      const boundMs = this.#front === "proxy" && call.role !== "cache" ? 0 : limitMs;
      if (call.startMs <= answer.startMs || !mustInclude(fetch.call, boundMs, call)) continue;
      if (!isSoft || /ttl=[1-9]/.test(noteOf(fetch)))
        this.#report(fetch, "invalidated response", `after ${call.label}`);
    }
    const { freshMs, revalidateMs, errorMs, downMs } = this.#times;
    const clockMs = startMs - clockLagMs(this.#world, fetch.call, fetch.boundMs);
    // A failure excuses a stale response for two minutes after its write.
    const recent = failures.filter((one) => one.endMs + LEASE_MS + PASS_MS >= clockMs);
    const windows = recent.map((one) => (one.result === "error" && !this.#timesOut(one) ? errorMs : downMs));
    // The window for errors also covers a load that has taken a second, and the backoff after lost leases.
    if (
      noteOf(fetch).includes("origin-slow") &&
      (endMs - startMs >= 990 || this.#rivals(fetch, startMs - 3 * LEASE_MS).length > 2)
    )
      windows.push(errorMs);
    // The age counts from the write, and each failure writes it again. Only the delays of slow writes add up.
    const writeMs = isCalm(this.#world, fetch.call, answer.startMs)
      ? SLACK_MS * (failures.length > 0 ? 2 : 1)
      : LEASE_MS * (1 + failures.length);
    if (clockMs > answer.endMs + freshMs + Math.max(revalidateMs, ...windows) + writeMs)
      this.#report(fetch, "expired response");
  }

  /** A response with a `detail` need not be stored. So the detail must be true, or the cache could excuse any miss. */
  #checkDetail(fetch: Fetch): void {
    const [, detail] = /detail=([\w-]+)/.exec(noteOf(fetch)) ?? [];
    const isStorable = isPlain(fetch) && !this.#isPrivate && this.#times.freshMs > 0;
    if (detail === undefined || !(isStorable || detail.startsWith("halo-"))) return;
    this.#world.judged("a detail of Cache-Status has its cause");
    if (!this.#hasCause(fetch, detail)) this.#report(fetch, "detail without a cause");
  }

  /** A hit-for-pass marker repeats the detail of an earlier request. */
  #hasCause(fetch: Fetch, detail: string): boolean {
    const { call } = fetch;
    if (detail.startsWith("halo-")) return !isCalm(this.#world, call);
    // The origin has confirmed a stored body, which Halo has then failed to read.
    if (detail === "unusable-304") return failureOf(call) !== undefined && !isCalm(this.#world, call);
    const answers = this.#answers.filter(({ startMs }) => startMs <= call.endMs);
    const hasFailure = answers.some((one) => this.#hasFailed(one));
    const earlier = this.#rivals(fetch, 0).filter((one) => one !== fetch);
    const isDisturbed = earlier.some(hasLeft) || !this.#isOrderly(fetch, 0);
    if (["status", "origin-error", "origin-timeout"].includes(detail)) return hasFailure;
    if (detail === "store-refused") return isDisturbed;
    // The time that the origin has taken counts towards the age.
    if (detail === "no-lifetime") return answers.some(({ startMs, endMs }) => endMs - startMs >= this.#times.freshMs);
    if (detail === "authorization") return earlier.some(({ headers }) => headers.authorization);
    if (detail === "not-loader") return this.#mayLackLease(fetch);
    if (detail !== "origin-slow") return false;
    // Another request had the lease, or a stored response had become stale.
    const isStale = ({ startMs }: Answer) => startMs + this.#times.freshMs - SLACK_MS <= call.endMs;
    return (
      this.#rivals(fetch, call.startMs - LEASE_MS).length > 1 ||
      answers.some(isStale) ||
      this.#changes.some(({ isSoft }) => isSoft)
    );
  }

  /** The causes of `detail=not-loader` in docs/reference/edge-cases.md. */
  #mayLackLease(fetch: Fetch): boolean {
    const { call } = fetch;
    const fromMs = call.startMs - ageLimitMs(this.#world, call, fetch.boundMs) - SLACK_MS;
    const ended = (pauseMs: number) =>
      this.#answers.filter(({ endMs }) => endMs >= fromMs - pauseMs && endMs <= call.endMs);
    // The time that the origin has taken counts towards the age.
    if (ended(PASS_MS).some(({ startMs, endMs }) => endMs - startMs >= this.#times.freshMs)) return true;
    if (ended(RETRY_MS).some((one) => this.#hasFailed(one))) return true;
    // The loads that it has waited for were invalidated or abandoned, or Halo has failed.
    const rivals = this.#rivals(fetch, call.startMs - LEASE_MS);
    const isRevoked = this.#changes.some((one) => mayApply(one.call, call.startMs - LEASE_MS, call.endMs));
    const hasWaited = this.#rivals(fetch, call.startMs - SLACK_MS).length > 2;
    return (isRevoked && hasWaited) || rivals.some(hasLeft) || !this.#isOrderly(fetch, fromMs - PASS_MS);
  }

  /** The response that an identical request has got, or is loading, serves this one too. */
  #checkHit(fetch: Fetch): void {
    const { call } = fetch;
    const earlier = this.#fetches.findLast((one) => {
      const answer = one !== fetch && isSame(one, fetch) && !noteOf(one).includes("detail=") && this.#answerOf(one);
      return answer && answer.startMs < call.startMs && one.call.startMs < call.startMs;
    });
    const answer = earlier && this.#answerOf(earlier);
    if (answer === undefined) return;
    // A fresh hit shows that the response has survived everything before its bound.
    const seenMs = earlier && /hit; ttl=[1-9]/.test(noteOf(earlier)) ? earlier.call.startMs : this.#loadStartMs(answer);
    const fromMs = seenMs - fetch.boundMs - 2 * SLACK_MS;
    const rivals = this.#rivals(fetch, fromMs);
    if (!rivals.every(isPlain) || rivals.some(hasLeft) || !this.#isOrderly(fetch, fromMs)) return;
    // With several homes, the invalidation by a POST may go on after its reply.
    const lateMs = ({ role }: Invalidation["call"]) =>
      role === "cache" && this.#world.homes.length > 1 ? LEASE_MS : 0;
    if (this.#changes.some((one) => mayApply(one.call, fromMs - lateMs(one.call), call.endMs))) return;
    // The failure of another request may have left a hit-for-pass marker.
    const isAlone = this.#rivals(fetch, call.startMs - SLACK_MS).length === 1;
    const failures = this.#answers.filter((one) => one.endMs >= fromMs && this.#hasFailed(one));
    if (failures.some(({ startMs }) => startMs < (isAlone ? call.startMs : call.endMs))) return;
    const { freshMs, revalidateMs, errorMs } = this.#times;
    const overMs = call.endMs + this.#world.skewMs + 1_000 - answer.startMs - freshMs;
    const expect = (what: string, isServed: boolean) => {
      this.#world.judged("a response must be a hit");
      if (!isServed) this.#report(fetch, `${what} is not served`, `${answer.id}`);
    };
    if (overMs < 0) expect("fresh response", isHit(fetch));
    else if (overMs < revalidateMs && fetch.hasWaitUntil && this.#front !== "hono")
      expect("stale response", isHit(fetch));
    else if (overMs < errorMs) expect("response for errors", call.value?.status === 200);
  }

  /** When the load of this answer began. It may have asked with conditions first, under the same lease. */
  #loadStartMs({ id, startMs }: Answer): number {
    const first = this.#answers.find((one) => one.isAmbiguous && one.id < id && Math.abs(startMs - one.endMs) < 1);
    return first?.startMs ?? startMs;
  }

  #checkWait(fetch: Fetch, answer: Answer | undefined): void {
    const { startMs, endMs } = fetch.call;
    if (answer === undefined || endMs - startMs < SLACK_MS) return;
    const during = this.#awaitable(fetch).filter((one) => one.endMs > startMs && one.startMs < endMs);
    const idleMs = during.reduce((left, one) => left - (one.endMs - one.startMs), endMs - startMs);
    const rivals = this.#rivals(fetch, startMs - LEASE_MS);
    // A request looks up the URL and its variant, and may move a stale variant in between.
    const fallbackMs = 3 * Math.max(SLACK_MS, this.#world.settings.HALO_ORIGIN_FALLBACK_MS);
    if (noteOf(fetch).includes("detail=halo-") && rivals.length === 1 && idleMs > fallbackMs)
      this.#report(fetch, "falls back late");
    if (rivals.some(({ visit, hasWaitUntil }) => isCancelled(visit, hasWaitUntil, endMs))) return;
    if (idleMs > SLACK_MS * (1 + during.length) && this.#isOrderly(fetch, startMs - LEASE_MS))
      this.#report(fetch, "waits without a load");
  }

  /** The answers that this request may wait for. */
  #awaitable({ method }: Fetch): readonly Answer[] {
    return method === "HEAD" ? this.#headAnswers : this.#answers;
  }

  /**
   * The requests in the same home from that time until the end of this one, which is among them. A HEAD takes no part in
   * loads, so it has no rivals, and is the rival of no other request.
   */
  #rivals(fetch: Fetch, fromMs: number): readonly Fetch[] {
    const { call } = fetch;
    if (fetch.method === "HEAD") return [fetch];
    return this.#fetches.filter(({ method, call: { space, startMs, endMs } }) => {
      if (method === "HEAD") return false;
      return (
        space.home === call.space.home && startMs <= call.endMs && Math.min(endMs, startMs + 2 * LEASE_MS) >= fromMs
      );
    });
  }

  #isOrderly(fetch: Fetch, fromMs: number): boolean {
    return this.#rivals(fetch, fromMs).every(
      (one) =>
        !isFallback(one) &&
        !isExhausted(one.visit) &&
        isCalm(this.#world, one.call, one.call.startMs, fetch.call.endMs),
    );
  }

  #answerOf({ call }: Fetch): Answer | undefined {
    const isReplied = ({ id }: Answer) => id === call.value?.id;
    return this.#answers.find(isReplied) ?? this.#headAnswers.find(isReplied);
  }

  #hasFailed(answer: Answer): boolean {
    return answer.result !== "ok" || this.#timesOut(answer);
  }

  #timesOut({ startMs, endMs }: Answer): boolean {
    return endMs - startMs > Number(this.#world.deployment.variables.HALO_ORIGIN_TIMEOUT_MS || 20_000);
  }

  #report({ call }: Fetch, kind: string, detail = ""): void {
    this.#world.violation("a cache caches", kind, `${call.label}: ${JSON.stringify(call.value)} ${detail}`, { call });
  }
}
