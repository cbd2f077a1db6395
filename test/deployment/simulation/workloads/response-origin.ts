// An origin with a few pages, whose caching headers are drawn for each run. It numbers and records its answers.

import type { SeededRandom } from "../../../support/random.ts";
import { drawVariant } from "../draw.ts";
import { ERROR_STATUSES, NO_ANSWER_STATUSES } from "../http.ts";
import type { World } from "../world.ts";

export const SITE = "https://origin.test";
/** A body of this size is stored apart from its headers. */
const LARGE_BYTES = 132_000;
/** How an origin says that a page is unchanged. After any answer but a 304, the cache must ask again. */
const UNCHANGED = {
  "304": (headers) => new Response(null, { status: 304, headers }),
  "412": (headers) => new Response("precondition failed", { status: 412, headers }),
  "empty 200": (headers) => new Response(null, { headers }),
  "empty stream": (headers) => new Response(new ReadableStream({ pull: (stream) => stream.close() }), { headers }),
} satisfies Record<string, (headers: Record<string, string>) => Response>;

export interface Page {
  /** With its query. */
  readonly path: string;
  readonly tag: string;
  /** The directives of Cache-Control, with their seconds. */
  readonly directives: Readonly<Record<string, number | true>>;
  readonly headers: Readonly<Record<string, string>>;
  readonly hasValidator: boolean;
  readonly unchanged: keyof typeof UNCHANGED;
  readonly bytes: number;
  version: number;
}

export interface Answer {
  readonly id: number;
  readonly page: Page;
  readonly request: Request;
  readonly body: string;
  readonly result: "ok" | "error" | "down";
  /** Whether it concerns only the cache's conditions, so that the same load asks again. */
  readonly isAmbiguous: boolean;
  readonly startMs: number;
  readonly endMs: number;
}

export class Origin {
  readonly pages: readonly Page[];
  readonly answers: Answer[] = [];
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #results: Readonly<Record<Answer["result"], number>>;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    this.#results = { ok: 12, error: random.pick([0, 2]), down: random.pick([0, 2]) };
    this.pages = ["/a?m=1&n=1", "/a?m=1&n=2", "/b/%C3%A9?m=1&n=1", "/c?m=1&n=1"].map((path) => drawPage(random, path));
  }

  pageOf({ url }: Request): Page | undefined {
    const { pathname, searchParams } = new URL(url);
    return this.pages.find(({ path }) => path === `${pathname}?m=1&n=${searchParams.get("n")}`);
  }

  async fetch(request: Request): Promise<Response> {
    const [world, random, page] = [this.#world, this.#random, this.pageOf(request)];
    // A write to another URL names the page that it has changed.
    if (page === undefined) return new Response(null, { status: 201, headers: [...new URL(request.url).searchParams] });
    if (request.method !== "GET" && request.method !== "HEAD") return new Response(null, { status: 204 });
    const [id, ms, result] = [
      this.answers.length,
      random.pick([5, 5, 50, 400, 2_500]),
      drawVariant(random, this.#results),
    ];
    const etag = `"${page.version}-${request.headers.get("accept-language")}"`;
    const body = `${page.path} ${etag}`.padEnd(page.bytes, ".");
    const isUnchanged = request.headers.get("if-none-match") === etag;
    const isAmbiguous = isUnchanged && result === "ok" && page.unchanged !== "304";
    this.answers.push({ id, page, request, body, result, isAmbiguous, startMs: world.nowMs, endMs: world.nowMs + ms });
    const directives = Object.entries(page.directives).map((pair) => (pair[1] === true ? pair[0] : pair.join("=")));
    world.note("origin", `answer ${id} for ${page.path}: ${result} in ${ms} ms, ${directives}`);
    await new Promise((resolve, reject) => {
      void world.sleep(ms).then(resolve);
      request.signal.addEventListener("abort", () => reject(request.signal.reason));
    });
    if (result === "down" && random.chance(0.5))
      throw Object.assign(new Error("the origin is down"), { name: "OriginError" });
    if (result !== "ok")
      return new Response("failed", { status: random.pick(result === "down" ? NO_ANSWER_STATUSES : ERROR_STATUSES) });
    const headers = {
      ...page.headers,
      ...(page.hasValidator && { etag }),
      "cache-control": directives.join(", "),
      answer: `${id}`,
    };
    if (!isUnchanged) return new Response(request.method === "HEAD" ? null : body, { headers });
    world.count(`response unchanged with ${page.unchanged}`);
    return UNCHANGED[page.unchanged](headers);
  }
}

function drawPage(random: SeededRandom, path: string): Page {
  const tag = random.pick(["red", "blue"]);
  const restrictions = ["private", "no-store", "no-cache", "must-revalidate", "proxy-revalidate"];
  const directives = {
    ...(random.chance(0.85) && { [random.pick(["max-age", "max-age", "s-maxage"])]: random.pick([2, 8, 600]) }),
    ...(random.chance(0.4) && { "stale-while-revalidate": random.pick([2, 60]) }),
    ...(random.chance(0.4) && { "stale-if-error": random.pick([3, 60]) }),
    ...(random.chance(0.3) && { public: true as const }),
    ...(random.chance(0.25) && { [random.pick(restrictions)]: true as const }),
  };
  const headers = {
    [random.pick(["cache-tag", "surrogate-key"])]: tag,
    ...(random.chance(0.4) && { vary: random.chance(0.1) ? "*" : "Accept-Language" }),
    ...(random.chance(0.06) && { "set-cookie": "session=1" }),
  };
  const bytes = random.chance(0.05) ? LARGE_BYTES : 0;
  const unchanged = drawVariant(random.fork(path), { "304": 2, "412": 1, "empty 200": 1, "empty stream": 1 });
  return { path, tag, directives, headers, hasValidator: random.chance(0.5), unchanged, bytes, version: 0 };
}
