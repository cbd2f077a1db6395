// Cloudflare's Vitest integration brings its own Wrangler, which may be older than the project's.

import { isSupportedWrangler, manifestOf, WRANGLER_MIN } from "../project/wrangler.ts";

const POOLS = ["@cloudflare/vitest-plugin", "@cloudflare/vitest-pool-workers"];

/** Returns a warning for each installed test pool whose Wrangler Halo does not support. `file`: the configuration. */
export function testPoolNotes(file: string): readonly string[] {
  return POOLS.flatMap((pool) => {
    const version = manifestOf(file, pool)?.dependencies?.wrangler;
    if (version === undefined || isSupportedWrangler(version)) return [];
    return [
      `Your tests run on Wrangler ${version}, which comes with ${pool}. Halo needs ${WRANGLER_MIN} or later, ` +
        "so they may fail to start: install the latest @cloudflare/vitest-plugin.",
    ];
  });
}
