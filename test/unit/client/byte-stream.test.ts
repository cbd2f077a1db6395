// The stream that carries bodies through a binding, and limits their size.

import fc from "fast-check";
import { expect, test } from "vitest";
import { type ByteStream, byteStream, readBytes } from "../../../client/wire/transport.ts";

test("passes all bytes up to its limit and refuses more, however they are divided into chunks", () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(fc.uint8Array({ maxLength: 8 })),
      fc.integer({ min: -2, max: 2 }),
      async (chunks, spare) => {
        const whole = chunks.flatMap((chunk) => [...chunk]);
        const bytesMax = Math.max(0, whole.length + spare);
        const source = ReadableStream.from(chunks) as ByteStream;
        const read = readBytes(byteStream(source, bytesMax, () => new RangeError("too large")));
        if (whole.length > bytesMax) await expect(read).rejects.toThrow("too large");
        else expect([...(await read)]).toEqual(whole);
      },
    ),
  ));
