// The cache adds conditions that the visitor has not sent. Whatever the origin answers to them, the visitor gets the page.

import { Hono } from "hono";
import { describe, expect, test, vi } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { FRESH, NOW, Site, stopDate } from "./site.ts";

stopDate();

const TAG = { ETag: '"a"' };
const HTML = { ...FRESH, "Content-Type": "text/html" };
const CONDITIONS = ["If-None-Match", "If-Modified-Since"];

const isConditional = ({ headers }: Request) => CONDITIONS.some((name) => headers.has(name));
const streamOf = (...chunks: string[]) => ReadableStream.from(chunks.map((chunk) => new TextEncoder().encode(chunk)));

/** Stores a page and lets it go stale. The origin then gives `answer` to a request with conditions. */
async function staleSite(answer: () => Response, fields: object = TAG, body = "page"): Promise<Site> {
  const site = new Site();
  site.origin = (request) =>
    isConditional(request) ? answer() : new Response(body, { headers: { ...HTML, ...fields } });
  await site.visit();
  site.skip(60);
  return site;
}

const SUBSTITUTES: [string, (headers: Record<string, string>) => Response][] = [
  ["a 412", (headers) => new Response(null, { status: 412, headers })],
  ["a 412 with an error page", (headers) => Response.json({ error: "no" }, { status: 412, headers })],
  ["a 204", (headers) => new Response(null, { status: 204, headers })],
  ["a 200 without a body", (headers) => new Response(null, { headers })],
  ["a 200 with an empty string", (headers) => new Response("", { headers })],
  [
    "a 200 with the length 0",
    (headers) => new Response(streamOf(), { headers: { ...headers, "Content-Length": "0" } }),
  ],
  ["a 200 with the page's length", (headers) => new Response(null, { headers: { ...headers, "Content-Length": "4" } })],
  ["a 200 that streams only empty chunks", (headers) => new Response(streamOf("", ""), { headers })],
];

const VALIDATORS = [
  [TAG, TAG],
  [{ ETag: 'W/"a"' }, TAG],
  [{ "Last-Modified": NOW }, { "Last-Modified": NOW }],
  [TAG, {}],
  [TAG, { "Last-Modified": NOW }],
] as const;

describe.each(SUBSTITUTES)("%s", (_, substitute) => {
  test.for(VALIDATORS)("makes the load of a page with %j ask again if it has %j", async ([stored, sent]) => {
    const site = await staleSite(() => substitute({ ...sent }), stored);
    for (const note of ["Halo; fwd=stale; fwd-status=200; stored", "Halo; hit; ttl=60"]) {
      const seen = await site.visit();
      expect(seen).toMatchObject({ status: 200, body: "page", note });
      expect(seen.headers.get("content-type")).toBe("text/html");
    }
    expect(site.asked.map(isConditional)).toEqual([false, true, false]);
  });

  test("reaches no visitor with `fetchesOnce`, because the origin gets no conditions", async () => {
    const site = await staleSite(() => substitute(TAG));
    for (const note of ["Halo; fwd=stale; fwd-status=200; stored", "Halo; hit; ttl=60"])
      expect(await site.visit({ fetchesOnce: true })).toMatchObject({ status: 200, body: "page", note });
    expect(site.asked.map(isConditional)).toEqual([false, false]);
  });
});

describe.for([false, true])("with `fetchesOnce` %s, a page that becomes empty", (fetchesOnce) => {
  test.for(VALIDATORS)("is served empty, if its validator goes from %j to %j", async ([stored, sent]) => {
    const site = await staleSite(() => new Response(), stored);
    site.origin = () => new Response("", { headers: { ...FRESH, ...sent } });
    for (const note of ["stored", "hit"])
      expect(await site.visit({ fetchesOnce })).toMatchObject({ body: "", note: expect.stringContaining(note) });
  });
});

test("the age of a response counts from the request that has fetched it", async () => {
  const site: Site = await staleSite(() => {
    site.skip(10);
    return new Response(null, { status: 412 });
  });
  await site.visit();
  expect((await site.visit()).note).toBe("Halo; hit; ttl=60");
});

describe("one request replaces the page if the response", () => {
  test.for<[string, () => Response, string]>([
    ["is empty, and has another ETag", () => new Response(null, { headers: { ...FRESH, ETag: '"b"' } }), ""],
    ["has a body and the same ETag", () => new Response("new", { headers: { ...FRESH, ...TAG } }), "new"],
    ["has a body and no validator", () => new Response(streamOf("new"), { headers: FRESH }), "new"],
    [
      "begins with an empty chunk",
      () => new Response(streamOf("", "n", "ew"), { headers: { ...FRESH, ...TAG } }),
      "new",
    ],
  ])("%s", async ([, answer, body]) => {
    const site = await staleSite(answer);
    for (const note of ["stored", "hit"])
      expect(await site.visit()).toMatchObject({ status: 200, body, note: expect.stringContaining(note) });
    expect(site.asked).toHaveLength(2);
  });

  test("replaces an empty body, for which the cache sends no conditions", async () => {
    const site = await staleSite(() => new Response(null, { status: 412 }), TAG, "");
    expect((await site.visit()).note).toBe("Halo; fwd=stale; fwd-status=200; stored");
    expect(site.asked.map(isConditional)).toEqual([false, false]);
  });

  test("has another ETag, and its headers reach the visitor before its first byte", async () => {
    const { readable, writable } = new TransformStream();
    const site = await staleSite(() => new Response(readable, { headers: { ...FRESH, ETag: '"b"' } }));
    const reply = await site.fetch();
    await new Response("new").body?.pipeTo(writable);
    expect(await reply.text()).toBe("new");
    await site.settle();
  });

  test("has the same ETag, and its body reaches the visitor before it has ended", async () => {
    const { readable, writable } = new TransformStream();
    const site = await staleSite(() => new Response(readable, { headers: { ...FRESH, ...TAG } }));
    const writer = writable.getWriter();
    void writer.write(Uint8Array.of(1));
    const reader = (await site.fetch()).body?.getReader();
    expect((await reader?.read())?.value).toEqual(Uint8Array.of(1));
    await Promise.all([writer.close(), reader?.read(), site.settle()]);
  });
});

test("other visitors do not wait while the cache waits for the first byte", async () => {
  // A wait for another caller ends by the date.
  vi.useRealTimers();
  const site = new Site({ ...FRESH, ...TAG });
  await site.visit();
  site.halo.clock.advance(60_000);
  const [{ readable, writable }, asked] = [new TransformStream(), Promise.withResolvers<void>()];
  const fetch = () => {
    asked.resolve();
    return new Response(readable, { headers: { ...FRESH, ...TAG } });
  };
  const first = site.fetch({ fetch });
  await asked.promise;
  expect((await site.fetch()).headers.get("cache-status")).toBe("Halo; fwd=bypass; detail=slow-body");
  await new Response("slow").body?.pipeTo(writable);
  expect(await (await first).text()).toBe("slow");
  await site.settle();
});

test("a body that breaks before its first byte does not renew the page", async () => {
  const broken = () => new ReadableStream({ pull: (controller) => controller.error(new Error("reset")) });
  const site = await staleSite(() => new Response(broken(), { headers: { ...FRESH, ...TAG } }));
  await expect(site.visit()).rejects.toThrow("reset");
  await site.settle();
});

describe.each([{}, { ETag: '"b"' }])("after a 412 with %j", (headers) => {
  const refusal = () => new Response("refused", { status: 412, headers });

  test.for([0, 60])("the load is repeated without conditions, with a stale window of %i s", async (seconds) => {
    const site = await staleSite(refusal, { ...TAG, "Cache-Control": `max-age=60, stale-while-revalidate=${seconds}` });
    expect(await site.visit()).toMatchObject({ status: 200, body: "page" });
    expect((await site.visit()).note).toBe("Halo; hit; ttl=60");
    expect(site.asked.map(isConditional)).toEqual([false, true, false]);
  });
});

test("a 412 that does not depend on the conditions withdraws the page", async () => {
  const site = await staleSite(() => new Response());
  site.origin = () => new Response("blocked", { status: 412 });
  for (const _ of [1, 2]) expect(await site.visit()).toMatchObject({ status: 412, body: "blocked" });
});

describe("the middleware", () => {
  const OWN = { "If-None-Match": '"own"', "If-Modified-Since": NOW };
  const conditionsIn = ({ headers }: Request) =>
    Object.fromEntries(CONDITIONS.flatMap((name) => (headers.has(name) ? [[name, headers.get(name)]] : [])));

  function appWith(handler: (request: () => Request) => Response) {
    const halo = createTestHalo();
    const app = new Hono().use(cache({ halo, ttlMs: 60_000 })).get("/", (c) => handler(() => c.req.raw));
    const visit = async (headers: Record<string, string> = {}) => {
      const reply = await app.request("/", { headers });
      return { status: reply.status, body: await reply.text(), note: reply.headers.get("cache-status") };
    };
    return { halo, app, visit };
  }

  test.for([{}, OWN])("refreshes a page without any conditions, if the visitor has %j", async (headers) => {
    const sent: object[] = [];
    const { halo, visit } = appWith((request) => {
      sent.push(conditionsIn(request()));
      return new Response("page", { headers: TAG });
    });
    await visit();
    halo.clock.advance(60_000);
    for (const note of ["stored", "hit"]) expect((await visit(headers)).note).toContain(note);
    expect(sent).toEqual([{}, {}]);
  });

  test.for([TAG, { ETag: '"b"' }])("passes on a handler's 304 with %j, which renews nothing", async (headers) => {
    let answer = () => new Response("old", { headers: TAG });
    const { halo, visit } = appWith(() => answer());
    await visit();
    halo.clock.advance(60_000);
    answer = () => new Response(null, { status: 304, headers });
    expect(await visit()).toEqual({ status: 304, body: "", note: "Halo; fwd=stale; fwd-status=304; detail=status" });
    answer = () => new Response("new", { headers: TAG });
    expect((await visit()).body).toBe("new");
  });

  test.for([{ "Cache-Control": "no-cache" }, { "Cache-Control": "max-age=0" }, { ...FRESH, Age: "100" }])(
    "stores no page with %j, so its handler gets the visitor's conditions",
    async (caching) => {
      const headers = { ...TAG, ...caching };
      const { visit } = appWith((request) =>
        isConditional(request()) ? new Response(null, { status: 304, headers }) : new Response("page", { headers }),
      );
      expect((await visit()).note).toBe("Halo; fwd=uri-miss; fwd-status=200; detail=no-lifetime");
      const note = "Halo; fwd=bypass; detail=no-lifetime";
      expect(await visit({ "If-None-Match": '"a"' })).toEqual({ status: 304, body: "", note });
      expect(await visit()).toEqual({ status: 200, body: "page", note });
    },
  );

  test.for(["stale-while-revalidate", "stale-if-error"])("stores a page that has only %s", async (window) => {
    const headers = { ...TAG, "Cache-Control": `max-age=0, ${window}=60` };
    expect((await appWith(() => new Response("page", { headers })).visit()).note).toMatch(/; stored$/);
  });

  test("hides the visitor's conditions from a streaming handler, which would store them for all", async () => {
    const replied = Promise.withResolvers<void>();
    const { app, visit } = appWith((request) => {
      const pull = async (controller: ReadableStreamDefaultController) => {
        await replied.promise;
        controller.enqueue(new TextEncoder().encode(JSON.stringify(conditionsIn(request()))));
        controller.close();
      };
      return new Response(new ReadableStream({ pull }));
    });
    const first = await app.request("/", { headers: OWN });
    replied.resolve();
    expect(await first.text()).toBe("{}");
    expect(await visit()).toMatchObject({ body: "{}", note: expect.stringContaining("hit") });
  });
});
