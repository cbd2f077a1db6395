// The program that runtimes.ts runs in Deno and Bun. Each check also holds in Node.

import { strict as assert } from "node:assert";
import process from "node:process";
import { httpCache } from "../../client/adapters/http.ts";
import { Halo, HaloPreconditionFailedError, text } from "../../client/index.ts";

const { HALO_URL: url = "", HALO_TOKEN: token = "", ORIGIN: origin = "" } = process.env;
/** More bytes than a response's record holds, so its body is read as a stream. */
const LARGE = 2 * 1024 * 1024;

/** Every call gets this signal. In Deno, one listener that stays on it keeps the process alive until it times out. */
const signal = AbortSignal.timeout(60_000);
// A slow machine must not make the cache fall back to the origin.
const halo = new Halo({ url, token, onUnavailable: "throw" });
const cache = httpCache(halo);

const textOf = (stream: ReadableStream<Uint8Array> | undefined) => new Response(stream).text();

async function visit(query: string, init: RequestInit = {}) {
  const response = await cache.fetch(`${origin}/?${query}`, { signal, ...init });
  const { status, headers } = response;
  const [coding, note] = [headers.get("content-encoding"), headers.get("cache-status") ?? ""];
  return { status, coding, note, body: await response.text() };
}

async function expectHit(query: string, body: string, init: RequestInit = {}): Promise<void> {
  const hit = await visit(query, init);
  assert.match(hit.note, /; hit/);
  assert.ok(hit.body === body && hit.coding === null, `${query}: ${hit.coding}, ${hit.body.slice(0, 40)}`);
}

const CHECKS: Readonly<Record<string, () => Promise<void>>> = {
  async "values, conditions and counters"() {
    await halo.set("user:7", { name: "Zoë" }, { ttlMs: 60_000, signal });
    assert.deepEqual(await halo.get("user:7", { signal }), { name: "Zoë" });
    assert.equal((await halo.head("user:7", { signal }))?.contentType, "application/json");
    await assert.rejects(halo.set("user:7", {}, { ifAbsent: true, signal }), HaloPreconditionFailedError);
    await halo.increment("visits", 1, { signal });
    assert.equal(await halo.get("visits", { signal }), 1);
  },

  async "loads, purges and locks"() {
    let loads = 0;
    const load = () => halo.getOrSet("menu", () => ++loads, { tags: ["menu"], signal });
    assert.deepEqual([await Promise.all([load(), load()]), await load()], [[1, 1], 1]);
    await halo.purge({ tags: ["menu"] }, { signal });
    assert.equal(await load(), 2);
    assert.equal(await halo.lock("job").run(() => "done", { signal }), "done");
  },

  async "streams that are read, cancelled or missing"() {
    await halo.setStream("report", new Blob(["tea".repeat(LARGE)]).stream(), { signal });
    assert.equal((await textOf(await halo.getStream("report", { signal }))).length, 3 * LARGE);
    assert.equal(await textOf(await halo.getStream("report", { range: { start: 1, end: 2 }, signal })), "ea");
    await (await halo.getStream("report", { signal }))?.cancel();
    assert.equal(await halo.getStream("missing", { signal }), undefined);
    await halo.set("note", "tea", text, { signal });
    assert.equal(await textOf(await halo.getStream("note", { signal })), "tea");
  },

  async "an abort ends an open stream"() {
    const controller = new AbortController();
    const endless = new Halo({ url: `${origin}/endless`, token });
    const stream = await endless.getStream("report", { signal: AbortSignal.any([signal, controller.signal]) });
    const read = textOf(stream);
    controller.abort();
    await assert.rejects(read, { name: "AbortError" });
  },

  async "a page is stored as text, and revalidated"() {
    for (const query of ["text=tea", "text=tea&coding=gzip", "text=tea&coding=br"]) {
      assert.equal((await visit(query)).body, "tea", query);
      await expectHit(query, "tea");
      await expectHit(query, "ea", { headers: { Range: "bytes=1-2" } });
      const renewed = await visit(query, { headers: { "Cache-Control": "no-cache" } });
      assert.match(renewed.note, /fwd-status=304/);
      assert.deepEqual([renewed.body, renewed.coding], ["tea", null]);
      await expectHit(query, "tea");
    }
  },

  async "a large page is streamed from Halo"() {
    const query = `text=t&times=${LARGE}&coding=gzip`;
    await visit(query);
    await expectHit(query, "t".repeat(LARGE));
  },

  async "a coding that only some runtimes decode is left as fetch returns it"() {
    const query = "text=tea&coding=deflate";
    const body = await (await fetch(`${origin}/?${query}`)).text();
    for (const seen of [await visit(query), await visit(query)]) {
      assert.deepEqual([seen.body, seen.coding], [body, "deflate"]);
      assert.doesNotMatch(seen.note, /; hit/);
    }
  },

  async "a first request for a range leaves no encoded bytes for later callers"() {
    // The 23 bytes are all of "tea" with gzip.
    const init = { headers: { Range: "bytes=0-22" } };
    for (const query of ["text=tea&coding=gzip&whole", "text=tea&coding=gzip&ranges"]) {
      const [first, plain] = [await visit(query, init), await fetch(`${origin}/?${query}`, init)];
      assert.equal(first.body, await plain.text());
      assert.ok(first.body === "tea" || first.coding === "gzip", "expected encoded bytes to keep their header");
      assert.deepEqual([(await visit(query)).body, (await visit(query)).body], ["tea", "tea"]);
    }
  },
};

for (const [name, check] of Object.entries(CHECKS)) {
  await check().catch((error: unknown) => {
    process.exitCode = 1;
    console.error(`${name} fails:`, error);
  });
}
console.log(`ended at ${Date.now()}`);
