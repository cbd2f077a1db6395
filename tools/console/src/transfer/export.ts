// Exports into the browser's memory, one segment after another. Each segment is checked before the next is requested.
// If the connection cuts a segment short, it is requested again.

import { receivedSegment, type Segment, surveySegments } from "../../../cli/shared/segments.ts";
import { ApiError, call, wordsOf } from "../api.ts";
import { bytes as sizeOf } from "../format.ts";

/** The largest export that browsers can hold. They move part of it to the disk. */
const EXPORT_BYTES_MAX = 1024 ** 3;
/** After this many failed attempts in a row, the export ends. */
const ATTEMPTS_MAX = 4;
/** The pause after the first failed attempt, in milliseconds. It is multiplied by the number of failures in a row. */
const PAUSE_MS = 1_000;

export interface Exported {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * Exports a namespace, or all data if `namespace` is undefined. Throws an error whose message the page shows, or the
 * reason of `signal`.
 */
export async function exportAll(
  namespace: string | undefined,
  signal: AbortSignal,
  onProgress: (soFar: Exported) => void,
): Promise<Exported & { readonly file: Blob }> {
  const parts: Blob[] = [];
  let entries = 0;
  let bytes = 0;
  let cursor: string | null | undefined = null;
  for (let failures = 0; cursor !== undefined; ) {
    try {
      const before = bytes;
      const { file, segment } = await oneSegment(namespace, cursor, signal, (more) =>
        onProgress({ entries, bytes: before + more }),
      );
      parts.push(file);
      entries += segment.entries;
      bytes += file.size;
      cursor = segment.next;
      failures = 0;
    } catch (error) {
      signal.throwIfAborted();
      failures += 1;
      const isFinal = error instanceof ApiError && error.status !== 0 && error.status < 500;
      if (isFinal || failures === ATTEMPTS_MAX) throw new Error(`The export failed: ${wordsOf(error)}`);
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * failures));
    }
    if (bytes > EXPORT_BYTES_MAX) {
      throw new Error(
        `The export is larger than ${sizeOf(EXPORT_BYTES_MAX)}, the limit in a browser. Run npx halo-cache export instead.`,
      );
    }
    onProgress({ entries, bytes });
  }
  return { file: new Blob(parts, { type: "application/x-ndjson" }), entries, bytes };
}

async function oneSegment(
  namespace: string | undefined,
  cursor: string | null,
  signal: AbortSignal,
  onBytes: (bytes: number) => void,
): Promise<{ readonly file: Blob; readonly segment: Segment }> {
  const query = new URLSearchParams();
  if (namespace !== undefined) query.set("namespace", namespace);
  if (cursor !== null) query.set("cursor", cursor);
  const { body } = await call(`/admin/v1/export?${query}`, { signal });
  if (body === null) throw new Error("The reply has no body.");
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let bytes = 0;
  const reader = body.getReader();
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    chunks.push(read.value);
    bytes += read.value.byteLength;
    onBytes(bytes);
  }
  const file = new Blob(chunks);
  const segment = receivedSegment(await surveySegments(file), cursor);
  if (typeof segment === "string") throw new Error(`A part is not valid: ${segment}.`);
  return { file, segment };
}
