// Compares a visitor's reply with what the origin would have answered. Each exception names the page that states it.

import { HTTP_ROUNDING_MS, WINDOW_LAG_MS } from "../simulation/calm/tolerances.ts";
import { FRESH_SECONDS, HANDLED_HEADERS, MOVED, type Origin, PAGE_TYPE, type Page, STALE_SECONDS } from "./origin.ts";
import { type Front, IGNORING, PUBLIC_HOST, type Scenario, type Visit } from "./scenario.ts";

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** When the request began. */
  readonly startMs: number;
}

/** Headers that the origin may lack, although the visitor has sent them. No other visitor's value may take their place. */
const REMOVED: readonly { readonly names: RegExp; readonly fronts?: readonly Front[] }[] = [
  // docs/use/responses/cache-key.md: the browser's headers, trace IDs and the location.
  { names: /^(?:sec-fetch-dest|sec-purpose|dnt|priority|purpose|traceparent|x-request-id|cf-ray|cf-ipcountry)$/ },
  { names: /^(?:user-agent|referer)$/, fronts: ["hono", "proxy"] },
  // The same page: Via counts as an address, because it names the earlier proxies.
  { names: /^via$/ },
  // docs/reference/http-cache.md, "Directives of a request": these are addressed to the cache.
  { names: /^(?:cache-control|pragma)$/ },
  // docs/use/responses/proxy.md: the proxy believes forwarding headers only from a trusted proxy.
  { names: /^(?:x-forwarded-host|x-original-url)$/, fronts: ["proxy"] },
  // RFC 9110 section 7.6.1: these end at the first hop.
  { names: /^(?:connection|te)$/ },
];

/** The cache's own headers. They are the same for all visitors, so no visitor decides them. */
const OF_THE_CACHE = { "cache-control": "max-age=0", "user-agent": "halo-cache" };
const CONSTANT_HEADERS: Readonly<Record<Front, Readonly<Record<string, string>>>> = {
  fetch: OF_THE_CACHE,
  // docs/use/responses/cache-key.md: Host is that of the URL.
  hono: { ...OF_THE_CACHE, host: PUBLIC_HOST },
  // docs/use/responses/proxy.md: the public host and the fixed address.
  proxy: {
    ...OF_THE_CACHE,
    forwarded: `for=192.31.196.1;host="${PUBLIC_HOST}";proto=https`,
    "x-forwarded-for": "192.31.196.1",
    "x-forwarded-host": PUBLIC_HOST,
    "x-forwarded-port": "443",
    "x-forwarded-proto": "https",
    "x-real-ip": "192.31.196.1",
  },
};
/** docs/use/responses/proxy.md: the proxy always adds itself to Via. */
const PROXY_IN_VIA = /(?:^|, )1\.1 halo-\w+$/;

/** Whether the visitor asks for the whole page, without a range or a condition. */
export function isPlain({ method, headers }: Visit): boolean {
  const names = ["range", "if-match", "if-none-match", "if-modified-since"];
  return method === "GET" && !names.some((name) => name in headers);
}

export class Judge {
  readonly #scenario: Scenario;
  readonly #origin: Origin;

  constructor(scenario: Scenario, origin: Origin) {
    this.#scenario = scenario;
    this.#origin = origin;
  }

  /** Returns what is wrong with the reply to a plain visit, or undefined if the origin could have sent it. */
  faultOf(visit: Visit, reply: Reply): string | undefined {
    const isRedirect = new URL(visit.url).search === MOVED && visit.redirect === "manual";
    if (reply.status !== (isRedirect ? 301 : 200)) return `the status is ${reply.status}`;
    if (isRedirect) return undefined;
    if (reply.text === "") return this.#mayBeEmptyAt(reply.startMs) ? undefined : "the body is empty";
    const page = parsePage(reply.text);
    const { paddingBytes } = this.#scenario.habits;
    if (page === undefined || reply.text.length !== JSON.stringify(page).length + paddingBytes)
      return "the body is not the whole page";
    if (reply.headers.get("content-type") !== PAGE_TYPE) return "the Content-Type is not that of the page";
    if (page.method !== "GET") return "the page was made for another method";
    if (!this.#targetsOf(visit).includes(page.target)) return "the page was made for another URL";
    if (page.version < this.#oldestVersionAt(reply.startMs)) return "the page has outlived its lifetime";
    return this.#headerFaultOf(visit, page);
  }

  /** The targets that the origin may have got for this visit. A fragment need not reach it. */
  #targetsOf({ url }: Visit): string[] {
    const { pathname, search, hash } = new URL(url);
    const targets = [pathname + search, pathname + search + hash];
    if (!this.#scenario.isIgnoring) return targets;
    // docs/use/responses.md: the options `ignoreParams` and `sortParams`.
    const params = search.slice(1).split("&");
    const query = params.filter((param) => !IGNORING.ignoreParams.some((name) => param.startsWith(`${name}=`)));
    return [...targets, [pathname, query.sort().join("&")].filter(Boolean).join("?")];
  }

  /** Whether the page has been empty in a version that a request from that time may get. */
  #mayBeEmptyAt(timeMs: number): boolean {
    return this.#origin.hasEmptyVersionFrom(this.#oldestVersionAt(timeMs));
  }

  #oldestVersionAt(timeMs: number): number {
    const seconds = FRESH_SECONDS + (this.#scenario.habits.hasStaleWindow ? STALE_SECONDS : 0);
    return this.#origin.versionAt(timeMs - seconds * 1_000 - HTTP_ROUNDING_MS - WINDOW_LAG_MS);
  }

  #headerFaultOf(visit: Visit, page: Page): string | undefined {
    const { front } = this.#scenario;
    const received = new Map(Object.entries(page.headers));
    if (front === "proxy") received.set("via", received.get("via")?.replace(PROXY_IN_VIA, "") ?? "");
    if (received.get("via") === "") received.delete("via");
    for (const [name, value] of received)
      if (value !== visit.headers[name] && value !== CONSTANT_HEADERS[front][name])
        return `the page was made with another visitor's ${name}`;
    for (const [name, value] of Object.entries(visit.headers))
      if (received.get(name) !== value && !this.#mayLack(visit, name))
        return `the page was made without the visitor's ${name}`;
    return undefined;
  }

  #mayLack(visit: Visit, name: string): boolean {
    const { front, isIgnoring } = this.#scenario;
    if (HANDLED_HEADERS.test(name) || visit.headers.connection === name) return true;
    if (isIgnoring && IGNORING.ignoreHeaders.some((ignored) => ignored.toLowerCase() === name)) return true;
    return REMOVED.some(({ names, fronts }) => names.test(name) && (fronts?.includes(front) ?? true));
  }
}

function parsePage(text: string): Page | undefined {
  try {
    return JSON.parse(text) as Page;
  } catch {
    return undefined;
  }
}
