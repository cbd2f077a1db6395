// What a caller of hono-rate-limiter sees: which requests share a count, and what the headers say.

import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { addressKey, Halo, type HaloRequest } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const YEAR_MS = 365 * 86_400_000;

/** Returns a function that sends a request with a caller's key. */
function limited(halo: Halo, options: object, prefix?: string) {
  const store = new HaloStore(halo, { prefix });
  const app = new Hono()
    .use(rateLimiter({ keyGenerator: (c) => c.req.header("key") ?? "", store, ...options }))
    .get("/", (c) => c.text("ok"));
  return async (key = "ada") => await app.request("/", { headers: { key } });
}

describe("limiters count separately", () => {
  test("with functions as limits, which need a prefix for that", async () => {
    const halo = createTestHalo();
    expect(() => limited(halo, { limit: () => 1 })).toThrow("needs its own prefix");
    await limited(halo, { limit: () => 1_000 }, "api")();
    expect((await limited(halo, { limit: () => 1 }, "login")()).status).toBe(200);
  });

  test("with different limits in a window that needs a counter", async () => {
    const halo = createTestHalo();
    await limited(halo, { limit: 1_000, windowMs: YEAR_MS })();
    expect((await limited(halo, { limit: 1, windowMs: YEAR_MS })()).status).toBe(200);
  });
});

test.each([
  ["2001:db8:0:7::1", "2001:0DB8:0000:0007:a:b:c:d", 429],
  ["2001:db8:0:7::1", "2001:db8:0:8::1", 200],
  ["192.0.2.7", "::ffff:192.0.2.7", 429],
  ["::ffff:192.0.2.7", "::ffff:192.0.2.8", 200],
  ["12::34", "12::35", 200],
])("after a request of %s, one of %s gets %i", async (first, second, status) => {
  const call = limited(createTestHalo(), { limit: 1 });
  await call(first);
  expect((await call(second)).status).toBe(status);
});

test.each([
  ["2001:DB8::1", "2001:db8:0:0::/64"],
  ["2001:db8::7:1:2:3:4", "2001:db8:0:7::/64"],
  ["[2001:db8:1:2::3]:443", "2001:db8:1:2::/64"],
  ["fe80::1%eth0", "fe80:0:0:0::/64"],
  ["::", "0:0:0:0::/64"],
  ["0:0:0:0:0:FFFF:c000:207", "192.0.2.7"],
  ["64:ff9b::192.0.2.7", "192.0.2.7"],
  ["192.0.2.7", "192.0.2.7"],
  ["1:2:3:4", "1:2:3:4"],
  [undefined, "unknown"],
])("the key of the address %s is %s", (address, key) => {
  expect(addressKey(address)).toBe(key);
});

describe.each([600_000, -600_000])("if Halo's clock is %i ms ahead", (aheadMs) => {
  test.each([
    ["a number", 1],
    ["a function", () => 1],
  ])("the headers of a limit that is %s still count from now", async (_, limit) => {
    const halo = createTestHalo();
    const realNow = Date.now;
    // The test Halo reads the same `Date`, so the application's differs only outside its requests.
    const clock = vi.spyOn(Date, "now").mockImplementation(() => realNow() - aheadMs);
    const request = async (sent: HaloRequest) => {
      clock.mockImplementation(realNow);
      return await halo.binding.request(sent).finally(() => clock.mockImplementation(() => realNow() - aheadMs));
    };
    try {
      const call = limited(new Halo({ binding: { request } }), { limit, windowMs: 60_000 }, "api");
      for (const name of ["RateLimit-Reset", "Retry-After", "Retry-After"])
        expect(Number((await call()).headers.get(name))).toSatisfy((seconds: number) => seconds > 30 && seconds <= 61);
    } finally {
      clock.mockRestore();
    }
  });
});

test.each([403, 429, 503, 507])(
  "a refund that gets status %i is reported, and the request succeeds",
  async (status) => {
    const [halo, onError] = [createTestHalo(), vi.fn()];
    let sent = 0;
    const request = async (one: HaloRequest) =>
      sent++ === 0 ? await halo.binding.request(one) : { status, headers: {}, body: null };
    const client = new Halo({ binding: { request }, onError, retry: { attemptsMax: 1 } });
    expect((await limited(client, { limit: 5, skipSuccessfulRequests: true })()).status).toBe(200);
    expect(onError).toHaveBeenCalledOnce();
  },
);

describe("if Halo has no space for another rate limit", () => {
  async function storeWithTwoHits() {
    const rateLimit = Halo.prototype.rateLimit;
    // Only a request that counts needs space.
    const full = vi.spyOn(Halo.prototype, "rateLimit").mockImplementation(async function (this: Halo, key, rule) {
      if (rule.cost === 1) throw Object.assign(new Error("full"), { status: 507 });
      return await rateLimit.call(this, key, rule);
    });
    onTestFinished(() => full.mockRestore());
    const store = new HaloStore(createTestHalo());
    store.init({ limit: 5, windowMs: 60_000 });
    for (let hit = 0; hit < 2; hit++) await store.increment("ada");
    return store;
  }

  test("a read finds the hits in the fallback counter", async () => {
    expect((await (await storeWithTwoHits()).get("ada"))?.totalHits).toBe(2);
  });

  test("a refund takes a hit off the fallback counter", async () => {
    const store = await storeWithTwoHits();
    await store.decrement("ada");
    expect((await store.increment("ada")).totalHits).toBe(2);
  });
});
