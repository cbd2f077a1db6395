// Which failed writes of the proxy pass by themselves, and so leave no hit-for-pass marker.

import { describe, expect, test } from "vitest";
import { isTransient } from "../../../client/responses/store.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { ShardStore } from "../../../worker/proxy/shard-store.ts";
import { ManualClock } from "../../support/manual-clock.ts";

describe.each([1, 2 * PART_BYTES_MAX])("the write of %i bytes", (bytes) => {
  test.each([
    ["overloaded", true],
    ["unavailable", true],
    ["unknown", true],
    ["full", false],
    ["invalid", false],
  ])("that ends as %s is transient: %s", async (status, expected) => {
    const timers = new ManualClock();
    const client = { write: async () => ({ status, reason: "", term: 1, retryAfterMs: 1 }) };
    const store = new ShardStore({ client, timers, random: () => 0 } as never, undefined as never);
    const error = await timers.until(
      store.put("k", new Uint8Array(bytes), { ttlSeconds: 1 }).catch((thrown) => thrown),
    );
    expect([error.message, isTransient(error)]).toEqual([expect.stringMatching(/^the shard|: the shard/), expected]);
  });
});
