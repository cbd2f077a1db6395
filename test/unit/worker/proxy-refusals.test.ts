// What the proxy writes to a shard, and which failed writes pass by themselves, and so leave no hit-for-pass marker.

import { describe, expect, test, vi } from "vitest";
import { isTransient } from "../../../client/responses/store.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { ShardStore } from "../../../worker/proxy/shard-store.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { from, stored } from "./fake-world.ts";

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

describe("the shard", () => {
  const RETENTION = { ttlSeconds: 2, staleWhileRevalidateSeconds: 3, staleIfErrorSeconds: 4 };

  async function mutationOf(action: (store: ShardStore) => Promise<unknown>) {
    const write = vi.fn(async (_mutation: unknown) => stored(from(0)));
    const deps = { client: { write }, timers: new ManualClock(), random: () => 0 };
    await action(new ShardStore(deps as never, undefined as never));
    return write.mock.calls[0]?.[0];
  }

  test("keeps a response for its lifetime and its stale periods", async () => {
    const mutation = await mutationOf((store) => store.put("k", new Uint8Array(1), RETENTION));
    expect(mutation).toMatchObject({ kind: "put", ttlMs: 2_000, staleWhileRevalidateMs: 3_000, staleIfErrorMs: 4_000 });
  });

  test("keeps a touched body for its new lifetime and stale period", async () => {
    const mutation = await mutationOf((store) => store.touch("k", RETENTION));
    expect(mutation).toMatchObject({ kind: "touch", ttlMs: 2_000, staleWhileRevalidateMs: 3_000 });
  });

  test("deletes exactly the given version of a response, or any version if none is given", async () => {
    expect(await mutationOf((store) => store.delete("k", 7))).toMatchObject({ kind: "delete", ifMatch: [7] });
    expect(await mutationOf((store) => store.delete("k"))).toMatchObject({ kind: "delete", ifMatch: undefined });
  });
});
