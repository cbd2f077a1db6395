// Repeats large writes that their shard has shed. A shard has capacity for only a few at a time, and sheds the others
// before it applies anything. Waiting here costs less than having the client send all the bytes again.

import type { KeyMutation } from "../../durable/wire/commands.ts";
import type { WriteOptions, WriteResult } from "./operations.ts";
import type { Timers } from "./ports.ts";

/**
 * The maximum number of retries of one write. Before each, the edge waits as long as the shard asks for, usually a
 * second.
 */
export const SHED_RETRIES_MAX = 10;

export interface RetryingWriter {
  readonly client: { write(mutation: KeyMutation, options?: WriteOptions): Promise<WriteResult> };
  readonly timers: Timers;
  /** Returns a random number in [0, 1). */
  random(): number;
}

export async function writeWithRetries(
  { client, timers, random }: RetryingWriter,
  mutation: KeyMutation,
  options?: WriteOptions,
): Promise<WriteResult> {
  for (let retries = 0; ; retries++) {
    const result = await client.write(mutation, options);
    if (result.status !== "overloaded" || retries === SHED_RETRIES_MAX) return result;
    // Waits for a random time between half of the pause and all of it, so that writes that were shed together do not
    // return together.
    const pauseMs = result.retryAfterMs * (0.5 + random() / 2);
    await new Promise<void>((resolve) => timers.after(pauseMs, resolve));
  }
}
