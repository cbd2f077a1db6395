// Serves the console at /console: a page that gets all its data from the API, with the token that its user enters. The
// files hold nothing about the cluster, so they need no token. The content security policy allows only files from this
// origin. It forbids inline scripts and styles, frames around the page, and text that is parsed as markup (Trusted
// Types).

import { Hono } from "hono";
import { allowMethods } from "../../middleware/validate.ts";
import type { EdgeEnv } from "../../router/context.ts";
import type { EdgeContext } from "../../router/route.ts";
import type { ConsoleFiles } from "./console-files.ts";

const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const HEADERS = {
  "Content-Security-Policy": POLICY,
  "Cross-Origin-Opener-Policy": "same-origin",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Permissions-Policy": "camera=(), geolocation=(), microphone=(), payment=(), usb=()",
  "Referrer-Policy": "no-referrer",
  "X-Content-Type-Options": "nosniff",
};

/** The Cache-Control of files whose URL has the version: such a file never changes. */
const FOR_EVER = "public, max-age=31536000, immutable";

/**
 * Returns the console's routes. `text`: the module that console/build.ts has written. The page's links are
 * relative, so that Halo can be mounted below any path.
 */
export function createConsole(text: string): Hono<EdgeEnv> {
  const { version, page, script, style, icon } = JSON.parse(text) as ConsoleFiles;
  const etag = `"${version}"`;
  const file = (contentType: string, body: string) => (c: EdgeContext) => {
    const cacheControl = c.req.query("v") === version ? FOR_EVER : "no-cache";
    const headers = { ...HEADERS, "Content-Type": contentType, "Cache-Control": cacheControl, ETag: etag };
    // Cloudflare weakens the tag when it compresses the file.
    const isCurrent = c.req.header("If-None-Match")?.replace(/^W\//, "") === etag;
    return isCurrent ? c.body(null, 304, headers) : c.body(body, 200, headers);
  };
  return (
    new Hono<EdgeEnv>()
      .use("/console/*", allowMethods(["GET", "HEAD"]))
      .get("/console", file("text/html; charset=utf-8", page))
      // Redirects to the path without a final slash, because the page's relative links would break with one.
      .get("/console/", (c) => c.body(null, 308, { ...HEADERS, Location: "../console" }))
      .get("/console/app.js", file("text/javascript; charset=utf-8", script))
      .get("/console/app.css", file("text/css; charset=utf-8", style))
      .get("/console/icon.svg", file("image/svg+xml", icon))
  );
}
