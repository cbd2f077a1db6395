// A Halo in memory in front of an origin that a test scripts.

import { afterEach, beforeEach, vi } from "vitest";
import { type FetchOptions, httpCache } from "../../../client/adapters/http.ts";
import { coreOf } from "../../../client/adapters/roles.ts";
import { cachedFetch } from "../../../client/responses/client.ts";
import { createTestHalo } from "../../../testing/index.ts";

export const PAGE = "https://site.test/page";
export const NOW = "Thu, 01 Jan 2026 12:00:00 GMT";
export const FRESH = { "Cache-Control": "max-age=60" };

/** Stops the date, so that a slow machine ages no response. */
export function stopDate(): void {
  beforeEach(() => void vi.setSystemTime(NOW));
  afterEach(() => void vi.useRealTimers());
}

/** `isMiddleware`: calls the cache as the middleware does, instead of through `cache.fetch`. */
type Init = RequestInit & FetchOptions & { readonly isMiddleware?: boolean };

export class Site {
  readonly halo = createTestHalo();
  /** The requests that the origin has got. */
  readonly asked: Request[] = [];
  readonly #background: Promise<void>[] = [];
  origin: (request: Request) => Response | Promise<Response>;

  /** Until a test replaces it, the origin answers with these headers, and with the number of the request as the body. */
  constructor(headers: Record<string, string> = FRESH) {
    this.origin = () => new Response(`${this.asked.length}`, { headers });
  }

  /** Resolves with the head of the response. */
  fetch({ isMiddleware, ...init }: Init = {}, url = PAGE): Promise<Response> {
    const fetch = (request: Request) => {
      this.asked.push(request);
      return this.origin(request);
    };
    const options: Init = { fetch, waitUntil: (work) => this.#background.push(work), ...init };
    if (isMiddleware)
      return cachedFetch(coreOf(this.halo), url, options, { run: async (request) => await fetch(request) });
    return httpCache(this.halo).fetch(url, options);
  }

  /** Resolves when the cache has finished all its work. */
  async visit(init: Init = {}, url = PAGE) {
    const response = await this.fetch(init, url);
    const body = await response.text();
    await this.settle();
    return { body, status: response.status, headers: response.headers, note: response.headers.get("cache-status") };
  }

  async settle(): Promise<void> {
    while (this.#background.length > 0) await this.#background.shift();
  }

  skip(seconds: number): void {
    vi.setSystemTime(Date.now() + seconds * 1_000);
  }
}
