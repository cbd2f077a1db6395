// Requests a page through `cache.fetch`, or as a visitor through Hono's middleware.

import type { Halo, Lifetime } from "../../../../client/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { RELOADS } from "../http.ts";
import type { Visit } from "../visit.ts";
import type { Value } from "./model.ts";

export const PAGE = "https://site.test/";
export const PAGE_KEY = `halo:response:${PAGE}`;
/** Headers that do not select a variant, except for the URL's first response. */
export const BROWSERS: readonly Readonly<Record<string, string>>[] = [{}, { "sec-ch-ua": "Chromium" }, { dnt: "1" }];

export interface Front {
  readonly isMiddleware: boolean;
  /** The visitor's `Cache-Control` and `Pragma`. They must change nothing, so no rule looks at them. */
  readonly directives: Readonly<Record<string, string>>;
}

interface PageRequest extends Front {
  readonly url: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly options: Lifetime & Pick<Value, "tags">;
  readonly passesWaitUntil: boolean;
  origin(request: Request): Promise<Response>;
}

export function drawFront(random: SeededRandom): Front {
  const isMiddleware = random.chance(0.4);
  return { isMiddleware, directives: isMiddleware && random.chance(0.6) ? random.pick(RELOADS) : {} };
}

export async function requestPage({ app, invocation }: Visit, halo: Halo, page: PageRequest): Promise<Response> {
  const { url, method = "GET", headers, directives, options, origin } = page;
  const { waitUntil } = invocation;
  const request = new Request(url, { method, headers: { ...headers, ...directives } });
  if (!page.isMiddleware)
    return app
      .httpCache(halo)
      .fetch(request, { ...options, ...(page.passesWaitUntil && { waitUntil }), fetch: origin });
  return await new app.Hono()
    .use(app.honoCache({ ...options, halo }))
    .all("*", ({ req }) => origin(req.raw))
    .fetch(request, {}, page.passesWaitUntil ? { waitUntil, passThroughOnException() {}, props: {} } : undefined);
}

/** Reads the response. Its text is undefined if the caller has got the origin's failure. */
export async function resultOf(response: Response) {
  const [text, note] = [await response.text(), `${response.headers.get("Cache-Status")}`];
  const result = { text: response.ok ? text : undefined, status: response.status, note };
  return { ...result, isStale: /ttl=[-0]/.test(note), isLocal: note.includes("tier=") };
}
