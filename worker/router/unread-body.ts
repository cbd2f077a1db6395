// Delays a reply until the request's body has been read. If the edge answers earlier, the runtime closes the
// connection, and most clients (`fetch`, curl) report a broken pipe instead of the reply. So the edge reads the rest of
// the body and discards it.
//
// Sending the head of the reply first does not help: curl then stops sending, and both sides wait for each other.

import type { Timers } from "../shards/ports.ts";

/**
 * The most bytes to discard: the largest body that the platform's smaller plans accept. Reading this much takes 50 ms
 * of CPU time and no memory.
 */
export const DISCARDED_BYTES_MAX = 100_000_000;
/** How long the rest of a body is read. If the client still sends after this time, its connection is closed. */
export const DISCARDING_MS_MAX = 30_000;
/**
 * The sizes of the read buffer. The large one makes reading ten times as fast. The small one is the runtime's default.
 */
const LARGE_BUFFER_BYTES = 64 * 1024;
const SMALL_BUFFER_BYTES = 4 * 1024;
/**
 * The most large buffers in an isolate: 1 MiB. They are outside the memory budget, so that callers without a token take no
 * share of it.
 */
export const LARGE_BUFFERS_MAX = 16;

/**
 * The large buffers in use, each with its expiry in milliseconds since the Unix epoch. Entries expire because the
 * runtime may drop a request without running its cleanup.
 */
const largeBuffers = new Map<symbol, number>();

/**
 * Resolves as soon as the client can receive a response. If a handler has read the body to its end, the body is locked
 * and this resolves at once. Otherwise, the rest of the body is read and discarded.
 */
export async function discardUnreadBody(timers: Timers, request: Request): Promise<void> {
  const { body } = request;
  if (body !== null && !body.locked && !isWithheld(request)) await discard(timers, body);
}

/**
 * Whether the client waits for permission to send its body (RFC 9110, section 10.1.1). The runtime gives that
 * permission at the first read.
 */
function isWithheld({ bodyUsed, headers }: Request): boolean {
  return !bodyUsed && headers.get("Expect")?.toLowerCase() === "100-continue";
}

async function discard(timers: Timers, body: ReadableStream<Uint8Array>): Promise<void> {
  const reader = body.getReader({ mode: "byob" });
  const end = (): void => void reader.cancel().catch(ignore);
  const cancelTimer = timers.after(DISCARDING_MS_MAX, end);
  const holder = Symbol();
  try {
    let capacity = new Uint8Array(takeLargeBuffer(holder) ? LARGE_BUFFER_BYTES : SMALL_BUFFER_BYTES);
    for (let bytes = 0; bytes <= DISCARDED_BYTES_MAX; ) {
      const read = await reader.read(capacity);
      if (read.done) return;
      bytes += read.value.byteLength;
      capacity = new Uint8Array(read.value.buffer);
    }
    end();
  } catch {
    // The client has disconnected, or has taken too long.
  } finally {
    cancelTimer();
    largeBuffers.delete(holder);
  }
}

function takeLargeBuffer(holder: symbol): boolean {
  const nowMs = Date.now();
  for (const [other, untilMs] of largeBuffers) if (untilMs <= nowMs) largeBuffers.delete(other);
  if (largeBuffers.size >= LARGE_BUFFERS_MAX) return false;
  largeBuffers.set(holder, nowMs + DISCARDING_MS_MAX);
  return true;
}

function ignore(): void {}
