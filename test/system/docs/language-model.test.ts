// The cases of the recipe for a language model that need a fake clock, or exact control of its caller and its model.
// examples/language-model/main.ts runs the others on workerd.

import { createHash } from "node:crypto";
import { Hono } from "hono";
import * as bearerAuth from "hono/bearer-auth";
import * as bodyLimit from "hono/body-limit";
import * as httpException from "hono/http-exception";
import * as honoCrypto from "hono/utils/crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import * as client from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { later, pass, passUntil, timed } from "../../support/fake-time.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

const FOLDER = "examples/language-model";
const BUDGET = { limit: 10_000, windowMs: 3_600_000 };
const event = (data: object) => `data: ${JSON.stringify(data)}\n\n`;
const WORD = event({ choices: [{ delta: { content: "Hi" } }] });
const END = `${event({ choices: [{ finish_reason: "stop" }], usage: { total_tokens: 30 } })}data: [DONE]\n\n`;

beforeEach(() => {
  vi.useFakeTimers();
  // Hashes synchronously. Web Crypto finishes in real time, so the fake clock would run ahead of it.
  vi.spyOn(crypto.subtle, "digest").mockImplementation(async (_, data) => {
    const hash = createHash("sha256").update(data as Uint8Array);
    return new Uint8Array(hash.digest()).buffer;
  });
  vi.spyOn(console, "error").mockReturnValue();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Starts the Worker with a model that sends one word, and then waits for the test. */
async function start() {
  const halo = createTestHalo({ namespace: "answers" });
  const calls: { signal: AbortSignal; write(text: string): void }[] = [];
  const fetch = async (_: string, { signal }: { signal: AbortSignal }) => {
    const start = (controller: ReadableStreamDefaultController) => {
      const write = (text: string) => controller.enqueue(new TextEncoder().encode(text));
      signal.addEventListener("abort", () => controller.error(signal.reason));
      calls.push({ signal, write });
      write(WORD);
    };
    return new Response(new ReadableStream({ start }));
  };
  const exports = "export default { readAnswer, requestBodyOf, tokensMaxOf };";
  const modules = {
    "./model": Object(await runBlock(`${read(`${FOLDER}/src/model.ts`)}\n${exports}`, {}, {})),
    "halo-cache": client,
    "halo-cache/worker": { embedded: halo.binding },
    hono: { Hono },
    "hono/bearer-auth": bearerAuth,
    "hono/body-limit": bodyLimit,
    "hono/http-exception": httpException,
    "hono/utils/crypto": honoCrypto,
  };
  const code = read(`${FOLDER}/src/index.ts`).replace(/^export \{[^}]*\} from .*$/m, "");
  const worker = (await runBlock(code, modules, { fetch })) as Pick<Hono, "fetch">;
  const background: Promise<unknown>[] = [];
  const waitUntil = (work: Promise<unknown>) => void background.push(work);
  const ask = async () => {
    const init = { method: "POST", headers: { Authorization: "Bearer secret" }, body: '{"prompt":"Hello"}' };
    const context = { waitUntil, passThroughOnException: () => undefined, props: {} };
    return await worker.fetch(new Request("https://a.test/ask/ada", init), { ADMIN_TOKEN: "secret" }, context);
  };
  const spent = async () => BUDGET.limit - (await halo.rateLimit("tokens:ada", { ...BUDGET, cost: 0 })).remaining;
  return { halo, calls, ask, spent, background };
}

/** Lets fake time pass until the promise has settled. */
async function resultOf<T>(promise: Promise<T>): Promise<T> {
  await timed(promise);
  return await promise;
}

test.for(["has left", "does not read"])("a first caller that %s does not hold up the answer", async (caller) => {
  const { calls, ask, spent, background } = await start();
  const first = await resultOf(ask());
  if (caller === "has left") await first.body?.cancel();
  const second = ask().then((response) => response.text());
  await pass(50_000);
  calls[0]?.write(WORD.repeat(3) + END);
  expect(await resultOf(second)).toBe(event({ text: "HiHiHiHi" }) + event({ end: "stop" }));
  await resultOf(Promise.all(background));
  expect([calls.length, background.length, await resultOf(spent())]).toEqual([1, 2, 30]);
});

test("after 60 seconds, the call is aborted and stays charged, and a waiting caller takes over", async () => {
  const { halo, calls, ask, spent } = await start();
  const first = (await resultOf(ask())).text();
  const reserved = await resultOf(spent());
  const second = ask().then((response) => response.text());
  await pass(59_000);
  expect(calls.map(({ signal }) => signal.aborted)).toEqual([false]);
  await passUntil(() => calls.length === 2);
  expect(await resultOf(first)).toBe(event({ text: "Hi" }) + event({ end: "error" }));
  expect([calls[0]?.signal.aborted, await resultOf(halo.count())]).toEqual([true, 0]);
  calls[1]?.write(END);
  expect(await resultOf(second)).toBe(event({ text: "Hi" }) + event({ end: "stop" }));
  expect(await resultOf(spent())).toBe(reserved + 30);
});

test("an answer that has begun reaches its caller in an outage", async () => {
  const { halo, calls, ask } = await start();
  const first = (await resultOf(ask())).text();
  halo.faults.unavailable();
  calls[0]?.write(END);
  expect(await resultOf(first)).toBe(event({ text: "Hi" }) + event({ end: "stop" }));
});

test("the job for long answers asks only once, although that takes two minutes", async () => {
  const halo = createTestHalo();
  const page = `${FOLDER}/README.md`;
  const block = blocksOfPage(page, read(page)).find(({ code }) => code.includes("function answerOnce("));
  const answerOnce = (await runBlock(`${block?.code}\nexport default answerOnce;`, {}, { halo })) as (
    key: string,
    ask: () => Promise<string>,
  ) => Promise<void>;
  const ask = vi.fn(() => later(120_000, "Hi"));
  const job = answerOnce("key", ask);
  await pass(90_000);
  await expect(resultOf(answerOnce("key", ask))).rejects.toThrow(client.HaloLockHeldError);
  await resultOf(job);
  await resultOf(answerOnce("key", ask));
  expect([ask.mock.calls.length, await resultOf(halo.get("key"))]).toEqual([1, "Hi"]);
});
