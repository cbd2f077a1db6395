// The body of a response that is produced while the client reads it.

import { reported } from "../../common/telemetry/error-log.ts";

/**
 * Returns a body that produces a chunk only when the client reads. An error of `pull` comes after the response's
 * status, so it can only be logged, and cuts the body short.
 */
export function lazyBody(
  operation: string,
  source: { pull(controller: ReadableStreamDefaultController<Uint8Array>): unknown; cancel?(): void | Promise<void> },
): ReadableStream<Uint8Array> {
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>) => {
    try {
      await source.pull(controller);
    } catch (error) {
      throw reported(error, { operation });
    }
  };
  return new ReadableStream<Uint8Array>({ pull, cancel: () => source.cancel?.() }, { highWaterMark: 0 });
}
