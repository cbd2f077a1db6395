// Pure. Limits the reply to several reads that an edge sent in one call.

import type { ReadReply } from "../../wire/protocol.ts";

/**
 * Maximum number of bytes of values in one reply to several reads. With more, the first value would wait for the last.
 */
export const TOGETHER_BYTES_MAX = 128 * 1024;

/** The replies that fit into TOGETHER_BYTES_MAX. The others are undefined. */
export function fitting(replies: readonly (ReadReply | undefined)[]): readonly (ReadReply | undefined)[] {
  let bytes = 0;
  return replies.map((reply) => {
    bytes += reply?.status === "ok" ? (reply.entry?.value?.byteLength ?? 0) : 0;
    return bytes > TOGETHER_BYTES_MAX ? undefined : reply;
  });
}

/** Maximum number of bytes of values in one reply: half of what the platform lets a call return. */
export const BATCH_REPLY_BYTES_MAX = 16 * 1024 * 1024;
