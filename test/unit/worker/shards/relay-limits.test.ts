// The limits on what a relay holds and sends.

import { expect, it } from "vitest";
import { storedKey } from "../../../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import { CALL_INTERVAL_MS, HANG_MS } from "../../../../worker/shards/relay/lanes.ts";
import {
  LANES_MAX,
  LANES_OF_TENANT_MAX,
  REPLY_BYTES_MAX,
  RelayLimits,
  WAITING_BYTES_MAX,
  WAITING_MAX,
  WAITING_OF_ISOLATE_MAX,
  WAITING_OF_TENANT_MAX,
} from "../../../../worker/shards/relay/relay-limits.ts";
import { createRelay, found, GRANTED, outcomes } from "./relay-world.ts";

const LARGE = found(1, { value: new Uint8Array(VALUE_BYTES_MAX) });
/** How many of them one call may send. */
const LARGE_REPLIES = REPLY_BYTES_MAX / VALUE_BYTES_MAX / 2;

it("a relay with LANES_MAX lanes declines a new key, still serves the others, and frees the lanes", async () => {
  const { read, clock, calls } = createRelay();
  for (let at = 0; at < LANES_MAX; at++) read({ key: at % 2 === 0 ? `${at}` : storedKey("second", `${at}`) });
  const reads = [read({ key: storedKey("third", "new") }), read({ key: "0" })];
  for (const { end } of calls.splice(0)) end(found(1));
  await clock.pass(CALL_INTERVAL_MS);
  read({ key: "new" });
  expect(outcomes(...reads)).toEqual(["declined", "waits"]);
  expect(calls.map(({ request }) => request.key)).toEqual(["0", "new"]);
});

it("a tenant that opens a lane with each read leaves lanes for another, even while its calls hang", async () => {
  const { read, clock } = createRelay();
  const flood = Array.from({ length: LANES_MAX }, (_, maxStaleMs) => read({ maxStaleMs }));
  await clock.pass(HANG_MS);
  const other = read({ key: storedKey("other", "k") });
  await clock.pass(0);
  expect(outcomes(other)).toEqual(["waits"]);
  expect(outcomes(...flood).indexOf("declined")).toBe(LANES_OF_TENANT_MAX);
});

it.each([
  { limit: "WAITING_OF_TENANT_MAX", count: WAITING_OF_TENANT_MAX, isolate: undefined, bytes: 1, other: "declined" },
  { limit: "WAITING_OF_ISOLATE_MAX", count: WAITING_OF_ISOLATE_MAX, isolate: "one", bytes: 1, other: "waits" },
  { limit: "WAITING_BYTES_MAX", count: 4, isolate: undefined, bytes: WAITING_BYTES_MAX / 4, other: "declined" },
])("a relay declines a request beyond $limit, until one has ended", async ({ count, isolate, bytes, other }) => {
  const { read, answer } = createRelay();
  const one = () => read({}, isolate === undefined ? {} : { isolate }, bytes);
  const reads = [...Array.from({ length: count + 1 }, one).slice(-2), read()];
  await answer(found(1));
  expect(outcomes(...reads)).toEqual(["waits", "declined", other]);
  const later = [one(), one()];
  await answer(found(1));
  expect(outcomes(...later)).toEqual([found(1), "declined"]);
});

it("a token that has used up its share leaves room for another, and all end at WAITING_MAX", async () => {
  const { fill, clock } = createRelay();
  const lastOf = (owner: string, count: number) => Array.from({ length: count }, () => fill("a", { owner })).slice(-1);
  const fills = [
    ...lastOf("first", WAITING_OF_TENANT_MAX + 1),
    ...lastOf("second", WAITING_MAX - WAITING_OF_TENANT_MAX),
    ...lastOf("third", 1),
  ];
  await clock.pass(0);
  expect(outcomes(...fills)).toEqual(["declined", "waits", "declined"]);
});

it("replies beyond the share of a call wait for the next call, unless they omit the value", async () => {
  const { read, answer, pace } = createRelay();
  await pace();
  const reads = [...Array.from({ length: LARGE_REPLIES + 1 }, () => read()), read({ omitValue: true })];
  const versions = () => reads.map(({ reply }) => reply?.result?.status === "ok" && reply.result.entry?.version);
  await answer(LARGE);
  expect(versions()).toEqual([...Array(LARGE_REPLIES).fill(1), false, 1]);
  await answer(found(2));
  expect(versions().slice(-2)).toEqual([2, 1]);
});

it("a lease is handed over although the replies have reached their limit", async () => {
  const { read, fill, answer, pace, next } = createRelay();
  await pace();
  for (let at = 0; at < LARGE_REPLIES; at++) read();
  await next();
  const asked = fill("a", { key: "stale" });
  await answer(LARGE);
  await answer({ ...GRANTED, entry: found(1, { stale: "revalidate" }).entry });
  expect(outcomes(asked)).toMatchObject([GRANTED]);
});

it.each([CALL_INTERVAL_MS, -3_600_000])(
  "each call leaves bytes for the next, until a step of %d ms frees all",
  (ms) => {
    const limits = new RelayLimits();
    const repliesAt = (nowMs: number) => {
      const mayReply = limits.beginReplies(nowMs);
      return Array.from({ length: 10 }, () => mayReply(VALUE_BYTES_MAX)).filter(Boolean).length;
    };
    expect([0, 0, 0, 0, CALL_INTERVAL_MS - 1, ms].map(repliesAt)).toEqual([4, 2, 1, 1, 1, 4]);
  },
);
