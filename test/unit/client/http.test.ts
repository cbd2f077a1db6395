// The client over HTTP: URLs and tokens as people paste them, and the `fetch` of Next.js. test/frameworks/next-client.ts
// runs the real Next.js.

import { inspect } from "node:util";
import { describe, expect, test, vi } from "vitest";
import { Halo, HaloInvalidRequestError, HaloNetworkError, type HttpOptions, op } from "../../../client/index.ts";
import { clientOf, connect, URL_OF_TESTS } from "./connect.ts";

function refusalOf(options: Partial<HttpOptions>): unknown {
  try {
    return connect(options);
  } catch (error) {
    return error;
  }
}

describe("the constructor", () => {
  test.each([
    { token: "secret\nsecret" },
    { token: "secret\rsecret" },
    { token: "Bearer secret" },
    { token: "secret\0" },
    { token: "“secret”" },
    { token: "secret".repeat(1_000) },
    { token: " \n" },
    { url: "localhost:8787" },
    { url: "halo.test" },
    { url: "/cache" },
    { url: "secret" },
    { url: "ada:secret@halo.test" },
    { url: "https://ada:secret@halo.test" },
    { url: "https://halo.test/?token=secret" },
    { url: "https://halo.test/console#secret" },
  ])("refuses the malformed value %#, and does not show it", (options) => {
    const error = refusalOf(options);
    expect(error).toBeInstanceOf(HaloInvalidRequestError);
    expect(`${error}`).toContain(`not-connected: invalid ${"url" in options ? "URL" : "token"}`);
    expect(inspect(error, { depth: 9, showHidden: true })).not.toContain("secret");
  });

  test.each([
    ["\n", ""],
    ["", "\r\n"],
    ["\uFEFF", " "],
  ])("ignores %j before and %j after the URL and the token", async (before, after) => {
    const { edge, halo } = connect();
    await halo.set("stock", 1);
    const pasted = clientOf(edge, { url: before + URL_OF_TESTS + after, token: before + edge.token + after });
    expect(await pasted.get("stock")).toBe(1);
  });
});

const CALLS: Readonly<Record<string, (halo: Halo) => Promise<unknown>>> = {
  get: (halo) => halo.get("a"),
  head: (halo) => halo.head("a"),
  getMany: (halo) => halo.getMany(["a"]),
  getOrSet: (halo) => halo.getOrSet("a", () => 1),
  set: (halo) => halo.set("a", 1),
  delete: (halo) => halo.delete("a"),
  increment: (halo) => halo.increment("a"),
  batch: (halo) => halo.batch([op.set("a", 1), op.get("b")]),
};

describe.each(Object.entries(CALLS))("in Next.js, %s", (_, call) => {
  test("opts out of the cache of requests", async () => {
    const { edge } = connect();
    const fetch = vi.fn(edge.fetch);
    await call(clientOf(edge, { fetch }));
    expect(fetch).toHaveBeenCalled();
    for (const { method, cache, next } of fetch.mock.calls.map(([, init]) => Object(init)))
      expect({ cache, next }).toEqual(/GET|HEAD/.test(method) ? { cache: "no-store" } : { next: { revalidate: 0 } });
  });

  test.each(["DYNAMIC_SERVER_USAGE", "HANGING_PROMISE_REJECTION", "NEXT_PRERENDER_INTERRUPTED"])(
    "passes on the error %s, without a retry or a report",
    async (digest) => {
      const error = Object.assign(new Error("the page is dynamic"), { digest });
      const [fetch, onError] = [vi.fn().mockRejectedValue(error), vi.fn()];
      await expect(call(connect({ fetch, onError }).halo)).rejects.toBe(error);
      expect(fetch).toHaveBeenCalledTimes(1);
      expect(onError).not.toHaveBeenCalled();
    },
  );
});

test("an error with another digest is a failure of the network", async () => {
  const fetch = () => Promise.reject(Object.assign(new Error("lost"), { digest: "2417395871" }));
  const halo = new Halo({ url: URL_OF_TESTS, token: "t", fetch, retry: { attemptsMax: 1 } });
  await expect(halo.get("a")).rejects.toThrow(HaloNetworkError);
});
