// The proxy's content codings behind Miniflare's entry worker, which overwrites Accept-Encoding as Cloudflare does, and
// on the bare runtime, which does not.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, type OutgoingHttpHeaders, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";
import { Miniflare } from "miniflare";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { type Origin, startOrigin } from "../../tools/local/origin.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";

const FILE = randomBytes(2_000).toString("hex");
const OBJECT = { type: "durable-object", storage: "sqlite" } as const;
const GZIP = { "Accept-Encoding": "gzip" };
const REST = { Range: "bytes=1000-" };
/** Each way to the origin, by the path and the headers that lead to it. */
const WAYS = [
  ["a stored response", "/stored", {}],
  ["a response that must not be stored", "/private", {}],
  ["a request with a cookie", "/cookie", { Cookie: "a=b" }],
  ["a path that a rule bypasses", "/bypassed", {}],
] as const;

let origin: Origin;
let runtime: Miniflare;
let asked: IncomingMessage[];

beforeAll(async () => {
  // It cuts ranges from the bytes that it would send, as a server of precompressed files does.
  origin = await startOrigin((got, response) => {
    asked.push(got);
    const { url = "", headers } = got;
    const isZipped = url.startsWith("/always") || headers["accept-encoding"]?.includes("gzip");
    const bytes = isZipped ? gzipSync(FILE) : Buffer.from(FILE);
    if (isZipped) response.setHeader("Content-Encoding", "gzip");
    response.setHeader("Cache-Control", url.startsWith("/private") ? "private" : "max-age=3600");
    response.setHeader("Content-Type", "text/plain").setHeader("ETag", '"a"');
    if (headers.range === undefined) return void response.end(bytes);
    response.writeHead(206, { "Content-Range": `bytes 1000-${bytes.length - 1}/${bytes.length}` });
    response.end(bytes.subarray(1_000));
  });
  const vars = {
    ...LONG_TIMEOUTS,
    HALO_SHARDS: "1",
    HALO_REPLICAS: "1",
    HALO_TOKEN: "token-of-the-tests",
    HALO_ORIGIN: origin.url,
    HALO_ORIGIN_RULES: JSON.stringify([{ path: "/bypassed/*", bypass: true }]),
    HALO_ORIGIN_FALLBACK_MS: "30000",
  };
  const config = {
    name: "proxy",
    compatibilityDate: readWorkerConfig().compatibilityDate,
    manifest: manifestOf(await buildWorker()),
    env: Object.fromEntries(Object.entries(vars).map(([name, value]) => [name, { type: "text", value } as const])),
    exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT },
  };
  const workers = [{ config, dev: { unsafeDirectSockets: [{ host: LOOPBACK, port: 0 }] } }];
  runtime = new Miniflare({ host: LOOPBACK, cf: false, handleStructuredLogs: () => undefined, workers });
});

beforeEach(() => {
  asked = [];
});

afterAll(async () => {
  await runtime?.dispose();
  origin?.stop();
});

describe.each(["miniflare", "bare"])("on %s", (platform) => {
  /** Sends only these headers. `text` is the body after decoding. */
  async function get(path: string, headers: OutgoingHttpHeaders = {}) {
    const base = await (platform === "bare" ? runtime.unsafeGetDirectURL("proxy") : runtime.ready);
    const sent = request(new URL(`${path}/${platform}`, base), { headers }).end();
    const [got] = (await once(sent, "response")) as [IncomingMessage];
    const [bytes, coding] = [await buffer(got), got.headers["content-encoding"]];
    return { status: got.statusCode, coding, text: `${coding === "gzip" ? gunzipSync(bytes) : bytes}` };
  }

  test.for(WAYS)("a caller gets only a coding that it accepts: %s", async ([, path, more]) => {
    for (const _visit of ["first", "second"]) {
      expect(await get(path, { ...more, ...GZIP })).toEqual({ status: 200, coding: "gzip", text: FILE });
      for (const codings of [{}, { "Accept-Encoding": "identity" }, { "Accept-Encoding": "deflate" }])
        expect(await get(path, { ...more, ...codings })).toEqual({ status: 200, coding: undefined, text: FILE });
    }
    expect(asked.map(({ headers }) => headers["accept-encoding"])).not.toContain("br, gzip");
  });

  test.for(WAYS)("a range counts the bytes of the uncompressed body: %s", async ([, start, more]) => {
    const path = `${start}/range`;
    for (const _visit of ["before the whole body", "after it"]) {
      for (const headers of [GZIP, { ...GZIP, "If-Range": '"a"' }, {}])
        expect(await get(path, { ...more, ...REST, ...headers })).toMatchObject({
          status: 206,
          text: FILE.slice(1_000),
        });
      await get(path, { ...more, ...GZIP });
    }
  });

  test("an origin that always compresses: the coding stays, and a stored body is not cut into ranges", async () => {
    const whole = { status: 200, coding: "gzip", text: FILE };
    expect([await get("/always"), await get("/always", REST)]).toEqual([whole, whole]);
    // Like Cloudflare, Miniflare decodes the body for a caller that refuses its coding. It could not decode a part.
    const coding = platform === "bare" ? "gzip" : undefined;
    expect(await get("/always", { ...REST, "Accept-Encoding": "identity" })).toEqual({ ...whole, coding });
    expect(asked).toHaveLength(1);
  });

  test("an origin that always compresses: its own range passes unchanged", async () => {
    const base = await (platform === "bare" ? runtime.unsafeGetDirectURL("proxy") : runtime.ready);
    const [got] = await once(request(new URL(`/always/own/${platform}`, base), { headers: REST }).end(), "response");
    expect([got.statusCode, await buffer(got)]).toEqual([206, gzipSync(FILE).subarray(1_000)]);
  });

  test("the origin gets Via, whether or not the response may be stored", async () => {
    for (const path of ["/via", "/bypassed/via"]) await get(path);
    expect(asked.map(({ headers }) => headers.via?.slice(0, 9))).toEqual(["1.1 halo-", "1.1 halo-"]);
  });
});
