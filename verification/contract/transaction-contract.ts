// The part of the client's contract (client-contract.ts) about transactions over any keys.

import {
  type Halo,
  HaloConflictError,
  HaloDecodeError,
  json,
  op,
  type TransactionContext,
  text,
} from "../../client/index.ts";
import type { Suite } from "./suite.ts";

async function valuesOf(halo: Halo, ...keys: string[]): Promise<unknown[]> {
  return await halo.getMany(keys);
}

export function describeTransactions(suite: Suite): void {
  describeCommits(suite);
  describeConflicts(suite);
}

function describeCommits({ test, expect, connect }: Suite): void {
  test("a transaction changes keys of many slots, all or none", async () => {
    const { halo } = connect();
    const keys = [..."abcdefgh"];
    const increments = keys.map((key) => op.increment(key));
    await halo.transaction({ onSuccess: increments });
    const failing = halo.transaction({ onSuccess: [...increments, op.increment("i", -1, { min: 0 })] });
    await expect(failing).rejects.toMatchObject({ at: 8, problem: "out-of-range" });
    expect(await valuesOf(halo, ...keys)).toEqual(keys.map(() => 1));
  });

  test("concurrent transfers move only the money that is there", async () => {
    const { halo } = connect();
    await halo.setMany(Object.entries({ "account:1": 25, "account:2": 0 }));
    const transfer = async () => {
      await halo.transaction(async (tx) => {
        const [from, to] = await tx.getMany(["account:1", "account:2"], json);
        if (from < 10) return tx.abort();
        tx.set("account:1", from - 10, json);
        tx.set("account:2", to + 10, json);
      });
    };
    await Promise.all([transfer(), transfer(), transfer()]);
    expect(await valuesOf(halo, "account:1", "account:2")).toEqual([5, 20]);
  });

  test("a transaction reads its own writes, which others see only after the commit", async () => {
    const { halo } = connect();
    await halo.set("a", 1);
    const seen = await halo.transaction(async (tx) => {
      tx.delete("a");
      tx.set("b", 1);
      tx.set("b", 2, { tags: ["new"] });
      return [await tx.getMany(["a", "b", "c"]), await valuesOf(halo, "a", "b")];
    });
    expect(seen).toEqual([
      [undefined, 2, undefined],
      [1, undefined],
    ]);
    expect(await halo.getEntries(["a", "b"])).toMatchObject([undefined, { value: 2, tags: ["new"] }]);
  });

  test("every read tells a missing key from a stored null, false, 0 or empty string", async () => {
    const { halo } = connect();
    const stored = [null, false, 0, "", { error: "data" }];
    const keys = [...stored.keys()].map((at) => `k${at}`);
    await halo.setMany(keys.map((key, at) => [key, stored[at]] as const));
    const [all, expected] = [
      [...keys, "none"],
      [...stored, undefined],
    ];
    const each = (read: (key: string) => Promise<unknown>) => Promise.all(all.map(read));
    const gets = all.map((key) => op.get(key));
    expect(await each((key) => halo.get(key))).toEqual(expected);
    expect(await halo.getMany(all)).toEqual(expected);
    expect(await halo.batch(gets)).toEqual(expected);
    expect((await halo.transaction({ onSuccess: gets })).results).toEqual(expected);
    expect(await halo.transaction((tx) => each((key) => tx.get(key)))).toEqual(expected);
    expect(await each((key) => halo.getOrSet(key, () => "loaded"))).toEqual([...stored, "loaded"]);
    await halo.delete("none");
    expect(await each((key) => halo.getAndDelete(key))).toEqual(expected);
  });

  test("a transaction that aborts or throws writes nothing", async () => {
    const { halo } = connect();
    await halo.set("page", "<h1>", text);
    const ending = (end: (tx: TransactionContext) => unknown) =>
      halo.transaction((tx) => {
        tx.set("a", 1);
        return end(tx);
      });
    expect(await ending((tx) => tx.abort("no"))).toBe("no");
    await expect(ending((tx) => tx.get("page"))).rejects.toThrow(HaloDecodeError);
    expect(await halo.get("a")).toBeUndefined();
  });
}

function describeConflicts({ test, expect, connect }: Suite): void {
  const endings: [string, (tx: TransactionContext) => unknown][] = [
    ["writes", (tx) => tx.set("c", "mixed")],
    ["writes nothing", () => "mixed"],
    ["aborts", (tx) => tx.abort("mixed")],
    ["throws", () => Promise.reject(new Error("mixed"))],
  ];
  for (const [name, end] of endings) {
    test(`a run that has read a mixture and ${name} is repeated`, async () => {
      const { halo } = connect();
      await halo.setMany(Object.entries({ a: 1, b: 1 }));
      const result = await halo.transaction(async (tx) => {
        const value = await tx.get("a");
        if (value === 1) await halo.transaction({ onSuccess: [op.set("a", 2), op.set("b", 2)] });
        return (await tx.get("b")) === (await tx.get("a")) ? value : end(tx);
      });
      expect([result, await halo.get("c")]).toEqual([2, undefined]);
    });
  }

  test("a transaction gives up after runsMax conflicts, of which the first is about a missing key", async () => {
    const { halo } = connect();
    const losing = async (tx: TransactionContext) => {
      await tx.get("runs");
      await halo.increment("runs");
      tx.set("a", 1);
    };
    await expect(halo.transaction(losing, { runsMax: 3, deadlineMs: 600_000 })).rejects.toThrow(HaloConflictError);
    expect(await valuesOf(halo, "runs", "a")).toEqual([3, undefined]);
  });

  test("a transaction does not see a stale value that plain reads hide", async () => {
    const { halo, pass } = connect();
    await halo.set("a", 1, { ttlMs: 1_000, staleIfErrorMs: 600_000 });
    await pass(1_000);
    await halo.transaction(async (tx) => tx.set("b", (await tx.get("a")) ?? "missing"));
    expect(await valuesOf(halo, "a", "b")).toEqual([undefined, "missing"]);
  });
}
