// Every write that takes a condition passes each kind of condition on to the store, through the client and the edge.

import { describe, expect, test } from "vitest";
import { type Conditions, type Halo, HaloError, HaloInvalidRequestError, op, text } from "../../../client/index.ts";
import type { Operation } from "../../../client/requests/operation.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { connect } from "./connect.ts";

type Write = (halo: Halo, conditions: Conditions) => Promise<unknown>;

const TTL = { ttlMs: 60_000 };

const OPERATIONS: Readonly<Record<string, (conditions: Conditions) => Operation<unknown>>> = {
  set: (conditions) => op.set("k", "8", text, conditions),
  delete: (conditions) => op.delete("k", conditions),
  touch: (conditions) => op.touch("k", { ...TTL, ...conditions }),
  increment: (conditions) => op.increment("k", 1, conditions),
  append: (conditions) => op.append("k", "8", conditions),
};

/** Each rejects if its condition fails. */
const WRITES: readonly (readonly [string, Write])[] = [
  ["set", (halo, conditions) => halo.set("k", "8", text, conditions)],
  ["setStream", (halo, conditions) => halo.setStream("k", new Blob(["8"]), conditions)],
  ["getAndSet", (halo, conditions) => halo.getAndSet("k", "8", text, conditions)],
  ["delete", (halo, conditions) => halo.delete("k", conditions)],
  ["getAndDelete", (halo, conditions) => halo.getAndDelete("k", text, conditions)],
  ["touch", (halo, conditions) => halo.touch("k", { ...TTL, ...conditions })],
  ["increment", (halo, conditions) => halo.increment("k", 1, conditions)],
  ["append", (halo, conditions) => halo.append("k", "8", conditions)],
  ...Object.entries(OPERATIONS).map(([name, operationOf]): [string, Write] => [
    `${name} in a batch`,
    async (halo, conditions) => await halo.batch([operationOf(conditions)]),
  ]),
];

/** Conditions that fail for the value "7" with this version. */
const failingFor = (version: number): readonly Conditions[] => [
  { ifVersion: version + 1 },
  { ifNotVersion: version },
  { ifAbsent: true },
  { ifValue: "6" },
];

/** Options that name a condition but would make the write unconditional, and a part of the advice for each. */
const LOST: readonly (readonly [conditions: object, advice: string])[] = [
  [{ ifVersion: undefined }, "compareAndSet"],
  [{ ifValue: undefined }, "leave ifValue out"],
  [{ ifExists: false }, "ifAbsent: true"],
  [{ ifVersion: 1, ifValue: undefined }, "leave ifValue out"],
];

const refusal = (advice: string) => ({
  name: "HaloInvalidRequestError",
  slug: "malformed-condition",
  detail: expect.stringContaining(advice),
});

async function withValue() {
  const halo = createTestHalo();
  const { version } = await halo.set("k", "7", text);
  return { halo, version };
}

describe.each(WRITES)("%s", (_, write) => {
  test("is refused unless its conditions hold", async () => {
    const { halo, version } = await withValue();
    for (const conditions of failingFor(version))
      await expect(write(halo, conditions), JSON.stringify(conditions)).rejects.toThrow("precondition-failed");
    expect(await halo.getEntry("k", text)).toMatchObject({ value: "7", version });
    await write(halo, { ifVersion: version, ifValue: "7" });
  });

  test("with ifExists creates no key", async () => {
    const halo = createTestHalo();
    await expect(write(halo, { ifExists: true })).rejects.toThrow("precondition-failed");
    expect(await halo.get("k", text)).toBeUndefined();
  });

  test("refuses an undefined version or value, and ifExists: false, before it sends anything", async () => {
    const { halo, edge } = connect();
    for (const [conditions, advice] of LOST)
      await expect(write(halo, conditions)).rejects.toMatchObject(refusal(advice));
    expect(edge.seen).toEqual([]);
  });

  test("is not made unconditional by a version or value of null", async () => {
    const { halo, version } = await withValue();
    for (const conditions of [{ ifVersion: null }, { ifValue: null }])
      await expect(write(halo, conditions as never)).rejects.toThrow(HaloError);
    expect(await halo.getEntry("k", text)).toMatchObject({ value: "7", version });
  });

  test("takes the other empty options as no condition", async () => {
    const { halo, version } = await withValue();
    await write(halo, { ifExists: undefined, ifAbsent: false, ifNotVersion: undefined });
    const entry = await halo.getEntry("k", text);
    expect([entry?.version, entry?.lifetimeMs]).not.toEqual([version, undefined]);
  });
});

test.for<[string, Write]>([
  ["compare", (halo, conditions) => halo.transaction({ compare: [{ key: "k", ...conditions }], onSuccess: [] })],
  ["tx.set", (halo, conditions) => halo.transaction((tx) => tx.set("k", 8, conditions as never))],
])("%s refuses an undefined version or value, and ifExists: false, before it sends anything", async ([, write]) => {
  const { halo, edge } = connect();
  for (const [conditions, advice] of LOST) await expect(write(halo, conditions)).rejects.toMatchObject(refusal(advice));
  expect(edge.seen).toEqual([]);
});

test("a write that takes no conditions refuses an undefined one, as it refuses any other", async () => {
  const { halo, edge } = connect();
  const options = { ifVersion: undefined } as never;
  for (const write of [
    () => halo.setMany([["k", "8"]], text, options),
    () => halo.setMany([["k", "8".repeat(1_048_577)]], text, options),
    () => halo.compareAndSet("k", 1, "8", text, options),
    () => halo.transaction((tx) => tx.delete(...(["k", options] as unknown as [string]))),
  ])
    await expect(write()).rejects.toThrow(HaloInvalidRequestError);
  expect(edge.seen).toEqual([]);
});

test("an undefined condition is refused if it is inherited or comes from a getter", async () => {
  const { halo, edge } = connect();
  class Redemption {
    get ifValue() {
      return undefined;
    }
  }
  const comparison = Object.assign(new Redemption(), { key: "k", ifExists: true } as const);
  for (const write of [
    () => halo.delete("k", new Redemption()),
    () => halo.set("k", 8, Object.create({ ifValue: undefined })),
    async () => op.delete("k", new Redemption()),
    () => halo.transaction({ compare: [comparison], onSuccess: [] }),
  ])
    await expect(write()).rejects.toMatchObject(refusal("ifValue is undefined"));
  expect(edge.seen).toEqual([]);
});

test("a transaction applies its operations only if its comparison holds", async () => {
  const { halo, version } = await withValue();
  const succeeds = async (conditions: Conditions) =>
    (await halo.transaction({ compare: [{ key: "k", ...conditions }], onSuccess: [op.delete("k")] })).succeeded;
  for (const conditions of failingFor(version))
    expect(await succeeds(conditions), JSON.stringify(conditions)).toBe(false);
  expect([await succeeds({ ifExists: true }), await succeeds({ ifExists: true })]).toEqual([true, false]);
});

test("race: a loader that has found nothing does not delete a value that was written during its load", async () => {
  const halo = createTestHalo();
  await halo.set("k", "old", { ttlMs: 1_000, staleIfErrorMs: 60_000 });
  await halo.clock.advance(2_000);
  await halo.getOrSet("k", async () => void (await halo.set("k", "newer")));
  expect(await halo.get("k")).toBe("newer");
});
