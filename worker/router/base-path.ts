// Serves Halo below a path of another Worker.

import { Hono } from "hono";
import { mount } from "hono/mount";
import { TrieRouter } from "hono/router/trie-router";

/** Returns an application that removes `base`, such as `/cache`, from the path and passes the request to `fetch`. */
export function mountedAt(base: string, fetch: Parameters<typeof mount>[0]): Pick<Hono, "fetch"> {
  // The URL parser resolves dot segments, which can lead out of `base`. A malformed Host makes the URL invalid.
  return new Hono({ router: new TrieRouter(), getPath: ({ url }) => URL.parse(url)?.pathname ?? "/" })
    .all(`${base}/*`, mount(fetch))
    .notFound((c) => c.text(`expected a path below ${base}/\n`, 404));
}
