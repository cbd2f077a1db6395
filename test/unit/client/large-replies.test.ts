// In workerd, the client reads a large reply into one buffer. test/workerd/api/binding.test.ts does so with real streams.

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { bytes, Halo } from "../../../client/index.ts";
import type { ByteStream } from "../../../client/wire/transport.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";

const LENGTH = PART_BYTES_MAX + 3;
const patterned = (length: number) => Uint8Array.from({ length }, (_, at) => at % 251);

beforeEach(() => void vi.stubGlobal("FixedLengthStream", class {}));
afterEach(() => void vi.unstubAllGlobals());

/** Reads a reply that states LENGTH bytes. */
function get(body: ByteStream, more: Readonly<Record<string, string>> = {}) {
  const headers = { "content-length": `${LENGTH}`, etag: '"1"', "halo-consistency": "strong", ...more };
  const binding = { request: async () => ({ status: 200, headers, body }) };
  return new Halo({ binding, retry: { attemptsMax: 1 } }).get("large", bytes);
}

/** A byte stream with two chunks. */
function byteStreamOf(value: Uint8Array<ArrayBuffer>): ByteStream {
  return new Blob([value.slice(0, 1_000), value.slice(1_000)]).stream();
}

async function expectValue(read: Promise<Uint8Array | undefined>, length: number): Promise<void> {
  const found = (await read) as Uint8Array;
  expect(Buffer.compare(found, patterned(length))).toBe(0);
  expect(found.buffer.byteLength).toBe(length);
}

test("a large reply arrives whole, in a buffer of its size", () =>
  expectValue(get(byteStreamOf(patterned(LENGTH))), LENGTH));

test("a stream that is not a byte stream arrives whole", async () => {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  await Promise.all([expectValue(get(readable), LENGTH), byteStreamOf(patterned(LENGTH)).pipeTo(writable)]);
});

test("the length of a compressed reply does not count", () =>
  expectValue(get(byteStreamOf(patterned(2 * LENGTH)), { "content-encoding": "gzip" }), 2 * LENGTH));

test.each([
  [0, "0"],
  [LENGTH - 1, `${LENGTH - 1}`],
  [LENGTH + 1, "more"],
])("a reply of %i bytes that states another length is a network error", async (length, found) => {
  await expect(get(byteStreamOf(patterned(length)))).rejects.toMatchObject({
    slug: "network",
    cause: { message: `expected ${LENGTH} bytes, got ${found}` },
  });
});

test("the reply to a HEAD may state a length, and have an empty body", async () => {
  const headers = { "content-length": `${LENGTH}`, etag: '"1"', "halo-consistency": "strong" };
  const binding = { request: async () => ({ status: 200, headers, body: new Blob([]).stream() }) };
  expect(await new Halo({ binding, retry: { attemptsMax: 1 } }).head("large")).toMatchObject({ version: 1 });
});
