// The response cache counts whole seconds, and the shard counts milliseconds. Both must agree on when a stale window ends.

import { expect, test } from "vitest";
import { httpCache } from "../../client/adapters/http.ts";
import { withCluster } from "../support/platform/fixture.ts";

const PAGE = "https://site.test/";
const WINDOW_MS = 10_000;

test.for([
  ["shortly before its end", -500, ["new", "old", "old"]],
  ["shortly after its end", 100, ["new", "new", "new"]],
] as const)("callers share one load in the window of a soft purge, %s", ([, offsetMs, expected]) =>
  withCluster({ HALO_SHARDS: "1" }, async ({ halo, time }) => {
    let [text, loads] = ["old", 0];
    const origin = async () => {
      loads++;
      await time.pass(200);
      return new Response(text, { headers: { "Cache-Control": "max-age=60, stale-while-revalidate=10" } });
    };
    const visit = async () => (await httpCache(halo).fetch(PAGE, { fetch: origin })).text();
    await visit();
    // The purge ends the fresh time late in a second.
    await time.pass(2_800);
    await halo.purge({ all: true, soft: true });
    [text, loads] = ["new", 0];
    await time.pass(WINDOW_MS + offsetMs);
    expect((await Promise.all([visit(), visit(), visit()])).toSorted()).toEqual(expected);
    expect(loads).toBe(1);
  }),
);
