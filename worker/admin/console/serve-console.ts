// Serves the console at /console: a page that gets all its data from the API, with the token that its user enters. The
// files hold nothing about the cluster, so they need no token. The content security policy allows only files from this
// origin. It forbids inline scripts and styles, frames around the page, and text that is parsed as markup (Trusted
// Types).

import { problem } from "../../../common/http/problem.ts";
import { methodNotAllowed, problemReply } from "../../router/replies.ts";
import type { ConsoleFiles } from "./console-files.ts";

export const CONSOLE_PATH = "/console";

/** The page and the files that it loads. Their links are relative, so that Halo can be mounted below any path. */
export const CONSOLE_PATHS = [CONSOLE_PATH, "/console/", "/console/app.js", "/console/app.css", "/console/icon.svg"];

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
 * Returns the handler for the console's paths. `text`: the module that tools/console/build.ts has written. It is parsed at
 * the first request for the console.
 */
export function createConsole(text: string): (request: Request) => Response {
  let files: ConsoleFiles | undefined;
  return (request) => {
    if (request.method !== "GET" && request.method !== "HEAD") return methodNotAllowed(request.method, "GET, HEAD");
    files ??= JSON.parse(text) as ConsoleFiles;
    // The bare runtime joins Host and target without checking them.
    const url = URL.parse(request.url);
    if (url === null) return new Response("expected a valid Host header\n", { status: 400 });
    const { pathname, searchParams } = url;
    // At `/console/`, the relative links of the page would lead nowhere. So this path redirects to `/console`.
    if (pathname === `${CONSOLE_PATH}/`)
      return new Response(null, { status: 308, headers: { ...HEADERS, Location: "../console" } });
    const [contentType, body] = fileAt(files, pathname);
    if (body === undefined) return problemReply(problem("unknown-path", `the console is at ${CONSOLE_PATH}`));
    const isVersioned = searchParams.get("v") === files.version;
    const etag = `"${files.version}"`;
    const headers = {
      ...HEADERS,
      "Content-Type": contentType,
      "Cache-Control": isVersioned ? FOR_EVER : "no-cache",
      ETag: etag,
    };
    if (request.headers.get("If-None-Match") === etag) return new Response(null, { status: 304, headers });
    return new Response(request.method === "HEAD" ? null : body, { headers });
  };
}

function fileAt({ page, script, style, icon }: ConsoleFiles, pathname: string): [contentType: string, body?: string] {
  switch (pathname) {
    case CONSOLE_PATH:
      return ["text/html; charset=utf-8", page];
    case "/console/app.js":
      return ["text/javascript; charset=utf-8", script];
    case "/console/app.css":
      return ["text/css; charset=utf-8", style];
    case "/console/icon.svg":
      return ["image/svg+xml", icon];
    default:
      return ["text/plain"];
  }
}
