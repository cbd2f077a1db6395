// Checks what the guides to values, atomic updates and transactions claim, beyond what their examples print.

import { expect, test } from "vitest";
import { chooseSize, Questions } from "../../../cli/init/answers.ts";
import type { Session } from "../../../cli/session.ts";
import { type Halo, op, text } from "../../../client/index.ts";
import { LOG_SHARE, storageBudgetOf } from "../../../common/keys/budget.ts";
import PRICES from "../../../common/list-prices.json" with { type: "json" };
import { PLAN_LIMITS, type Plan } from "../../../common/plan-limits.ts";
import { readSettings } from "../../../settings/read.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { read } from "./code-blocks.ts";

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

/** The size of the cluster that `init` configures on a plan. `copies` counts the standby. */
async function defaultCluster(plan: Plan): Promise<{ budget: number; copies: number; shards: number }> {
  const questions = new Questions({ options: { yes: true } } as Session);
  const found = readSettings(await chooseSize(questions, { plan }, {}, true));
  if (!found.ok) throw new Error(found.problems.join("\n"));
  const { HALO_STORAGE_BYTES_MAX, HALO_REPLICAS, HALO_STANDBY, HALO_SHARDS } = found.settings;
  const copies = HALO_REPLICAS + (HALO_STANDBY === "off" ? 0 : 1);
  return { budget: storageBudgetOf(plan, HALO_STORAGE_BYTES_MAX), copies, shards: HALO_SHARDS.max };
}

test("values.md: the capacity and the cost follow from the defaults of `init` and the list prices", async () => {
  const [free, paid] = [await defaultCluster("free"), await defaultCluster("paid")];
  const [freeBudget, paidBudget] = [`${free.budget / 2 ** 20} MiB`, `${paid.budget / 2 ** 30} GiB`];
  const mostGib = ({ shards, budget }: typeof free) => Number(((shards * budget) / 2 ** 30).toFixed(1));
  const paidGb = (paid.shards * paid.budget) / 1e9;
  // Replaced rows take up to half as much space as the live rows.
  const overhead = 1 + LOG_SHARE + 1 / 2;
  const copyDollars = paidGb * overhead * PRICES.storedGbMonth;
  const product = `${paidGb.toFixed(1)} GB × ${paid.copies} × ${overhead} × $${PRICES.storedGbMonth.toFixed(2)}`;
  const [, table = ""] = /^\|With the defaults of `init`.*\n.*\n((?:\|.*\n)+)/m.exec(read("docs/use/values.md")) ?? [];
  const rows = table.trim().split("\n");
  expect(rows.map((row) => row.split("|").slice(2, 4))).toEqual([
    [freeBudget, paidBudget],
    [`${free.copies}`, `${paid.copies}`],
    [`${free.shards}, as the account has ${Number(PLAN_LIMITS.free.accountStorageBytes) / 1e9} GB`, `${paid.shards}`],
    [`${free.shards} × ${freeBudget} = ${mostGib(free)} GiB`, `${paid.shards} × ${paidBudget} = ${mostGib(paid)} GiB`],
    ["Free", `${product} = $${Math.round(paid.copies * copyDollars)}`],
    ["Free", `$${Math.round(copyDollars)} more`],
  ]);
  expect(read("docs/reference/limits.md")).toContain(
    `${mostGib(free)} GiB on the free plan, and ${mostGib(paid)} GiB on the paid plan`,
  );
});

test("edge-cases.md: a HaloDecodeError shows the key, and has the value only in its bytes", async () => {
  const halo = createTestHalo();
  const value = "secret, and much more text after it";
  await halo.set("session:ada", value, text);
  await expect(halo.get("session:ada")).rejects.toMatchObject({
    message: expect.stringContaining("session:ada"),
    cause: { name: "SyntaxError", message: expect.not.stringContaining("secret") },
    bytes: new TextEncoder().encode(value),
  });
});
