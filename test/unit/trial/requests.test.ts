// The trial repeats a request only if it has not reached the Worker.

import { expect, test } from "vitest";
import { repeatingFetch } from "../../../tools/trial/requests.ts";

const page = (status: number, title: string) => () =>
  new Response(`<title>${title}</title>`, { status, headers: { "Content-Type": "text/html" } });
const problem = (status: number, slug: string) => () =>
  Response.json({ type: `/problems/${slug}`, detail: "Script not found" }, { status });
const NO_SCRIPT = page(500, "Script not found | halo.example.workers.dev | Cloudflare");
const NO_PAGE = page(404, "Page not found");

/** Sends one request to an address that fails `failures` times, and returns the last status and what was sent. */
async function send(init: RequestInit, failure: () => Response, failures = 1) {
  const sent: RequestInit[] = [];
  const fetch = async (_url: string, init: RequestInit) => (sent.push(init) > failures ? new Response() : failure());
  const response = await repeatingFetch(fetch, [0, 0])("https://halo.test/v1/kv/k", init);
  return { status: response.status, body: await response.text(), sent };
}

test.each(["GET", "HEAD", "POST"])("a %s that has not reached the Worker is sent again", async (method) => {
  for (const failure of [NO_SCRIPT, NO_PAGE]) {
    const body = method === "POST" ? "v" : undefined;
    const { status, sent } = await send({ method, body, headers: { "Idempotency-Key": "1" } }, failure);
    expect(status).toBe(200);
    expect(sent[1]).toEqual({ method, body, headers: { "idempotency-key": "1", connection: "close" } });
  }
});

test.each([
  { what: "Halo's own 404", init: { method: "GET" }, failure: problem(404, "not-found") },
  { what: "Halo's own 404 for a HEAD", init: { method: "HEAD" }, failure: problem(404, "not-found") },
  { what: "Halo's own 500", init: { method: "POST" }, failure: problem(500, "internal-error") },
  { what: "an exception in the Worker", init: { method: "POST" }, failure: page(500, "Worker threw exception") },
  { what: "a stream", init: { method: "PUT", body: new ReadableStream() }, failure: NO_SCRIPT },
])("it is not sent again after $what", async ({ init, failure }) => {
  expect((await send(init, failure)).sent).toHaveLength(1);
});

test("the repetitions end, and the caller gets the last page", async () => {
  const { status, body, sent } = await send({ method: "GET" }, NO_SCRIPT, Number.POSITIVE_INFINITY);
  expect([status, body, sent.length]).toEqual([500, expect.stringContaining("Script not found"), 3]);
});

test("an abort ends the pause", async () => {
  const fetch = repeatingFetch(async () => NO_PAGE(), [600_000]);
  await expect(fetch("https://halo.test", { signal: AbortSignal.abort() })).rejects.toMatchObject({
    name: "AbortError",
  });
});
