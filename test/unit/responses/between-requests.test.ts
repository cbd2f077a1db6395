// Methods of `HttpCache` that send several dependent requests. In each test, another client writes between two of them,
// or one fails.

import { describe, expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { HaloUnavailableError } from "../../../client/index.ts";
import { INLINE_BYTES_MAX } from "../../../client/responses/record.ts";
import { twoClients } from "../client/two-clients.ts";
import { FRESH, PAGE, stopDate } from "./site.ts";

stopDate();

/** This body is stored under a key of its own. */
const LARGE = "x".repeat(INLINE_BYTES_MAX + 1);

const inLanguage = (language: string) => new Request(PAGE, { headers: { Language: language } });
const varying = (body: string) => new Response(body, { headers: { Vary: "Language" } });

function twoCaches() {
  const { halo, other, script } = twoClients();
  const textOf = async (request: string | Request) => await (await httpCache(other).match(request))?.text();
  return { cache: httpCache(halo), other: httpCache(other), direct: other, script, textOf };
}

describe("a put of a large response", () => {
  test("keeps the old response if the write of its body fails", async () => {
    const { cache, other, script, textOf } = twoCaches();
    await other.put(PAGE, new Response("old"));
    script.refuse("PUT");
    await cache.put(PAGE, new Response(LARGE));
    expect(await textOf(PAGE)).toBe("old");
  });

  test("does not shorten the life of the old body if the write of its record fails", async () => {
    const { cache, other, direct, script, textOf } = twoCaches();
    await other.put(PAGE, new Response(LARGE));
    script.allow("PUT").refuse("PUT");
    await cache.put(PAGE, new Response(`${LARGE}!`));
    direct.clock.advance(600_000);
    expect((await textOf(PAGE))?.length).toBe(LARGE.length);
  });

  test("race: stores a whole response, although another put comes between its body and its record", async () => {
    const { cache, other, direct, script, textOf } = twoCaches();
    await other.put(PAGE, new Response("old"));
    script.allow("PUT").before("PUT", () => other.put(PAGE, new Response(`${LARGE}!`)));
    await cache.put(PAGE, new Response(LARGE));
    direct.clock.advance(600_000);
    expect((await textOf(PAGE))?.length).toBe(LARGE.length);
  });
});

describe("a match of a large response", () => {
  test("race: gets the body of its own record, although a put replaces the response in between", async () => {
    const { cache, other, script } = twoCaches();
    await other.put(PAGE, new Response(LARGE));
    script.allow("GET").before("GET", () => other.put(PAGE, new Response("y".repeat(LARGE.length))));
    expect((await (await cache.match(PAGE))?.text()) === LARGE).toBe(true);
  });

  test("is a miss if the read of its body fails", async () => {
    const { cache, other, script } = twoCaches();
    await other.put(PAGE, new Response(LARGE));
    script.allow("GET").refuse("GET");
    expect(await cache.match(PAGE)).toBeUndefined();
  });
});

describe("the variants of a URL", () => {
  async function withTwoVariants() {
    const caches = twoCaches();
    for (const language of ["en", "de"]) await caches.other.put(inLanguage(language), varying(language));
    return caches;
  }

  test("race: a delete of the first does not bring back the others, if they are removed after its read", async () => {
    const { cache, other, script, textOf } = await withTwoVariants();
    script.before("PUT", () => other.delete(PAGE, { ignoreVary: true }));
    await cache.delete(inLanguage("en"));
    expect(await textOf(inLanguage("de"))).toBeUndefined();
  });

  test("race: a put of the second that has read the index before a delete does not appear under a new index", async () => {
    const { cache, other, script, textOf } = await withTwoVariants();
    script.before("PUT", async () => {
      await other.delete(PAGE, { ignoreVary: true });
      await other.put(inLanguage("en"), varying("new"));
    });
    await cache.put(inLanguage("de"), varying("old"));
    expect([await textOf(inLanguage("en")), await textOf(inLanguage("de"))]).toEqual(["new", undefined]);
  });

  test.for([
    ["en", "PUT"],
    ["de", "DELETE"],
  ] as const)("a delete of the variant %s rejects if its %s fails", async ([language, method]) => {
    const { cache, script, textOf } = await withTwoVariants();
    script.refuse(method);
    await expect(cache.delete(inLanguage(language))).rejects.toThrow(HaloUnavailableError);
    expect(await textOf(inLanguage(language))).toBe(language);
  });
});

describe("a fetch releases its fill lease if it cannot store", () => {
  const fetch = (body: string) => () => new Response(body, { headers: { ...FRESH, Vary: "Language" } });

  test("a large body", async () => {
    const { cache, script } = twoCaches();
    script.refuse("PUT").allow("DELETE /v1/fills/");
    expect((await (await cache.fetch(PAGE, { fetch: fetch(LARGE) })).text()).length).toBe(LARGE.length);
  });

  test("the stale first variant that it moves", async () => {
    const { cache, other, direct, script } = twoCaches();
    await (await other.fetch(inLanguage("en"), { fetch: fetch("en") })).text();
    direct.clock.advance(61_000);
    script.refuse("PUT").allow("DELETE /v1/fills/");
    expect(await (await cache.fetch(inLanguage("de"), { fetch: fetch("de") })).text()).toBe("de");
  });
});
