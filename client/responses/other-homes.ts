// Removes the copies of responses that other homes have (docs/use/homes.md, "Cached responses"). A purge does that,
// because it reaches every listed home.

import type { CacheOptions, Core } from "../requests/core.ts";
import { HaloError } from "../wire/errors.ts";
import { jsonBody } from "../wire/json.ts";
import { StoreOutage } from "./store.ts";

/** Whether there are other homes. Call it after a request to the client's own home, whose reply says so. */
function hasOtherHomes(core: Core): boolean {
  return core.state.hasSeveralHomes ?? core.options.home !== undefined;
}

/** Purges the keys in all homes. With one home, it sends nothing. */
export async function purgeInAllHomes(core: Core, keys: readonly string[]): Promise<void> {
  if (!hasOtherHomes(core)) return;
  const call = { method: "POST", path: "/v1/purge", ...jsonBody({ keys }), kind: "keyed" } as const;
  await core.with({ home: undefined }).send(call, {});
}

/** Like `purgeInAllHomes`, but waits only as long as a cache may. Every failure is also reported to `onError`. */
export async function invalidateInAllHomes(
  core: Core,
  keys: readonly string[],
  waitUntil: CacheOptions["waitUntil"],
): Promise<void> {
  if (!hasOtherHomes(core)) return;
  const policy = { waitUntil, onUnavailable: "fallback" } as const;
  const call = { ifOpen: waitUntil === undefined ? "wait" : "send", retriesLate: true } as const;
  const result = await core
    .asCache(call, (cache) => purgeInAllHomes(cache, keys), policy)
    .catch((error) => {
      if (error instanceof HaloError) core.report(error);
      throw error;
    });
  if (!result.ok) throw new StoreOutage(result.error, result.late !== undefined);
}
