// The client of the failover benchmark, against a store whose pauses and losses are known.

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { KEY_PATHS, pathOf } from "../../../bench/mixes/dialect.ts";
import { Writer } from "../../../bench/peers/failover/writer.ts";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { HttpReply } from "../../../tools/load/http-reply.ts";
import { pause } from "../../../tools/local/until.ts";

const target = { url: "http://store.invalid" };
const values = new Map<string, string>();
let store: { state: "up" | "silent" | "refusing"; replyMs: number };
let writer: Writer;

beforeEach(() => {
  vi.useFakeTimers();
  values.clear();
  store = { state: "up", replyMs: 1 };
  const reply = (status: number, text = "") => new HttpReply(status, {}, Buffer.from(text));
  vi.spyOn(HttpConnection.prototype, "open").mockResolvedValue();
  vi.spyOn(HttpConnection.prototype, "request").mockImplementation(async ({ method, path, body }) => {
    if (method === "GET") return reply(values.has(path) ? 200 : 404, values.get(path));
    if (store.state === "refusing") return reply(503);
    if (store.state === "silent") return await new Promise(() => undefined);
    values.set(path, String(body));
    await pause(store.replyMs);
    return reply(204);
  });
  writer = new Writer(KEY_PATHS, [target]);
});
afterEach(() => {
  writer.stop();
  vi.restoreAllMocks();
  vi.useRealTimers();
});

async function gapOf(state: typeof store.state, forMs: number): Promise<number> {
  await vi.advanceTimersByTimeAsync(1_005);
  const strike = async () => {
    store.state = state;
    setTimeout(() => Object.assign(store, { state: "up" }), forMs);
  };
  const gap = writer.gapMs({ survivors: [target], strike }, "freeze");
  await vi.advanceTimersByTimeAsync(5_000);
  return await gap;
}

test.each(["silent", "refusing"] as const)("the client adds one interval to the gap of a %s store", async (state) => {
  expect(await gapOf(state, 120)).toBe(130);
});

test("replies that were on their way at the fault do not end the measurement", async () => {
  store.replyMs = 800;
  expect(await gapOf("silent", 1_000)).toBe(1_010);
});

test("missing and changed values are lost, but refused writes are not", async () => {
  await gapOf("refusing", 120);
  writer.stop();
  values.delete(pathOf("once-3"));
  values.set(pathOf("once-7"), "another value");
  expect(await writer.findLost({ name: "store", target })).toEqual(["once-3", "once-7"]);
});
