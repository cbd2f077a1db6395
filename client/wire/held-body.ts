// Takes over a body that may come from `fetch`, for a caller that reads it later.
//
// Node cancels a fetched or cloned body that is neither locked nor read when it collects its `Response`. The body then
// reads as empty, without an error. Keeping the `Response` would not be enough, because Hono, Miniflare or a custom
// `fetch` may already have dropped the original one. So the body is locked at once.
//
// Invariant: a body stays readable for as long as its caller holds it, and fails if it ends before its length.

import { LARGE_VALUE_BYTES_MAX, PART_BYTES_MAX } from "../../common/keys/limits.ts";
import { HaloNetworkError, numberOf } from "./errors.ts";
import { type ByteStream, type Bytes, type HaloResponse, readBytes } from "./transport.ts";

/**
 * Whether the runtime is workerd, which never cancels a body by itself, and cannot cancel one outside its request. Its
 * streams stay unwrapped, because passing their bytes through JavaScript takes ten times the CPU time.
 */
const isWorkerd = () => "FixedLengthStream" in globalThis;

/**
 * Cancels a fetched body once the caller has dropped its copy, as Node does for an unlocked body. The reference to the
 * reader is weak, because a handler's own stream may refer to the copy, which would then never be collected. An open
 * connection keeps its reader alive.
 */
let dropped: FinalizationRegistry<WeakRef<ReadableStreamDefaultReader>> | undefined;

function cancelUnread(held: WeakRef<ReadableStreamDefaultReader>): void {
  const reader = held.deref();
  reader?.cancel().catch(() => undefined);
}

/** Returns the body for a copy of the response. */
export function bodyOf({ body, bodyUsed }: Response): ByteStream | null {
  // Returns a used body as it is, so that `new Response` refuses it. A wrapped one would read as empty.
  return body === null || bodyUsed || isWorkerd() ? body : heldBody(body);
}

/** Returns Halo's reply with a body that fails if it is incomplete. After an abort, it fails with the signal's reason. */
export function heldReply(reply: HaloResponse, signal: AbortSignal | undefined): HaloResponse {
  const { body, headers } = reply;
  const length = lengthIn(headers);
  // workerd checks the Content-Length of an HTTP reply, and worker/entrypoint.ts that of a binding's reply.
  const isNative = isWorkerd() && (length === undefined || "content-length" in headers);
  if (isNative || !(body instanceof ReadableStream)) return reply;
  const errorOf = (cause: unknown) =>
    signal?.aborted
      ? signal.reason
      : new HaloNetworkError({ slug: "network", detail: `the reply is incomplete (${cause}): read it again`, cause });
  return { ...reply, body: heldBody(body, length, errorOf) };
}

/**
 * Returns a byte stream that reads `body` on demand. It fails with `errorOf(cause)` if `body` fails, or ends before
 * `length` bytes.
 */
export function heldBody(body: ByteStream, length?: number, errorOf = (cause: unknown) => cause): ByteStream {
  const reader = body.getReader();
  let size = 0;
  const source = {
    type: "bytes" as const,
    // A field of workerd. `R2.put` needs it, and it gives a response its Content-Length.
    expectedLength: length,
    async pull(controller: ReadableByteStreamController) {
      try {
        for (let read = await reader.read(); !read.done; read = await reader.read()) {
          // Copies the chunk, because a byte stream takes over its buffer. Skips an empty chunk, which the stream
          // refuses.
          const chunk = bytesOf(read.value).slice();
          size += chunk.length;
          if (chunk.length > 0) return controller.enqueue(chunk);
        }
        if (size < (length ?? 0)) throw new Error(`expected ${length} bytes, got ${size}`);
        controller.close();
        controller.byobRequest?.respond(0);
      } catch (cause) {
        throw errorOf(cause);
      }
    },
    cancel: (reason: unknown) => reader.cancel(reason),
  };
  if (!isWorkerd()) {
    dropped ??= new FinalizationRegistry(cancelUnread);
    dropped.register(source, new WeakRef(reader));
  }
  return new ReadableStream(source);
}

/**
 * Reads the whole body of a reply. In workerd, it reads a value in parts into one buffer of the stated length. That
 * saves a third of the read's CPU time, because `readBytes` keeps every chunk and then joins them.
 */
export async function readReply({ body, headers }: HaloResponse): Promise<Bytes> {
  const length = isWorkerd() && body instanceof ReadableStream ? (lengthIn(headers) ?? 0) : 0;
  const reader = length > PART_BYTES_MAX && length <= LARGE_VALUE_BYTES_MAX && byobReaderOf(body as ByteStream);
  if (!reader) return await readBytes(body);
  const { value } = await reader.read(new Uint8Array(length), { min: length });
  // Reads the end too, because the edge holds memory for a reply until then.
  const { done } = await reader.read(new Uint8Array(1));
  if (done && value?.length === length) return value;
  await reader.cancel();
  throw new Error(`expected ${length} bytes, got ${done ? (value?.length ?? 0) : "more"}`);
}

/** The DOM's types lack the option `min`, with which a read waits for that many bytes or for the end. */
interface ByobReader {
  read(into: Bytes, options?: { min: number }): Promise<{ done: boolean; value?: Bytes | undefined }>;
  cancel(): Promise<void>;
}

/** Returns undefined unless `body` is a byte stream. A custom `fetch` or binding may return any stream. */
function byobReaderOf(body: ByteStream): ByobReader | undefined {
  try {
    return body.getReader({ mode: "byob" });
  } catch {
    return undefined;
  }
}

/** Converts a chunk to bytes. A handler's own stream may contain any kind of chunk that its server can send. */
export function bytesOf(chunk: ArrayBufferView | ArrayBuffer | string): Uint8Array {
  if (ArrayBuffer.isView(chunk)) return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength);
  return typeof chunk === "string" ? new TextEncoder().encode(chunk) : new Uint8Array(chunk);
}

/** Returns the part of the value that a reply has. Undefined: it has the whole value. */
export function rangeIn(headers: HaloResponse["headers"]) {
  const [start = 0, end = 0, total] = (headers["content-range"]?.match(/\d+/g) ?? []).map(Number);
  return total ? { start, end, total } : undefined;
}

/** Returns the number of bytes in the body of a reply. Undefined: the reply does not say. */
export function lengthIn(headers: HaloResponse["headers"]): number | undefined {
  const range = rangeIn(headers);
  if (range) return range.end - range.start + 1;
  // `fetch` decodes what a proxy has compressed, but keeps the encoded length. Miniflare also renames the header.
  const coding = headers["content-encoding"] ?? headers["mf-content-encoding"] ?? "identity";
  return coding === "identity" ? numberOf(headers["content-length"]) : undefined;
}
