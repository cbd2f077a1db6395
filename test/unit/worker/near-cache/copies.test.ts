// Copies in the data centre's cache, as other isolates read them.

import { expect, test } from "vitest";
import type { ReadOk } from "../../../../durable/wire/protocol.ts";
import { decodeSharedEntry, encodeSharedEntry } from "../../../../worker/near-cache/shared-form.ts";

const ENTRY = {
  version: 9,
  contentType: "text/plain",
  value: new TextEncoder().encode("value"),
  size: 5,
  modifiedMs: 4_000,
  expiresMs: 64_500,
};
const ANSWER: ReadOk = {
  status: "ok",
  level: "strong",
  clockMs: 5_500,
  from: { shard: 1, replica: 2, role: "follower", term: 3, index: 42 },
  entry: ENTRY,
};
const ORIGIN = { shard: 1, term: 3, index: 42, startedMs: 1_000, isShared: false };
const TIMES = { asOfMs: 990, changesAtMs: 60_000 };

test("a copy keeps everything that decides which reads it may answer, and is marked as another isolate's", () => {
  for (const times of [TIMES, { asOfMs: Number.NEGATIVE_INFINITY, changesAtMs: Number.POSITIVE_INFINITY }]) {
    const copy = { ...ORIGIN, ...times, answer: ANSWER };
    expect(decodeSharedEntry(encodeSharedEntry(copy))).toEqual({ ...copy, isShared: true });
  }
});

test("a copy distinguishes an empty value from a missing entry", () => {
  const back = (answer: ReadOk) => decodeSharedEntry(encodeSharedEntry({ ...ORIGIN, ...TIMES, answer })).answer.entry;
  const { entry: _, ...absent } = ANSWER;
  expect(back(absent)).toBeUndefined();
  expect(back({ ...ANSWER, entry: { ...ENTRY, value: new Uint8Array(), size: 0 } })?.value).toEqual(new Uint8Array());
});
