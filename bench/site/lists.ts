// The code of a site that no cache or relay can relieve. Each request reads keys that no other one reads, with one bounded
// `getMany`, and is not repeated.

import { KEY_COST } from "../../test/support/platform/call-cost.ts";
import { OBJECT_CALLS_PER_SECOND } from "../../test/support/platform/capacity.ts";
import type { EdgeIsolate } from "../../test/support/platform/edge-isolate.ts";
import { perIsolate } from "../hits/stage.ts";
import { BOUND_MS, type Site } from "./application.ts";

const LISTED = 40;
const REPLICAS = 3;
/** The lists a second that one shard could read if it did nothing else, and if calls cost only their keys. */
export const LISTS_PER_SECOND_MAX = (REPLICAS * OBJECT_CALLS_PER_SECOND) / (LISTED * KEY_COST);

export class Lists implements Site {
  wrongReplies = 0;
  #listed = 0;
  readonly #haloOf = perIsolate(({ worker }) => {
    const options = { consistency: { boundedMs: BOUND_MS }, retry: { attemptsMax: 1 }, onError() {} };
    return new worker.application.Halo({ ...options, binding: worker.embedded });
  });

  async store(edge: EdgeIsolate): Promise<void> {
    await edge.invoke(() => this.#haloOf(edge).set("first", 1));
  }

  serve(edge: EdgeIsolate): Promise<void> {
    const keys = Array.from({ length: LISTED }, () => `item:${++this.#listed}`);
    return edge.invoke(async () => {
      const values = await this.#haloOf(edge).getMany(keys);
      if (values.some((value) => value !== undefined)) this.wrongReplies++;
    });
  }
}
