// The limits on what a relay holds and sends.

import { expect, it } from "vitest";
import { storedKey } from "../../../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import {
  BYTES_OF_ISOLATE_MAX,
  BYTES_OF_TENANT_MAX,
  CALLER_BYTES,
  REPLY_BYTES_MAX,
  RelayLimits,
  WAITING_BYTES_MAX,
} from "../../../../worker/shards/relay/relay-limits.ts";
import { TURN_MS_MIN } from "../../../../worker/shards/relay/width.ts";
import { createRelay, found, GRANTED, OVERLOADED, outcomes, targets } from "./relay-world.ts";

const LARGE = found(1, { value: new Uint8Array(VALUE_BYTES_MAX) });
/** How many of them one call may send. */
const LARGE_REPLIES = REPLY_BYTES_MAX / VALUE_BYTES_MAX / 2;

it.each([
  { limit: "BYTES_OF_TENANT_MAX", bytes: BYTES_OF_TENANT_MAX, header: {}, other: OVERLOADED },
  { limit: "BYTES_OF_ISOLATE_MAX", bytes: BYTES_OF_ISOLATE_MAX, header: { isolate: "one" }, other: found(1) },
])("a relay refuses a request beyond $limit, until one has ended", async ({ bytes, header, other }) => {
  const { read, answer } = createRelay();
  const one = (key = "k") => read({ keys: targets(key) }, header, bytes / 2 - CALLER_BYTES);
  const reads = [one(), one(), one(), read(), one(storedKey("other", "k"))];
  await answer(found(1));
  expect(outcomes(...reads)).toEqual([found(1), found(1), OVERLOADED, other, found(1)]);
  const later = [one(), one(), one()];
  await answer(found(2));
  expect(outcomes(...later)).toEqual([found(2), found(2), OVERLOADED]);
});

it("a token that has used up its share leaves room for another, and all end at WAITING_BYTES_MAX", async () => {
  const { call, readOf, clock } = createRelay();
  const fillOf = (owner: string, bytes: number) => {
    const fill = { slot: 0, key: "k", leaseMs: 1, waitMs: 0, holder: "a", owner };
    return call([{ ...readOf(), read: undefined, fill }], {}, bytes);
  };
  const fills = [
    ...fillOf("first", BYTES_OF_TENANT_MAX),
    ...fillOf("first", 1),
    ...fillOf("second", WAITING_BYTES_MAX - BYTES_OF_TENANT_MAX),
    ...fillOf("third", 1),
  ];
  await clock.pass(0);
  expect(outcomes(...fills)).toEqual(["waits", OVERLOADED, "waits", OVERLOADED]);
});

it("requests without text reach the limits too", () => {
  const limits = new RelayLimits();
  const most = BYTES_OF_ISOLATE_MAX / CALLER_BYTES;
  expect(Array.from({ length: most + 1 }, () => limits.tryEnter("tenant", "isolate", 0)).indexOf(undefined)).toBe(most);
});

it("replies beyond the share of a call wait for the next call, unless they omit the value", async () => {
  const { read, answer, pace } = createRelay();
  await pace();
  const reads = [...Array.from({ length: LARGE_REPLIES + 1 }, () => read()), read({ omitValue: true })];
  const versions = () =>
    outcomes(...reads).map((one) => typeof one === "object" && "entry" in one && one.entry?.version);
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

it.each([TURN_MS_MIN, -3_600_000])("each call leaves bytes for the next, until a step of %d ms frees all", (ms) => {
  const limits = new RelayLimits();
  const repliesAt = (nowMs: number) => {
    const mayReply = limits.beginReplies(nowMs);
    return Array.from({ length: 10 }, () => mayReply(VALUE_BYTES_MAX)).filter(Boolean).length;
  };
  expect([0, 0, 0, 0, TURN_MS_MIN - 1, ms].map(repliesAt)).toEqual([4, 2, 1, 1, 1, 4]);
});
