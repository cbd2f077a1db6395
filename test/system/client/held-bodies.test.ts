// Bodies that are read late, cut short or dropped. Only a real connection and a real garbage collection show these.

import { once } from "node:events";
import { createServer, type OutgoingHttpHeaders, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { setImmediate as nextTask } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { gzipSync } from "node:zlib";
import { Hono } from "hono";
import { stream as streamed } from "hono/streaming";
import { describe, expect, onTestFinished, test } from "vitest";
import { Admin } from "../../../cli/admin.ts";
import { cache } from "../../../client/adapters/hono.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { Halo, type HaloBinding } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { createCore } from "../../../client/requests/client-options.ts";
import type { ByteStream, Fetch } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";

setFlagsFromString("--expose-gc");
const collect: () => void = runInNewContext("gc");

const VALUE = "day,visits";
const OF_HALO = { "Halo-Consistency": "strong", ETag: '"1"' };
const INCOMPLETE = { name: "HaloNetworkError", slug: "network" };

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const serveValue = (headers: OutgoingHttpHeaders = {}, body: string | Uint8Array = VALUE) =>
  serve((_request, reply) => reply.writeHead(200, { ...OF_HALO, ...headers }).end(body));

const clientOf = (url: string, fetch?: Fetch) => new Halo({ url, token: "t", fetch });
const textOf = (body: ByteStream | null | undefined) => new Response(body).text();

async function collectUntil(isDone: () => boolean): Promise<void> {
  while (!isDone()) {
    await nextTask();
    collect();
  }
  await nextTask();
}

describe("a body stays readable after its response is dropped", () => {
  const copying: Fetch = (url, init) => fetch(url, init).then((response) => new Response(response.body, response));
  const cached = async (url: string, init?: RequestInit) => (await httpCache(createTestHalo()).fetch(url, init)).body;
  const proxied = async (url: string, init?: RequestInit) => {
    const app = new Hono().all("/", cache({ halo: createTestHalo() }), () => fetch(url));
    return (await app.request("/", init)).body;
  };
  const OPENERS: Readonly<Record<string, (url: string) => Promise<ByteStream | null | undefined>>> = {
    getStream: (url) => clientOf(url).getStream("k"),
    "getStream with a fetch that copies the response": (url) => clientOf(url, copying).getStream("k"),
    "a stream of the command line": (url) =>
      new Admin(createCore({ url, token: "t" })).stream({ method: "GET", path: "/admin/v1/export" }, {}),
    "cache.fetch, uncacheable": (url) => cached(url),
    "cache.fetch, decoded": (url) => cached(`${url}/gzip`),
    "cache.fetch, a bypass": (url) => cached(url, { cache: "no-store" }),
    "cache.fetch, a POST": (url) => cached(url, { method: "POST" }),
    "the middleware": (url) => proxied(url),
    "the middleware, a POST": (url) => proxied(url, { method: "POST" }),
  };

  test.for(Object.entries(OPENERS))("%s", async ([, open]) => {
    const url = await serve((request, reply) => {
      const isGzip = request.url === "/gzip";
      reply.writeHead(200, { ...OF_HALO, "Cache-Control": "no-store", ...(isGzip && { "Content-Encoding": "gzip" }) });
      reply.end(isGzip ? gzipSync(VALUE) : VALUE);
    });
    const body = await open(url);
    // Node cancels this later body, so it has had its chance to cancel the first one.
    const witness = await fetch(url).then((response) => new Response(response.body));
    await collectUntil(() => witness.bodyUsed);
    expect(await textOf(body)).toBe(VALUE);
  });

  /** A client in each of whose requests Node collects the responses that were dropped before. */
  function collectingClient(url: string): Halo {
    const { binding } = createTestHalo();
    const request: HaloBinding["request"] = async (sent) => {
      const witness = await fetch(url).then((response) => new Response(response.body));
      await collectUntil(() => witness.bodyUsed);
      return await binding.request(sent);
    };
    return new Halo({ binding: { request } });
  }

  test("the middleware, while its change invalidates the URL", async () => {
    const url = await serveValue();
    const app = new Hono().all("/", cache({ halo: collectingClient(url) }), () => fetch(url));
    expect(await (await app.request("/", { method: "POST" })).text()).toBe(VALUE);
  });

  test("cache.fetch with a fetch that copies the response, while its change invalidates the URL", async () => {
    const url = await serveValue();
    const init = { method: "POST", fetch: (request: Request) => copying(request.url, request) };
    expect(await (await httpCache(collectingClient(url)).fetch(url, init)).text()).toBe(VALUE);
  });
});

test("the context of a handler whose stream is never read can be collected", async () => {
  const collected: string[] = [];
  const contexts = new FinalizationRegistry<string>((path) => collected.push(path));
  const app = new Hono().get("*", cache({ halo: createTestHalo() }), (c) => {
    contexts.register(c, c.req.path);
    c.header("Cache-Control", "no-store");
    return streamed(c, async (body) => void (await body.write(VALUE)));
  });
  for (const path of ["/a", "/b"]) await app.request(path);
  await expect
    .poll(() => {
      collect();
      return collected;
    })
    .toContain("/a");
});

describe("a stream fails if it ends before", () => {
  test("its Content-Length", async () => {
    const url = await serve((request, reply) => {
      reply.writeHead(200, { ...OF_HALO, "Content-Length": 99 }).write(VALUE, () => request.socket.end());
    });
    await expect(textOf(await clientOf(url).getStream("k"))).rejects.toMatchObject(INCOMPLETE);
  });

  test("the end of its range, in a reply without Content-Length", async () => {
    const halo = clientOf(await serveValue({ "Content-Range": "bytes 5-15/99" }));
    const stream = await halo.getStream("k", { range: { start: 5, end: 15 } });
    await expect(textOf(stream)).rejects.toMatchObject(INCOMPLETE);
  });

  /** A client whose large values end early, without an error. */
  function cuttingClient(): Halo {
    const { binding } = createTestHalo();
    const request: HaloBinding["request"] = async (sent) => {
      const reply = await binding.request(sent);
      if (!(reply.body instanceof ReadableStream)) return reply;
      await reply.body.cancel();
      return { ...reply, body: new Blob([VALUE]).stream() };
    };
    return new Halo({ binding: { request } });
  }
  const LARGE = "x".repeat(1_500_000);

  test("the length of a value from a binding, also in KV's interface", async () => {
    const halo = cuttingClient();
    await Promise.all([halo.set("k", LARGE), haloKV(halo).put("k", LARGE)]);
    await expect(textOf(await halo.getStream("k"))).rejects.toMatchObject(INCOMPLETE);
    await expect(haloKV(halo).get("k", "stream")).rejects.toMatchObject({ cause: INCOMPLETE });
  });

  test("the length of a cached response", async () => {
    const responses = httpCache(cuttingClient());
    await responses.put("https://site.test/", new Response(LARGE));
    await expect((await responses.match("https://site.test/"))?.text()).rejects.toMatchObject(INCOMPLETE);
  });
});

describe("a stream", () => {
  test.for(["Content-Encoding", "MF-Content-Encoding"])(
    "is complete if %s says that its length is another",
    async (name) => {
      const encoded = gzipSync(VALUE);
      const fetch: Fetch = async () =>
        new Response(VALUE, { headers: { ...OF_HALO, [name]: "gzip", "Content-Length": `${encoded.length}` } });
      const entry = await clientOf("http://halo.test", fetch).getStreamEntry("k");
      expect([entry?.size, await textOf(entry?.value)]).toEqual([undefined, VALUE]);
    },
  );

  test.for([VALUE, ""])("can be read into the caller's buffer: %j", async (value) => {
    const stream = await clientOf(await serveValue({ "Content-Length": value.length }, value)).getStream("k");
    const reader = (stream as ByteStream).getReader({ mode: "byob" });
    const next = () => reader.read(new Uint8Array(4));
    let found = "";
    for (let read = await next(); !read.done; read = await next()) found += Buffer.from(read.value);
    expect(found).toBe(value);
  });

  test("reads only as far as its caller", async () => {
    let pulls = 0;
    const pull = (controller: ReadableStreamDefaultController) => controller.enqueue(Uint8Array.of(++pulls));
    const fetch: Fetch = async () =>
      new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), { headers: OF_HALO });
    const stream = await clientOf("http://halo.test", fetch).getStream("k");
    await stream?.getReader().read();
    await nextTask();
    expect(pulls).toBe(1);
  });

  async function serveEndless() {
    const seen = { isClosed: false };
    const url = await serve((_request, reply) => {
      reply.on("close", () => Object.assign(seen, { isClosed: true }));
      reply.writeHead(200, OF_HALO).write(VALUE);
    });
    return { halo: clientOf(url), seen };
  }

  test("closes its connection when it is cancelled", async () => {
    const { halo, seen } = await serveEndless();
    const stream = await halo.getStream("k");
    await stream?.cancel();
    await expect.poll(() => seen.isClosed).toBe(true);
    expect(await stream?.getReader().read()).toMatchObject({ done: true });
  });

  test("closes its connection when it is dropped", async () => {
    const { halo, seen } = await serveEndless();
    await halo.getStream("k").then(() => undefined);
    await collectUntil(() => seen.isClosed);
    expect(seen.isClosed).toBe(true);
  });

  test("fails with the reason of its signal", async () => {
    const [{ halo }, caller, reason] = [await serveEndless(), new AbortController(), new Error("left")];
    const read = textOf(await halo.getStream("k", { signal: caller.signal }));
    caller.abort(reason);
    await expect(read).rejects.toBe(reason);
  });
});
