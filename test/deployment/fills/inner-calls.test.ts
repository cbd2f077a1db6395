// An inner call pays only for purges (docs/reference/get-or-set.md, "Nested loads"). nested-loads.test.ts has the waits after a purge.

import { describe, expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { OwnClient } from "../../../client/adapters/own-client.ts";
import { bytes, Halo, type HaloBinding } from "../../../client/index.ts";
import { LOCAL_HITS } from "../../../client/wire/transport.ts";
import { ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { BOUNDED, Shop, WINDOWS } from "./nested-shop.ts";
import { INNER_CASES, LEASE_MS } from "./nested-site.ts";

const SETTINGS = { HALO_SHARDS: "1", HALO_STANDBY: "off" };
/** The time of two dozen calls at home, or of four from Sydney. */
const CALLS_MS = 1_000;
const hang = () => new Promise<never>(() => {});

describe.each(INNER_CASES)("%s inside a %s", (through, phase) => {
  const withShop = <T>(work: (shop: Shop) => Promise<T>, settings: Variables = {}) =>
    withCluster({ ...SETTINGS, ...settings }, (cluster) => work(new Shop(cluster, through, phase)));

  describe("with a value that is stale only by age", () => {
    const withAged = <T>(window: keyof typeof WINDOWS, count: number, work: (shop: Shop) => Promise<T>) =>
      withShop(async (shop) => {
        shop.windows = WINDOWS[window];
        await shop.store(count);
        await shop.cluster.time.pass(70_000);
        shop.rate = "new";
        await shop.halo.set("wakes the shard", 1);
        return await work(shop);
      });

    test.for([
      ["revalidate", "its own", "hangs"],
      ["revalidate", "another's", "hangs"],
      ["if-error", "its own", "hangs"],
      ["if-error", "another's", "hangs"],
      ["if-error", "its own", "is quick"],
      ["if-error", "another's", "is quick"],
    ] as const)("does what it does outside, within stale-%s, if %s refresh %s", async ([window, whose, speed]) => {
      const run = (where: "page" | "measure") =>
        withAged(window, 1, async (shop) => {
          shop.source = speed === "hangs" ? hang : () => shop.cluster.time.pass(600);
          if (whose === "another's") void shop.read(0, shop.client("strong", undefined, 1));
          await shop.cluster.time.pass(100);
          return { ...(await shop[where](() => shop.read())), loads: shop.loads };
        });
      const [outside, inside] = [await run("measure"), await run("page")];
      expect([inside.value, inside.loads]).toEqual([speed === "hangs" ? "old" : "new", 1]);
      expect(outside.value).toBe(inside.value);
      expect(inside.ms).toBeLessThan(outside.ms + 100);
      expect(inside.calls).toBeLessThanOrEqual(outside.calls + 1);
    });

    test.for([
      ["revalidate", "its own", false],
      ["if-error", "its own", false],
      ["if-error", "its own", true],
      ["if-error", "another's", true],
    ] as const)(
      "waits for at most half of the load's time in all, within stale-%s, for %s refresh (waitUntil: %s)",
      ([window, whose, hasWaitUntil]) =>
        withAged(window, 12, async (shop) => {
          shop.source = hang;
          const other = shop.client("strong", undefined, 1);
          if (whose === "another's") await Promise.all(Array.from({ length: 12 }, (_, at) => shop.read(at, other)));
          shop.hasWaitUntil = hasWaitUntil;
          const { value, ms } = await shop.page(() => shop.readInTurn(12));
          expect(value).toEqual(["old"]);
          expect(ms).toBeGreaterThan(LEASE_MS / 2 - 100);
          expect(ms).toBeLessThan(LEASE_MS / 2 + CALLS_MS);
        }),
    );

    test.for(["revalidate", "if-error"] as const)(
      "waits once a soft purge has concerned it, within stale-%s",
      (window) =>
        withAged(window, 1, async (shop) => {
          shop.source = () => shop.cluster.time.pass(2_000);
          await shop.purge();
          expect((await shop.page(() => shop.read())).value).toBe("new");
        }),
    );

    test.for([false, true])("still knows after a failed refresh whether there was a purge (%s)", (isPurged) =>
      withAged("revalidate", 1, async (shop) => {
        if (isPurged) await shop.purge();
        shop.source = () => Promise.reject(new Error("the source is down"));
        await shop.read();
        await shop.cluster.time.pass(6_000);
        shop.source = () => shop.cluster.time.pass(2_000);
        expect([(await shop.page(() => shop.read())).value, shop.loads]).toEqual([isPurged ? "new" : "old", 2]);
      }),
    );

    test("assumes a purge after a restore, because an export does not say why a value is stale", () =>
      withAged("revalidate", 1, async (shop) => {
        await shop.purge();
        const file = await shop.cluster.operator.export();
        await shop.halo.purge({ all: true });
        await shop.cluster.operator.import(file, { includesEvictable: true });
        shop.source = () => shop.cluster.time.pass(2_000);
        expect(await shop.halo.count()).toBe(phase === "refresh" ? 3 : 2);
        expect((await shop.page(() => shop.read())).value).toBe("new");
      }));

    test("assumes a purge if the edge gives no reason", () =>
      withAged("revalidate", 1, async (shop) => {
        const fetch = async (url: string, init: RequestInit) => {
          const response = await shop.cluster.deployment.fetch(url, init);
          const copy = new Response(response.body, response);
          copy.headers.delete("Halo-Stale-Reason");
          return copy;
        };
        const halo = new Halo({ url: ORIGIN, token: TOKEN, fetch });
        expect((await shop.page(() => shop.read(0, halo))).value).toBe("new");
      }));

    test("gives the waits of its refresh in the background none of the page's time", () =>
      withAged("revalidate", 1, async (shop) => {
        const options = { ttlMs: 60_000, ...WINDOWS.revalidate, waitUntil() {}, onRefreshError() {} };
        for (const key of ["hangs", "slow"]) await shop.halo.getOrSet(key, () => "old", options);
        await shop.cluster.time.pass(100);
        await shop.halo.purge({ keys: ["hangs", "slow"], soft: true });
        shop.source = () => shop.halo.getOrSet("hangs", hang, options);
        const { value } = await shop.page(async () => {
          await shop.read();
          await shop.cluster.time.pass(5_500);
          return await shop.halo.getOrSet("slow", () => shop.cluster.time.pass(1_000).then(() => "new"), options);
        });
        expect(value).toBe("new");
      }));

    test("never gets the stale value of the key that its own load refreshes", () =>
      withAged("revalidate", 1, async (shop) => {
        let inner: Promise<string> | undefined;
        shop.source = () => {
          shop.source = () => shop.cluster.time.pass(2_000);
          inner = shop.read();
          return inner;
        };
        expect([await shop.read(), await shop.cluster.time.pass(3_000).then(() => inner)]).toEqual(["old", "new"]);
      }));
  });

  describe("after a soft purge", () => {
    const withPurged = (count: number, work: (shop: Shop) => Promise<void>) =>
      withShop(async (shop) => {
        await shop.store(count);
        await shop.purge();
        shop.source = hang;
        await work(shop);
      });

    test.for(["its own", "another's"])("waits for half of the load's time in all, for %s refreshes", (whose) =>
      withPurged(4, async (shop) => {
        const other = shop.client("strong", undefined, 1);
        if (whose === "another's") await Promise.all([0, 1, 2, 3].map((at) => shop.read(at, other)));
        const { value, ms } = await shop.page(() => shop.readInTurn(4));
        expect([value, shop.loads]).toEqual([["old"], 4]);
        expect(ms).toBeGreaterThan(LEASE_MS / 2 - 100);
        expect(ms).toBeLessThan(LEASE_MS / 2 + CALLS_MS);
      }),
    );

    test("counts parallel waits once", () =>
      withPurged(5, async (shop) => {
        shop.source = () => shop.cluster.time.pass(2_000);
        const parallel = () => Promise.all([0, 1, 2, 3].map((at) => shop.read(at)));
        const { value } = await shop.page(async () => [...(await parallel()), await shop.read(4)]);
        expect(new Set(value)).toEqual(new Set(["new"]));
      }));

    test("counts overlapping waits from the start of the first", () =>
      withPurged(2, async (shop) => {
        const later = () => shop.cluster.time.pass(3_000).then(() => shop.read(1));
        const { ms } = await shop.page(() => Promise.all([shop.read(0), later()]));
        expect(ms).toBeLessThan(LEASE_MS / 2 + CALLS_MS);
      }));

    test("gives a slow page half of the time that it has left", () =>
      withPurged(2, async (shop) => {
        const { time } = shop.cluster;
        const { value, ms } = await shop.page(async () => {
          await time.pass(6_000);
          shop.source = () => time.pass(1_000);
          const first = await shop.read(0);
          shop.source = hang;
          return [first, await shop.read(1)];
        });
        expect(value).toEqual(["new", "old"]);
        expect(Math.abs(ms - (7_000 + LEASE_MS) / 2)).toBeLessThan(200);
      }));

    test("does not count the wait for a miss, nor limit it", () =>
      withPurged(1, async (shop) => {
        const { time } = shop.cluster;
        shop.source = () => time.pass(6_000);
        void shop.read("missing", shop.client("strong", undefined, 1));
        await time.pass(100);
        shop.source = () => time.pass(1_000);
        const { value } = await shop.page(async () => [await shop.read("missing"), await shop.read(0)]);
        expect([value, shop.loads]).toEqual([["new", "new"], 2]);
      }));

    test("asks the leader although the isolate has just done so", () =>
      withShop(async (shop) => {
        await shop.store();
        await shop.purge();
        await shop.cluster.time.pass(5_500);
        shop.source = () => shop.cluster.time.pass(500);
        expect([await shop.read(), (await shop.page(() => shop.read())).value, shop.loads]).toEqual(["old", "new", 1]);
      }));

    test("makes no further round trips from Sydney once the load's time for waits is used up", () =>
      withShop(async (shop) => {
        shop.halo = shop.client(BOUNDED, "oc");
        await shop.store();
        await shop.purge();
        shop.source = hang;
        const { value, ms } = await shop.page(() => shop.readInTurn(50, 1));
        expect(value).toEqual(["old"]);
        expect(ms).toBeLessThan(LEASE_MS / 2 + 2 * CALLS_MS);
      }));
  });

  describe.each([BOUNDED, "eventual"] as const)("at %j", (level) => {
    test("makes one call to each shard, however many values it reads", () =>
      withShop(
        async (shop) => {
          shop.halo = shop.client(level);
          await shop.store(8);
          const { value, calls } = await shop.page(async () => {
            for (let round = 0; round < 3; round++) await shop.readInTurn(8).then(() => shop.cluster.time.pass(10));
            return await shop.readInTurn(8);
          });
          expect([value, calls]).toEqual([["old"], 2]);
        },
        { HALO_SHARDS: "2" },
      ));

    test.for<{ soft: boolean; HALO_READ_REPLICAS?: string }>([
      { soft: true },
      { soft: false },
      { soft: false, HALO_READ_REPLICAS: "oc" },
    ])("sees a purge from just before its load: %j", ({ soft, ...settings }) =>
      withShop(async (shop) => {
        shop.halo = shop.client(level, "oc");
        await shop.store(2);
        await shop.readInTurn(2);
        await shop.purge(soft);
        const render = () => shop.cluster.time.pass(120).then(() => shop.readInTurn(2));
        expect(await shop.cluster.halo.getOrSet("page:0", render)).toEqual(["new"]);
      }, settings),
    );

    test.for(["a client", "an adapter"])("sees the load's own purge by %s, which another isolate has served", (by) =>
      withShop(async (shop) => {
        shop.halo = shop.client(level);
        await shop.store();
        const other = shop.client(undefined, undefined, 1);
        const { value } = await shop.page(async () => {
          const before = await shop.read();
          shop.rate = "new";
          await (by === "a client" ? other : new OwnClient(other)).purge({ tags: ["rates"] });
          return [before, await shop.read()];
        });
        expect(value).toEqual(["old", "new"]);
      }),
    );

    /** Returns how many reads and requests for a lease the edge sends for a page of eight values. */
    const lookupsOf = async (shop: Shop) => {
      const lookups = { read: 0, fill: 0 };
      await shop.page(() => {
        shop.cluster.deployment.onCall = ({ from, args: [method] }) => {
          if (from.startsWith("edge") && (method === "read" || method === "fill")) lookups[method]++;
        };
        return shop.readInTurn(8);
      });
      return lookups;
    };

    test("takes one round trip for each value that the isolate has never seen", () =>
      withShop(async (shop) => {
        shop.halo = shop.client(level);
        await shop.store(0);
        expect(await lookupsOf(shop)).toEqual({ read: 0, fill: 8 });
      }));

    test.for([true, false])(
      "takes one round trip for each purged value, once a reply has listed the purge (soft: %s)",
      (soft) =>
        withShop(async (shop) => {
          shop.halo = shop.client(level);
          await shop.store(8);
          await shop.purge(soft);
          expect([await lookupsOf(shop), shop.loads]).toEqual([{ read: 0, fill: 8 }, 8]);
        }),
    );

    test("keeps its local hits after a purge of other values", () =>
      withShop(async (shop) => {
        shop.halo = shop.client(level);
        await shop.store(8);
        await shop.client(undefined, undefined, 9).purge({ tags: ["other"] });
        expect(await lookupsOf(shop)).toEqual({ read: 1, fill: 0 });
      }));

    test("needs no further call after a miss of its own", () =>
      withShop(async (shop) => {
        shop.halo = shop.client(level);
        shop.hasWaitUntil = false;
        await shop.store(2);
        const { value } = await shop.page(async () => {
          for (const name of [0, "missing"]) await shop.read(name);
          return (await shop.measure(() => shop.read(1))).calls;
        });
        expect(value).toBe(0);
      }));

    test.for([/:r/, /:r[01]:/])(
      "uses no older local copy while %s is down, and waits for the shard only once",
      (down) =>
        withShop(async (shop) => {
          shop.halo = shop.client(level);
          await shop.store(8);
          const { value, ms } = await shop.page(async () => {
            for (const [name, object] of shop.cluster.deployment.objects) if (down.test(name)) object.stop();
            shop.rate = "new";
            return await shop.readInTurn(8);
          });
          expect(value).toEqual(["new"]);
          expect(ms).toBeLessThan(4_000);
        }),
    );
  });

  test("race: keeps no other read waiting for the leader that it needs itself", () =>
    withShop(async (shop) => {
      const { deployment, time } = shop.cluster;
      shop.halo = shop.client("eventual");
      await shop.store();
      await shop.read("unread", shop.client("strong", undefined, 1));
      const { value } = await shop.page(async () => {
        await time.pass(300);
        for (const [name, object] of deployment.objects) if (/:r[01]:/.test(name)) object.stop();
        await time.pass(1_500);
        const inner = shop.read("unread");
        await time.pass(5);
        const key = through === "getOrSet" ? "rate:unread" : "halo:response:https://rates.test/unread";
        return (await Promise.all([shop.measure(() => shop.halo.get(key, bytes)), inner]))[0].ms;
      });
      expect(value).toBeLessThan(CALLS_MS);
    }));

  test("counts from the start of the innermost load", () =>
    withShop(async (shop) => {
      await shop.store();
      const other = shop.client(undefined, undefined, 1);
      const purged = shop.cluster.time.pass(500).then(() => other.purge({ tags: ["rates"] }));
      const { value } = await shop.page(async () => {
        await shop.read();
        shop.rate = "new";
        await purged;
        return [await shop.read(), await shop.halo.getOrSet("header", () => shop.read())];
      });
      expect(value).toEqual(["old", "new"]);
    }));

  test.for([
    ["keeps a bound that is smaller than the load's age", { boundedMs: 200 }],
    ["stays strong if the client is", "strong"],
    ["is strong if only the edge knows the level", undefined],
  ] as const)("%s", ([, level]) =>
    withShop(
      async (shop) => {
        shop.halo = shop.client(level);
        await shop.store();
        const purged = shop.cluster.time.pass(500).then(() => shop.purge(false));
        const { value } = await shop.page(async () => [await shop.read(), await purged.then(() => shop.read())]);
        expect(value).toEqual(["old", "new"]);
      },
      { HALO_DEFAULT_CONSISTENCY: "bounded=60000" },
    ),
  );

  test("shares its calls with the loads of other pages, whatever their ages", () =>
    withShop(async (shop) => {
      const { time } = shop.cluster;
      shop.halo = shop.client(BOUNDED, "oc");
      await shop.store();
      const gate = time.pass(2_000);
      const pages = Array.from({ length: 20 }, (_, at) =>
        time.pass(at * 10).then(() => shop.halo.getOrSet(`page:${at}`, () => gate.then(() => shop.read()))),
      );
      await time.pass(1_900);
      const { calls } = await shop.measure(() => time.pass(300));
      expect([new Set(await Promise.all(pages)), calls]).toEqual([new Set(["old"]), 1]);
    }));
});

test("an embedded client builds one request for a page's values, and sees a purge from before the load", () =>
  withCluster(SETTINGS, async ({ deployment, halo: other, time }) => {
    const edge = deployment.edge("weur");
    const { application, embedded } = edge.worker;
    let [rate, requests] = ["old", 0];
    const request: HaloBinding["request"] = (sent) => {
      requests++;
      return embedded.request(sent);
    };
    const binding = { ...embedded, request, [LOCAL_HITS]: Reflect.get(embedded, LOCAL_HITS) };
    const halo = new application.Halo({ binding, consistency: BOUNDED });
    const read = () => halo.getOrSet("rate", () => rate, { tags: ["rates"] });
    const render = async () => {
      requests = 0;
      for (let at = 0; at < 9; at++) await read();
      return [await read(), requests];
    };
    await other.count();
    for (let round = 0; round < 2; round++) await time.until(edge.invoke(read));
    expect(await time.until(edge.invoke(() => halo.getOrSet("first", render)))).toEqual(["old", 1]);
    rate = "new";
    await deployment.client({}, undefined, 1).purge({ tags: ["rates"] });
    expect(await time.until(edge.invoke(() => halo.getOrSet("second", render)))).toEqual(["new", expect.any(Number)]);
  }));

test("an embedded client's inner cache.fetch takes no local hit from before the load, and so sees a purge", () =>
  withCluster(SETTINGS, async ({ deployment, halo: other, time }) => {
    const edge = deployment.edge("weur");
    const { application, embedded } = edge.worker;
    const halo = new application.Halo({ binding: embedded, consistency: BOUNDED });
    let rate = "old";
    const read = async () => {
      const options = { ttlMs: 3_600_000, tags: ["rates"], fetch: async () => new Response(rate) };
      return await (await application.httpCache(halo).fetch("https://rates.test/", options)).text();
    };
    await other.count();
    for (let round = 0; round < 3; round++) await time.until(edge.invoke(read)).then(() => time.pass(200));
    rate = "new";
    await deployment.client({}, undefined, 1).purge({ tags: ["rates"] });
    await time.pass(100);
    expect(await time.until(edge.invoke(read))).toBe("old");
    expect(await time.until(edge.invoke(() => halo.getOrSet("page", read)))).toBe("new");
  }));

test("an inner cache.fetch assumes a purge for a variant that was moved while it was stale", () =>
  withCluster(SETTINGS, async ({ halo, time }) => {
    let rate = "old";
    const read = async (language: string) => {
      const fetch = async () => new Response(rate, { headers: { Vary: "Accept-Language" } });
      const options = { ttlMs: 60_000, ...WINDOWS.revalidate, tags: ["rates"], waitUntil() {}, fetch };
      const init = { ...options, headers: { "Accept-Language": language } };
      return await (await httpCache(halo).fetch("https://rates.test/", init)).text();
    };
    await halo.count();
    await read("en").then(() => time.pass(1_000));
    rate = "new";
    await halo.purge({ tags: ["rates"], soft: true });
    await read("de").then(() => time.pass(1_000));
    expect(await halo.getOrSet("page", () => read("en"))).toBe("new");
  }));

test("an inner request with only-if-cached sees a purge from just before its load", () =>
  withCluster(SETTINGS, async (cluster) => {
    const shop = new Shop(cluster, "cache.fetch", "first load");
    await shop.store();
    await shop.purge(false);
    const init = { headers: { "Cache-Control": "only-if-cached" } };
    const status = async () => (await httpCache(shop.halo).fetch("https://rates.test/0", init)).status;
    expect([await status(), (await shop.page(status)).value]).toEqual([200, 504]);
  }));

test("an inner loader that skips gives its caller nothing, as it does outside, if the value is stale only by age", () =>
  withCluster(SETTINGS, async (cluster) => {
    const shop = new Shop(cluster, "getOrSet", "first load");
    await shop.store();
    await cluster.time.pass(70_000);
    const skipped = async () => `${await shop.halo.getOrSet("rate:0", ({ skip }) => skip())}`;
    expect((await shop.page(skipped)).value).toBe("undefined");
  }));
