// Splits a stream of bytes into lines of limited length.

import { GrowingBytes } from "../../http/growing-bytes.ts";

const NEWLINE = 0x0a;

/**
 * Yields the lines. Each has its newline, except the last line of a stream that ends without one. Ends with `too_long`
 * if a line exceeds the limit, and with `broken` if the stream fails.
 */
export async function* linesOf(
  body: ReadableStream<Uint8Array>,
  lineBytesMax: number,
): AsyncGenerator<Uint8Array | "too_long" | "broken", void> {
  const reader = body.getReader();
  const line = new GrowingBytes(lineBytesMax);
  try {
    for (;;) {
      // Reading a body fails only if the client disconnects or breaks the framing.
      const read = await reader.read().catch(() => "broken" as const);
      if (read === "broken") return yield "broken";
      if (read.done) break;
      // Copies the chunk, because the source may reuse its buffer while the caller still holds the lines.
      const chunk = new Uint8Array(read.value);
      for (let at = 0; at < chunk.byteLength; ) {
        const end = chunk.indexOf(NEWLINE, at);
        const piece = chunk.subarray(at, end === -1 ? undefined : end + 1);
        at += piece.byteLength;
        // Most lines lie within one chunk, and need no copy of their own.
        if (end !== -1 && line.length === 0 && piece.byteLength <= lineBytesMax) yield piece;
        else if (line.add(piece).byteLength > 0) return yield "too_long";
        else if (end !== -1) yield line.take();
      }
    }
    if (line.length > 0) yield line.take();
  } finally {
    // The rest of the body stays unread; ../../router/unread-body.ts reads it before the reply leaves.
    reader.releaseLock();
  }
}
