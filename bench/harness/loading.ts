// Sends requests that must all succeed before a measurement. On a busy machine, a group may briefly lose its majority
// or shed requests. So refused requests are repeated, over fewer connections and after the pause that the reply asks
// for.

import type { HttpReply } from "../../tools/load/http-reply.ts";
import { runClosedLoop } from "../../tools/load/loops.ts";
import type { LoadRequest, LoadTarget, Workload } from "../../tools/load/workload.ts";
import { pause } from "../../tools/local/until.ts";

const CONNECTIONS_MIN = 4;
/** Loading fails after this many rounds in a row without an accepted request. */
const FAILURES_MAX = 20;
const PAUSE_MS = 500;
const PAUSE_MS_MAX = 5_000;

export interface Addressee {
  readonly name: string;
  readonly target: LoadTarget;
}

/** A request that checks its own reply: undefined if the reply is right, otherwise what is wrong. */
export interface JudgingRequest extends LoadRequest {
  readonly judge: (reply: HttpReply) => string | undefined;
}

/**
 * Sends one request for each item. `requestOf` creates it just before it is sent. Throws if the system keeps refusing.
 */
export async function sendAll<Item>(
  { name, target }: Addressee,
  items: readonly Item[],
  requestOf: (item: Item) => JudgingRequest,
  connections: number,
): Promise<void> {
  const left = items.toReversed();
  for (let failures = 0; left.length > 0; ) {
    const before = left.length;
    const stop = new AbortController();
    let retryAfterMs = 0;
    const refuse = (item: Item): void => {
      left.push(item);
      stop.abort();
    };
    const workload: Workload<JudgingRequest & { readonly item: Item }> = {
      next: () => {
        const item = left.pop();
        return item === undefined ? undefined : { ...requestOf(item), item };
      },
      check: ({ judge, item }, reply) => {
        const complaint = judge(reply);
        if (complaint === undefined) return undefined;
        retryAfterMs = Math.max(retryAfterMs, (Number(reply.header("retry-after")) || 0) * 1_000);
        refuse(item);
        return complaint;
      },
      failed: ({ item }) => refuse(item),
    };
    const { errorSamples } = await runClosedLoop(target, workload, { connections, signal: stop.signal });
    if (left.length === 0) return;
    failures = left.length < before ? 1 : failures + 1;
    if (failures > FAILURES_MAX) throw new Error(`${name} refuses again and again: ${errorSamples[0]}`);
    await pause(Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS * failures, retryAfterMs)));
    connections = Math.max(Math.min(connections, CONNECTIONS_MIN), Math.floor(connections / 2));
  }
}
