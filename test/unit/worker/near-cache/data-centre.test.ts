// When the data centre's tier calls the Cache API. test/deployment/cache-api.test.ts has whole invocations.

import { expect, test } from "vitest";
import { DataCentreCache, UNCONFIRMED_STORES_MAX } from "../../../../worker/near-cache/data-centre.ts";
import { ManualClock } from "../../../support/manual-clock.ts";

test.each([
  [2, [UNCONFIRMED_STORES_MAX, 2 * UNCONFIRMED_STORES_MAX]],
  [1, []],
])("with an allowance of %i stores, only the stores %j are read back", async (stores, expected) => {
  const timers = new ManualClock();
  const stored: Uint8Array[] = [];
  const readBack: number[] = [];
  const background: Promise<unknown>[] = [];
  const allowance = { lookups: 0, stores };
  const shared = new DataCentreCache({
    cache: {
      put: async (_, bytes) => void stored.push(bytes),
      async get() {
        readBack.push(stored.length);
        return stored.at(-1);
      },
    },
    allowance: () => allowance,
    timers,
    now: () => timers.nowMs,
    background: (work) => void background.push(work),
  });
  for (let at = 0; at < 2 * UNCONFIRMED_STORES_MAX; at++) {
    allowance.stores = stores;
    shared.put("name", {}, 1_000);
    await background.pop();
  }
  expect([stored.length, readBack]).toEqual([2 * UNCONFIRMED_STORES_MAX, expected]);
});
