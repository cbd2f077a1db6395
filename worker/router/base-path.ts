// Serves Halo below a path of another Worker.

import { Hono } from "hono";
import { mount } from "hono/mount";
import { TrieRouter } from "hono/router/trie-router";

/** Returns an application that removes `base`, such as `/cache`, from the path and passes the request to `fetch`. */
export function mountedAt(base: string, fetch: Parameters<typeof mount>[0]): Pick<Hono, "fetch"> {
  // Routes by the parsed path, because dot segments can lead out of `base`. Parsing fails if Host is malformed.
  return new Hono({ router: new TrieRouter(), getPath: ({ url }) => URL.parse(url)?.pathname ?? "/" })
    .all(`${base}/*`, mount(fetch))
    .notFound((c) => c.text(`expected a path below ${base}/\n`, 404));
}
