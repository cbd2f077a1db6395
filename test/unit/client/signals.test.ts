// A call leaves no listener on its caller's signal. In Deno, a listener on `AbortSignal.timeout` keeps the process alive.

import { getEventListeners } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { type CallOptions, Halo } from "../../../client/index.ts";
import { onAbort } from "../../../client/requests/retry.ts";
import { connect, URL_OF_TESTS } from "./connect.ts";

/** A client whose requests all get a value with the body that `bodyOf` returns for their signal. */
function clientWith(bodyOf: (signal: AbortSignal | undefined) => ReadableStream): Halo {
  const fetch = async (_: string, { signal }: RequestInit) =>
    new Response(bodyOf(signal ?? undefined), { headers: { "Halo-Consistency": "strong" } });
  return new Halo({ url: URL_OF_TESTS, token: "token", fetch });
}

test.for<[string, (halo: Halo, options: CallOptions) => Promise<unknown>]>([
  ["a stream that is read", async (halo, options) => new Response(await halo.getStream("k", options)).text()],
  ["a stream that is cancelled", async (halo, options) => (await halo.getStream("k", options))?.cancel()],
  ["a stream that is never read", (halo, options) => halo.getStream("k", options)],
  ["a stream of a missing key", (halo, options) => halo.getStream("missing", options)],
  ["a refused stream", (halo, options) => halo.getStream("k", { ...options, range: { start: 9 } }).catch(String)],
  ["get", (halo, options) => halo.get("k", options)],
  ["set", (halo, options) => halo.set("k", 2, options)],
  ["getOrSet", (halo, options) => halo.getOrSet("missing", () => 1, options)],
  ["rateLimit", (halo, options) => halo.rateLimit("r", { limit: 1, windowMs: 1_000 }, options)],
  ["a lock", (halo, options) => halo.lock("l").run(() => 1, options)],
])("no listener stays after %s", async ([, call]) => {
  const { halo } = connect();
  await halo.set("k", 1);
  const { signal } = new AbortController();
  await call(halo, { signal });
  expect(getEventListeners(signal, "abort")).toEqual([]);
});

test.for([true, false])(
  "the signal still ends a stream after the call has returned it (AbortSignal.any: %s)",
  async (hasAny) => {
    const { any } = AbortSignal;
    if (!hasAny) Object.assign(AbortSignal, { any: undefined });
    onTestFinished(() => void Object.assign(AbortSignal, { any }));
    const controller = new AbortController();
    // As with `fetch`, the body fails when the signal of its request aborts.
    const halo = clientWith((sent) => new ReadableStream({ start: (body) => onAbort(sent, (why) => body.error(why)) }));
    const read = new Response(await halo.getStream("k", { signal: controller.signal })).text();
    controller.abort(new Error("enough"));
    await expect(read).rejects.toThrow("enough");
  },
);
