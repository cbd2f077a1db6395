// A request that is delayed in the network may arrive after its retry was acknowledged. It must then change nothing.

import { expect, test } from "vitest";
import { Halo } from "../../../client/halo.ts";
import type { PurgeScope } from "../../../client/methods/many.ts";
import type { HaloBinding } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/test-halo.ts";

/** A client whose first attempt fails without arriving. `deliver` lets that attempt arrive. */
function delaying(binding: HaloBinding) {
  let delayed: Parameters<HaloBinding["request"]>[0] | undefined;
  const request: HaloBinding["request"] = (sent) => {
    if (delayed !== undefined) return binding.request(sent);
    delayed = sent;
    return Promise.reject(new Error("the connection was lost"));
  };
  const client = new Halo({ binding: { request }, retry: { backoffMs: 1 } });
  return { client, deliver: async () => delayed && (await binding.request(delayed)).status };
}

const SCOPES: readonly PurgeScope[] = [{ tags: ["t"] }, { prefixes: ["k"] }, { all: true }, { keys: ["k"] }];

test.each(SCOPES.flatMap((scope) => [scope, { ...scope, soft: true }]))(
  "a late duplicate of the client's purge of %j leaves later values alone, and a new purge does not",
  async (scope) => {
    const halo = createTestHalo();
    const { client, deliver } = delaying(halo.binding);
    await halo.set("k", "before", { tags: ["t"] });
    await client.purge(scope);
    expect(await halo.get("k")).toBeUndefined();
    await halo.set("k", "after", { tags: ["t"] });
    expect(await deliver()).toBe(200);
    expect(await halo.getEntry("k")).toMatchObject({ value: "after", isStale: false });
    await client.purge(scope);
    expect(await halo.get("k")).toBeUndefined();
  },
);

test("an idempotency key that is used again for another scope does not suppress that purge", async () => {
  const halo = createTestHalo();
  await halo.purge({ tags: ["one"] }, { idempotencyKey: "same" });
  await halo.set("k", "value", { tags: ["two"] });
  await halo.purge({ tags: ["two"] }, { idempotencyKey: "same" });
  expect(await halo.get("k")).toBeUndefined();
});
