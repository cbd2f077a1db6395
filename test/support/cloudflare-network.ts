// Imitates what Cloudflare's network does by default between a client and a Worker on a zone. The runtime does none of
// this. The rules come from Cloudflare's documentation and from public reports, and none has been measured.

import type { Fetch } from "../../client/wire/transport.ts";

/** A part of the list in speed/optimization/content/compression. It has neither NDJSON nor event streams. */
const COMPRESSED_TYPE = /^(?:text\/(?:html|plain|css|xml|javascript)|application\/(?:json|xml|javascript))\s*(?:;|$)/i;
const COMPRESSED_STATUSES = [200, 403, 404];
const COMPRESSED_BYTES_MIN = 48;

/** Returns a `fetch` that reaches `worker` through the network. */
export function onZone(worker: Fetch): Fetch {
  return async (url, init) => await delivered(await worker(normalized(url), init));
}

/** Merges adjacent slashes, decodes unreserved characters, and removes dot segments (rules/normalization). */
function normalized(address: string): string {
  const url = new URL(address);
  url.pathname = url.pathname.replace(/\/{2,}/g, "/").replace(/%([0-9a-f]{2})/gi, (escaped, hex) => {
    const char = String.fromCharCode(Number.parseInt(hex, 16));
    return /[\w.~-]/.test(char) ? char : escaped.toUpperCase();
  });
  return url.href;
}

/** Returns the reply as `fetch` shows it to its caller. So a compressed body has been decoded again. */
async function delivered(reply: Response): Promise<Response> {
  const { status } = reply;
  const headers = new Headers(reply.headers);
  let body: Response["body"] | string = reply.body;
  headers.delete("Cache-Tag");
  headers.append("Server-Timing", "cfEdge;dur=7,cfOrigin;dur=0,cfWorker;dur=9");
  if (/\bno-transform\b/i.test(headers.get("Cache-Control") ?? "")) return new Response(body, { status, headers });

  const type = headers.get("Content-Type") ?? "";
  const isSmall = Number(headers.get("Content-Length") ?? COMPRESSED_BYTES_MIN) < COMPRESSED_BYTES_MIN;
  // Email Obfuscation stands for all features that rewrite HTML (cache/reference/etag-headers).
  if (status === 200 && /^text\/html/i.test(type)) {
    for (const name of ["ETag", "Content-Length"]) headers.delete(name);
    body &&= (await reply.text()).replace(/[\w.+-]+@[\w-]+(?:\.[\w-]+)+/g, "[email protected]");
  }
  if (COMPRESSED_STATUSES.includes(status) && COMPRESSED_TYPE.test(type) && !isSmall) {
    const etag = headers.get("ETag");
    if (etag?.startsWith('"')) headers.set("ETag", `W/${etag}`);
    headers.set("Content-Encoding", "gzip");
    headers.delete("Content-Length");
  }
  return new Response(body, { status, headers });
}
