// How long a client of the simulation waits: until its answer comes, the isolate of its edge goes, or its timeout passes.

import type { Edge } from "./edge.ts";
import type { World } from "./world.ts";

/** An operation whose edge is gone is over for its client after so long at the latest. */
const TIMEOUT_MS = 8_000;

/** Clients repeat a write for at most this long. A day later the shard would apply it again, as docs/use/api.md says. */
const REPEATED_MS_MAX = 60 * 60 * 1_000;

export function isSafeToRepeat({ loop }: World, invokedMs: number): boolean {
  return loop.nowMs - invokedMs < REPEATED_MS_MAX;
}

export type Answer<T> = { readonly status: "gone" } | T;

export function orGone<T>({ loop }: World, edge: Edge, answer: T | Promise<T>): Promise<Answer<T>> {
  return new Promise((resolve, reject) => {
    const gone = (): void => resolve({ status: "gone" });
    const forget = edge.whenGone(gone);
    const cancel = loop.after(TIMEOUT_MS, gone);
    Promise.resolve(answer).then((reply) => {
      forget();
      cancel();
      resolve(reply);
    }, reject);
  });
}
