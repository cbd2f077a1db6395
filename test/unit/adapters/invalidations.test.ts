// An invalidation never fails in silence. These tests call the libraries, because they decide what their callers see.

import { cachified, softPurge } from "@epic-web/cachified";
import { BentoCache, bentostore } from "bentocache";
import { memoryDriver } from "bentocache/drivers/memory";
import { createCache } from "cache-manager";
import Keyv from "keyv";
import { Keyv as Keyv6 } from "keyv-6";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { haloDriver } from "../../../client/adapters/bentocache.ts";
import { haloCache } from "../../../client/adapters/cachified.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { type Halo, HaloError, HaloFullError, HaloUnavailableError } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { pass, timed } from "../../support/fake-time.ts";
import { connect } from "../client/connect.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const resultOf = async <T>(call: Promise<T>) => (await timed(call)).result;

describe("BentoCache", () => {
  const TAG_RECORDS = { key: /___bc:t:/ };
  const PRICES = { tags: ["prices"] };
  const PRICE = { key: "price", ttl: "1d", ...PRICES };

  function bentoOf(halo: Halo, hasMemory = false) {
    const store = hasMemory ? bentostore().useL1Layer(memoryDriver()) : bentostore();
    return new BentoCache({ default: "main", stores: { main: store.useL2Layer(haloDriver({ halo })) } });
  }

  /** Stores the price 250, and invalidates its tag. */
  async function invalidatePrice(halo: Halo) {
    await timed(bentoOf(halo).set({ ...PRICE, value: 250 }));
    await timed(bentoOf(halo).deleteByTag(PRICES));
    await pass(1);
  }

  test("deleteByTag rejects in an outage, also in a namespace", async () => {
    const halo = createTestHalo({ onError() {} });
    halo.faults.unavailable();
    for (const bento of [bentoOf(halo), bentoOf(halo).namespace("shop")])
      expect(await resultOf(bento.deleteByTag(PRICES))).toMatchObject({ cause: expect.any(HaloUnavailableError) });
  });

  test.for(["storage-full", "plan-quota-exceeded"])("deleteByTag rejects after %s", async (slug) => {
    const { halo, edge } = connect({ onError() {} });
    edge.failNext({ status: 507, slug });
    expect(await resultOf(bentoOf(halo).deleteByTag(PRICES))).toMatchObject({ cause: expect.any(HaloFullError) });
  });

  test("deleteByTag waits for a write that takes longer than a cache waits", async () => {
    const halo = createTestHalo({ onError() {} });
    halo.faults.delay(3_000, { on: "write" });
    expect(await timed(bentoOf(halo).deleteByTag(PRICES))).toEqual({ result: true, ms: 3_000 });
  });

  test.for<[string, (bento: ReturnType<typeof bentoOf>) => Promise<unknown>]>([
    ["deleteByTag", (bento) => bento.deleteByTag(PRICES)],
    ["delete", (bento) => bento.delete({ key: "price" })],
    ["deleteMany", (bento) => bento.deleteMany({ keys: ["price"] })],
    ["clear", (bento) => bento.clear()],
    ["expire", (bento) => bento.expire({ key: "price" })],
  ])("onError learns of a failed %s, which BentoCache hides if it has a memory layer", async ([, invalidate]) => {
    const onError = vi.fn();
    const halo = createTestHalo({ onError });
    halo.faults.unavailable();
    expect(await resultOf(invalidate(bentoOf(halo, true)))).not.toBeInstanceOf(Error);
    expect(onError.mock.calls).toEqual([[expect.any(HaloError)]]);
  });

  test("suppressL2Errors: false makes a delete reject behind a memory layer", async () => {
    const halo = createTestHalo({ onError() {} });
    halo.faults.unavailable();
    const deleted = bentoOf(halo, true).delete({ key: "price", suppressL2Errors: false });
    expect(await resultOf(deleted)).toMatchObject({ cause: expect.any(HaloUnavailableError) });
  });

  describe.for([false, true])("with a memory layer: %s", (hasMemory) => {
    test("an invalidated value is not served while the record of its tag cannot be read", async () => {
      const halo = createTestHalo({ onError() {} });
      await invalidatePrice(halo);
      halo.faults.unavailable(TAG_RECORDS);
      const bento = bentoOf(halo, hasMemory);
      expect(await resultOf(bento.getOrSet({ ...PRICE, factory: () => 300 }))).toBe(300);
    });

    test("a failed read of a tag's record does not stop later values from being cached", async () => {
      const halo = createTestHalo({ onError() {} });
      await invalidatePrice(halo);
      halo.faults.unavailable(TAG_RECORDS);
      const bento = bentoOf(halo, hasMemory);
      expect(await resultOf(bento.get({ key: "price" }))).toBeUndefined();
      halo.faults.clear();
      await pass(1);
      for (const price of [300, 400])
        expect(await resultOf(bento.getOrSet({ ...PRICE, factory: () => price }))).toBe(300);
    });

    test.for(["read", "write", undefined] as const)("getOrSet answers in an outage of: %s", async (on) => {
      const halo = createTestHalo({ onError() {} });
      await invalidatePrice(halo);
      halo.faults.unavailable({ on });
      expect(await resultOf(bentoOf(halo, hasMemory).getOrSet({ ...PRICE, factory: () => 300 }))).toBe(300);
    });
  });

  test("a client that throws rejects if a tag's record cannot be read, and its kept value stays valid", async () => {
    const halo = createTestHalo({ onUnavailable: "throw" });
    const bento = bentoOf(halo);
    await timed(bento.set({ ...PRICE, value: 250 }));
    halo.faults.unavailable(TAG_RECORDS);
    expect(await resultOf(bento.get({ key: "price" }))).toMatchObject({ cause: expect.any(HaloUnavailableError) });
    halo.faults.clear();
    expect(await resultOf(bento.get({ key: "price" }))).toBe(250);
  });
});

describe("Keyv", () => {
  const keyv5 = (halo: Halo, throwOnErrors = false) => new Keyv({ store: new KeyvHalo(halo), throwOnErrors });
  const keyv6 = (halo: Halo) => new Keyv6({ store: new KeyvHalo(halo), namespace: "users" });

  describe.for<[string, (keyv: Keyv | Keyv6) => Promise<unknown>]>([
    ["delete", (keyv) => keyv.delete("k")],
    ["deleteMany", (keyv) => keyv.deleteMany(["k"])],
    ["clear", (keyv) => keyv.clear()],
  ])("a failed %s", ([, invalidate]) => {
    test.for<[string, (halo: Halo) => Keyv | Keyv6, boolean]>([
      ["Keyv 5 hides it", keyv5, false],
      ["Keyv 5 rejects with throwOnErrors", (halo) => keyv5(halo, true), true],
      ["Keyv 6 rejects", keyv6, true],
      [
        "Keyv 6 hides it from a caller that has a listener",
        (halo) => keyv6(halo).on("error", () => {}) as Keyv6,
        false,
      ],
    ])("reaches onError, and %s", async ([, keyvOf, rejects]) => {
      const onError = vi.fn();
      const halo = createTestHalo({ onError });
      halo.faults.unavailable();
      expect((await resultOf(invalidate(keyvOf(halo)))) instanceof Error).toBe(rejects);
      expect(onError.mock.calls).toEqual([[expect.any(HaloError)]]);
    });
  });

  test("with throwOnErrors, cache-manager rejects a del in an outage, and still answers a wrap", async () => {
    const halo = createTestHalo({ onError() {} });
    const cache = createCache({ stores: [keyv5(halo, true)] });
    halo.faults.unavailable();
    expect(await resultOf(cache.del("k"))).toBeInstanceOf(HaloUnavailableError);
    expect(await resultOf(cache.wrap("k", () => 7))).toBe(7);
  });

  test("Keyv 6 clears a namespace with strong reads, because a weaker one may miss a new key", async () => {
    const { halo, edge } = connect({ consistency: "eventual" });
    await timed(keyv6(halo).set("k", 1));
    edge.seen.length = 0;
    await timed(keyv6(halo).clear());
    const reads = edge.seen.filter(({ method }) => method !== "DELETE");
    expect(reads.map(({ headers }) => headers.get("Halo-Consistency"))).toEqual(["strong", "strong"]);
  });
});

describe("cachified", () => {
  const menu = (halo: Halo) => ({ cache: haloCache(halo), key: "menu", ttl: 60_000 });

  test("softPurge rejects if Halo does not confirm its write", async () => {
    const halo = createTestHalo({ onError() {} });
    await timed(cachified({ ...menu(halo), getFreshValue: () => "old" }));
    halo.faults.unavailable({ on: "write" });
    expect(await resultOf(softPurge(menu(halo)))).toBeInstanceOf(HaloError);
  });

  test("onError learns of a softPurge whose read has failed", async () => {
    const onError = vi.fn();
    const halo = createTestHalo({ onError });
    halo.faults.unavailable();
    await timed(softPurge(menu(halo)));
    expect(onError).toHaveBeenCalledOnce();
  });

  test("softPurge rejects after a failed read if its client throws", async () => {
    const halo = createTestHalo({ onUnavailable: "throw" });
    halo.faults.unavailable();
    expect(await resultOf(softPurge(menu(halo)))).toBeInstanceOf(HaloUnavailableError);
  });

  test.for([0, 60_000])("a call with the ttl %i answers in an outage", async (ttl) => {
    const halo = createTestHalo({ onError() {} });
    halo.faults.unavailable();
    expect(await resultOf(cachified({ ...menu(halo), ttl, swr: 60_000, getFreshValue: () => "new" }))).toBe("new");
  });
});
