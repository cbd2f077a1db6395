// An origin whose page shows the request that it was made for. It sends no Vary, and has bad habits that real servers have.

export const FRESH_SECONDS = 20;
export const STALE_SECONDS = 20;
export const FIRST_DATE = "Mon, 01 Jan 2024 00:00:00 GMT";
export const PAGE_TYPE = "application/json";
/** The query of a URL that redirects. */
export const MOVED = "?moved";

type HeaderValues = Readonly<Record<string, string>>;

interface Reaction {
  readonly status: number;
  readonly body?: string | ReadableStream<Uint8Array>;
  readonly headers?: HeaderValues;
  readonly omitsValidator?: boolean;
}

const PART_BYTES = 7;
const partOf = (page: string) => page.slice(0, PART_BYTES);
const contentRangeOf = (page: string) => ({ "content-range": `bytes 0-${PART_BYTES - 1}/${page.length}` });

/** The answers to a request with Range. Only the first two follow RFC 9110. */
export const RANGE_HABITS = {
  "206": (page) => ({ status: 206, body: partOf(page), headers: contentRangeOf(page) }),
  ignored: (page) => ({ status: 200, body: page }),
  "a part with 200": (page) => ({ status: 200, body: partOf(page) }),
  "a part with 200 and Content-Range": (page) => ({ status: 200, body: partOf(page), headers: contentRangeOf(page) }),
  "400": () => ({ status: 400, body: "ranges are not supported" }),
} satisfies Record<string, (page: string) => Reaction>;

/** The answers to a condition that names the current page. Only the first two are harmless. */
export const CONDITION_HABITS = {
  "304": () => ({ status: 304 }),
  ignored: (page) => ({ status: 200, body: page }),
  "412": () => ({ status: 412 }),
  "412 with an error page": () => ({ status: 412, body: "<h1>Failed</h1>", headers: { "content-type": "text/html" } }),
  "412 without a validator": () => ({ status: 412, omitsValidator: true }),
  "200 without a body": () => ({ status: 200 }),
  "200 with an empty stream": () => ({ status: 200, body: new ReadableStream({ pull: (stream) => stream.close() }) }),
  "204": () => ({ status: 204 }),
} satisfies Record<string, (page: string) => Reaction>;

/** The answers to a HEAD. Only the first has the headers of the page. */
export const HEAD_HABITS = {
  "like GET": () => ({ status: 200 }),
  "405": () => ({ status: 405 }),
  "another Content-Type": () => ({ status: 200, headers: { "content-type": "text/html" } }),
} satisfies Record<string, () => Reaction>;

/** The validator of each version of the page. An origin with a fixed date misses its changes, and evaluates no conditions. */
export const VALIDATOR_HABITS = {
  ETag: (version) => ({ etag: `"v${version}"` }),
  date: (version) => ({ "last-modified": new Date(Date.parse(FIRST_DATE) + version * 1_000).toUTCString() }),
  "fixed date": () => ({ "last-modified": FIRST_DATE }),
  none: () => ({}),
} satisfies Record<string, (version: number) => HeaderValues>;

export interface Habits {
  readonly range: keyof typeof RANGE_HABITS;
  readonly condition: keyof typeof CONDITION_HABITS;
  readonly head: keyof typeof HEAD_HABITS;
  readonly validator: keyof typeof VALIDATOR_HABITS;
  readonly hasStaleWindow: boolean;
  /** The version in which the page is really empty. Undefined: it never is. */
  readonly emptyVersion: number | undefined;
  /** The number of spaces after the page's JSON. */
  readonly paddingBytes: number;
}

/** The body of the page. */
export interface Page {
  readonly version: number;
  /** The request's path, query and fragment. */
  readonly target: string;
  readonly method: string;
  /** The request's headers, except for those that the cache handles itself. */
  readonly headers: HeaderValues;
}

/** docs/use/responses/cache-key.md: the cache handles these headers itself. If-Range only qualifies Range. */
export const HANDLED_HEADERS = /^(?:accept-encoding|range|if-range|if-none-match|if-modified-since)$/;

export class Origin {
  /**
   * The habit that has shaped each answer, as in `range: 206`, or undefined for the page and the redirect. The header
   * `Answer` of a response is its position in this list.
   */
  readonly answers: (string | undefined)[] = [];
  readonly #habits: Habits;
  readonly #changeTimesMs: number[] = [];

  constructor(habits: Habits) {
    this.#habits = habits;
  }

  changePage(): void {
    this.#changeTimesMs.push(Date.now());
  }

  versionAt(timeMs: number): number {
    return this.#changeTimesMs.filter((changeMs) => changeMs < timeMs).length;
  }

  hasEmptyVersionFrom(oldest: number): boolean {
    const { emptyVersion = -1 } = this.#habits;
    return oldest <= emptyVersion && emptyVersion <= this.#changeTimesMs.length;
  }

  readonly fetch = async (request: Request): Promise<Response> => {
    const { pathname, search, hash } = new URL(request.url);
    const { method, headers } = request;
    const page: Page = {
      version: this.#changeTimesMs.length,
      target: pathname + search + hash,
      method,
      headers: Object.fromEntries([...headers].filter(([name]) => !HANDLED_HEADERS.test(name))),
    };
    const validator: HeaderValues = VALIDATOR_HABITS[this.#habits.validator](page.version);
    const [reaction, habit] = this.#react(request, page, validator);
    const staleWindow = this.#habits.hasStaleWindow ? `, stale-while-revalidate=${STALE_SECONDS}` : "";
    const response = new Response(method === "HEAD" ? null : (reaction.body ?? null), {
      status: reaction.status,
      headers: {
        "cache-control": `public, max-age=${FRESH_SECONDS}${staleWindow}`,
        "content-type": PAGE_TYPE,
        answer: `${this.answers.length}`,
        ...(!reaction.omitsValidator && validator),
        ...reaction.headers,
      },
    });
    this.answers.push(habit);
    // Imitates a `fetch` that has followed the redirect.
    const isFollowed = search === MOVED && request.redirect === "follow";
    return isFollowed ? Object.defineProperty(response, "redirected", { value: true }) : response;
  };

  #react(request: Request, page: Page, validator: HeaderValues): [reaction: Reaction, habit?: string] {
    const { range, condition, head, emptyVersion, paddingBytes } = this.#habits;
    const text = page.version === emptyVersion ? "" : JSON.stringify(page) + " ".repeat(paddingBytes);
    if (new URL(request.url).search === MOVED && request.redirect === "manual")
      return [{ status: 301, headers: { location: "/elsewhere" }, omitsValidator: true }];
    if (request.method === "HEAD") return [HEAD_HABITS[head](), `head: ${head}`];
    if (this.#isUnchanged(request, validator)) return [CONDITION_HABITS[condition](text), `condition: ${condition}`];
    if (text === "") return [{ status: 200, body: text }, `empty page: ${this.#habits.validator}`];
    if (request.headers.has("range")) return [RANGE_HABITS[range](text), `range: ${range}`];
    return [{ status: 200, body: text }];
  }

  #isUnchanged({ headers }: Request, validator: HeaderValues): boolean {
    if (this.#habits.validator === "fixed date") return false;
    if (headers.has("if-none-match")) return headers.get("if-none-match") === validator.etag;
    return headers.get("if-modified-since") === validator["last-modified"];
  }
}
