// The loopback server of `halo-cache console`: who gets through to the cluster, and what.

import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { openGateway } from "../../../cli/gateway.ts";
import type { Fetch } from "../../../client/wire/transport.ts";

async function open(reply: Fetch = async () => new Response("data")) {
  const upstream = vi.fn(reply);
  const page = () => new Response("page");
  const gateway = await openGateway({ url: "https://halo.example/cache", token: "root", fetch: upstream }, { page });
  onTestFinished(gateway.close);
  const authorization = `Bearer ${gateway.token}`;
  // Unlike `fetch`, this sends any host and path.
  const send = async (path: string, headers: Record<string, string>, method = "GET") => {
    const [response] = await once(request(gateway.url, { path, method, headers }).end(), "response");
    return { status: (response as IncomingMessage).statusCode, text: await text(response), headers: response.headers };
  };
  return { ...gateway, upstream, authorization, send };
}

test("another local user or web page reaches nothing without the token of this run", async () => {
  const [{ send, upstream, token, url }, other] = [await open(), await open()];
  expect(url).toMatch(/^http:\/\/127\.0\.0\.1:/);
  const guesses = [{}, { authorization: other.authorization }, { authorization: "Bearer root" }, { cookie: token }];
  for (const headers of guesses as Record<string, string>[])
    for (const path of [`/admin/v1/export?token=${token}`, "/v1/kv/a", "/console/../v1/kv/a", "/metrics"])
      expect((await send(path, headers, "POST")).status).toBe(401);
  expect(await send("/console", {})).toMatchObject({ status: 200, text: "page" });
  expect(upstream).not.toHaveBeenCalled();
});

test("a rebound host name or another origin is refused, even with the token", async () => {
  const { send, upstream, authorization } = await open();
  const crossSiteHeaders = [
    ...["evil.example", "127.0.0.1.evil.example", "localhost:80@evil.example"].map((host) => ({ host })),
    ...["https://evil.example", "http://127.0.0.1:1", "null"].map((origin) => ({ origin })),
  ];
  for (const crossSite of crossSiteHeaders) {
    for (const [method, path] of [
      ["GET", "/console"],
      ["POST", "/v1/purge"],
      ["OPTIONS", "/v1/purge"],
    ] as const) {
      const { status, headers } = await send(path, { authorization, ...crossSite }, method);
      expect([status, headers["access-control-allow-origin"]]).toEqual([403, undefined]);
    }
  }
  expect(upstream).not.toHaveBeenCalled();
});

test("the cluster's token goes only to the cluster's API, and cookies go nowhere", async () => {
  const { send, upstream, authorization, url } = await open();
  await send("/v1/../../other", { authorization });
  await send("http://evil.example/v1/kv/a%2Fb?x=1", { authorization, origin: url, cookie: "a=b", "if-match": '"1"' });
  expect(upstream.mock.calls.map(([to, { headers }]) => [to, headers])).toEqual([
    ["https://halo.example/cache/v1/kv/a%2Fb?x=1", { authorization: "Bearer root", "if-match": '"1"' }],
  ]);
});

test("the metrics, which the console's latency charts read, come from the cluster", async () => {
  const { send, authorization } = await open();
  expect((await send("/metrics", { authorization })).text).toBe("data");
  expect((await send("/metrics-of-another-app", { authorization })).text).toBe("page");
});

test.for(["Content-Encoding", "MF-Content-Encoding"])(
  "a reply with %s arrives whole and decompressed",
  async (name) => {
    const body = "data".repeat(1_000);
    // `fetch` decompresses the body, and keeps the headers of the compressed one.
    const headers = { [name]: "gzip", "Content-Length": "50" };
    const { url, authorization } = await open(async () => new Response(body, { headers }));
    expect(await (await fetch(`${url}/metrics`, { headers: { authorization } })).text()).toBe(body);
  },
);

test("bodies are streamed, and a closed tab ends its request", async () => {
  const { upstream, authorization, url } = await open(async (_, { body }) => {
    const bytes = new Uint8Array(await new Response(body).arrayBuffer());
    return new Response(new ReadableStream({ start: (controller) => controller.enqueue(bytes) }));
  });
  const response = await fetch(`${url}/v1/kv/a`, { method: "PUT", headers: { authorization }, body: "event" });
  const reader = response.body?.getReader();
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe("event");
  await reader?.cancel();
  await expect.poll(() => upstream.mock.calls[0]?.[1].signal?.aborted).toBe(true);
});
