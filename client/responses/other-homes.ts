// Removes the copies of responses that other homes have (docs/use/homes.md). A purge does that, because it reaches every
// listed home.

import type { CacheOptions, Core } from "../core.ts";
import { HaloError } from "../errors.ts";
import { callCache } from "../fallback.ts";
import { jsonBody } from "../json.ts";
import { StoreOutage } from "./store.ts";

/** Purges have a circuit of their own. They fail while any home is down, which must not affect the caller's home. */
const ALL_HOMES = "all";

/** Call it after a request to the client's own home, whose reply says whether there are others. */
function hasOtherHomes(core: Core): boolean {
  return core.circuits.hasSeveralHomes ?? core.options.home !== undefined;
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
  const policy = { ...core.options, waitUntil, circuit: core.circuits.of(ALL_HOMES) };
  const call = { ifOpen: waitUntil === undefined ? "wait" : "send", retriesLate: true } as const;
  const result = await callCache(policy, call, (wait) => purgeInAllHomes(core.with({ wait }), keys)).catch((error) => {
    if (error instanceof HaloError) core.report(error);
    throw error;
  });
  if (!result.ok) throw new StoreOutage(result.error, result.late !== undefined);
}
