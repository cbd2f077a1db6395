// Checks what the guides to values, atomic updates and transactions claim, beyond what their examples print.

import { expect, test } from "vitest";
import { type Halo, op, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

test.for<[string, (halo: Halo, version: number) => Promise<unknown>]>([
  ["compareAndSet", (halo, version) => halo.compareAndSet("cart", version, 2)],
  ["getAndSet", (halo) => halo.getAndSet("cart", 2)],
  ["tx.set", (halo) => halo.transaction(async (tx) => tx.set("cart", 2))],
])("atomic-updates.md: %s replaces the lifetime, tags and metadata", async ([, replace]) => {
  const halo = createTestHalo();
  const { version } = await halo.set("cart", 1, { ttlMs: 60_000, tags: ["carts"], metadata: "ada" });
  await replace(halo, version);
  const { value, lifetimeMs, tags, metadata } = (await halo.getEntry("cart")) ?? {};
  expect([value, lifetimeMs, tags, metadata]).toEqual([2, undefined, [], undefined]);
});

test("transactions.md: an `op` in a transaction's function does nothing", async () => {
  const halo = createTestHalo();
  await halo.transaction(async (tx) => {
    tx.set("with tx", 1);
    op.set("with op", 1);
  });
  expect(await halo.getMany(["with tx", "with op"])).toEqual([1, undefined]);
});

test("values.md: a far `expiresAt` outlasts the client's default lifetime", async () => {
  const halo = createTestHalo({ ttlMs: 60_000 });
  await halo.set("default", 1);
  await halo.set("far", 1, { expiresAt: halo.clock.now() + 3_600_000 });
  halo.clock.advance(120_000);
  expect(await halo.getMany(["default", "far"])).toEqual([undefined, 1]);
});

test("edge-cases.md: a HaloDecodeError shows the key and the value", async () => {
  const halo = createTestHalo();
  const value = "secret, and much more text after it";
  await halo.set("session:ada", value, text);
  await expect(halo.get("session:ada")).rejects.toMatchObject({
    message: expect.stringContaining("session:ada"),
    cause: { message: expect.stringContaining("secret") },
    bytes: new TextEncoder().encode(value),
  });
});
