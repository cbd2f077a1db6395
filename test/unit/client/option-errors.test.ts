// The error for an invalid option names that option. The client's users do not know the header that carries it.

import { Hono } from "hono";
import { expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { Halo, HaloInvalidRequestError } from "../../../client/index.ts";
import { DEFAULTS, FILL, GET, INCREMENT, SET, STORE, WRITE } from "../../../client/options/method-options.ts";
import { POLICY_NAMES } from "../../../client/responses/options.ts";
import { TIME_MS_MAX } from "../../../common/keys/limits.ts";
import { createTestHalo, type TestHalo } from "../../../testing/index.ts";
import { sweep } from "../../support/effort.ts";

type Use = (halo: TestHalo, options: object) => Promise<unknown>;

const load = () => 1;
const page = () => new Response("page");
const getOrSet: Use = (halo, options) => halo.getOrSet("k", load, options);
const set: Use = (halo, options) => halo.set("k", 1, options);
const get: Use = (halo, options) => halo.get("k", options);
const setStream: Use = (halo, options) => halo.setStream("k", new Blob(["a"]), options);
const construct: Use = async ({ binding }, options) => await new Halo({ binding, ...options }).getOrSet("k", load);

const versions = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

test.for<[string, unknown, Use]>([
  ["leaseMs", 120_000, getOrSet],
  ["leaseMs", 120_000, construct],
  ["leaseMs", 0, getOrSet],
  ["waitMs", -1, getOrSet],
  ["earlyRefresh", 101, getOrSet],
  ["namespace", "Shop", construct],
  ["namespace", "café", construct],
  ["idempotencyKey", "a".repeat(256), set],
  ["idempotencyKey", "é", set],
  ["ifValue", "a".repeat(4_097), set],
  ["ifVersion", versions(65), set],
  ["ifNotVersion", '"7"', set],
  ["sourceVersion", 1.5, set],
  ["contentType", "text", setStream],
  ["maxStaleMs", -1, get],
  ["consistency", { boundedMs: -1 }, get],
  ["consistency", "fast", get],
])("an invalid %s is named (case %#)", async ([name, value, use]) => {
  const error = await use(createTestHalo(), { [name]: value }).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(HaloInvalidRequestError);
  expect(error).toMatchObject({ detail: expect.stringMatching(new RegExp(`^${name}\\b.*expected`)) });
});

test("the values at each limit are accepted", async () => {
  const halo = createTestHalo();
  const accepted = [
    ...[{ leaseMs: 60_000 }, { leaseMs: 0.5 }, { waitMs: 0 }, { waitMs: Number.POSITIVE_INFINITY }],
    ...[{ earlyRefresh: 100 }, { earlyRefresh: 1 / 3 }, { consistency: { boundedMs: 86_400_000.5 } }],
  ];
  for (const [at, options] of accepted.entries()) expect(await halo.getOrSet(`k${at}`, load, options)).toBe(1);
  const value = "a".repeat(4_094);
  await halo.set("k", value, { ifNotVersion: versions(64), sourceVersion: 0 });
  await halo.set("k", 2, { ifValue: JSON.stringify(value) });
  for (const maxStaleMs of [0, TIME_MS_MAX, "any"] as const) expect(await halo.get("k", { maxStaleMs })).toBe(2);
});

const ODD_VALUES = [-1, 0, 1 / 3, 1e21, Number.POSITIVE_INFINITY, "", "é", 'a "b"', "a".repeat(5_000), versions(65)];
const HEADER = /Halo-[A-Z]|If-(None-)?Match|Idempotency-Key|Cache-(Control|Tag)|Content-Type|Expires|Range|bounded=/;
/** These take functions or objects, and are not sent. */
const NOT_SENT = /^(signal|codec|waitUntil|on(Refresh)?Error)$/;

test.for<[string, object, Use]>([
  ["a client", { ...DEFAULTS, namespace: true }, construct],
  ["get", GET, get],
  ["getOrSet", { ...FILL, ...STORE }, getOrSet],
  ["setStream", { ...SET, contentType: true }, setStream],
  ["increment", { ...INCREMENT, ...WRITE }, (halo, options) => halo.increment("k", 1, options)],
  [
    "cache.fetch",
    { ...POLICY_NAMES, tags: true },
    async (halo, options) => await (await httpCache(halo).fetch("https://a.test/", { ...options, fetch: page })).text(),
  ],
  [
    "the middleware",
    { ...POLICY_NAMES, tags: true },
    async (halo, options) => {
      const app = new Hono().use(cache({ halo, ...options })).get("/", page);
      return await (await app.onError((error) => Promise.reject(error)).request("/")).text();
    },
  ],
])("no option of %s is reported by the name of a header", async ([, names, use]) => {
  const messages: string[] = [];
  const onError = (error: Error) => void messages.push(error.message);
  const halo = createTestHalo({ onError });
  for (const name of Object.keys(names).filter((each) => !NOT_SENT.test(each)))
    for (const value of sweep(ODD_VALUES)) {
      await use(halo, { ...(use === construct && { onError }), [name]: value }).catch((error) =>
        messages.push(`${name}: ${error.message}`),
      );
      halo.clear();
    }
  expect(messages).not.toEqual([]);
  expect(messages.filter((message) => HEADER.test(message))).toEqual([]);
});
