// Tests the simulation's own rules on prepared situations, because a seed's situation changes with every new draw.

import { expect, test, vi } from "vitest";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { VirtualTime } from "../../support/platform/virtual-time.ts";
import { SeededRandom } from "../../support/random.ts";
import type { Call } from "./call.ts";
import { Crowd } from "./calm/crowd.ts";
import { LoadRules } from "./calm/load-rules.ts";
import { type Fill, fill } from "./calm/loads.ts";
import { showRates } from "./calm/rates.ts";
import { read } from "./calm/reads.ts";
import { type Key, Site } from "./calm/site.ts";
import { VariedPage } from "./calm/variants.ts";
import { set } from "./calm/writes.ts";
import { HOUR_MS } from "./checkers/convergence.ts";
import { Storm } from "./faults/storm.ts";
import { INTERLUDES } from "./interludes.ts";
import { orderProblem, type Write } from "./workloads/batches.ts";
import { mayApply } from "./workloads/caches.ts";
import { hasLateLoad } from "./workloads/response-rules.ts";
import { World } from "./world.ts";

async function withWorld(run: (world: World) => Promise<void>): Promise<void> {
  const time = new VirtualTime();
  const uninstall = time.install(1);
  const world = new World(1, time);
  try {
    await time.until(run(world));
  } finally {
    world.deployment.close();
    uninstall();
  }
}

/** Records a strong call that has waited for Halo, and has then returned the value of its own loader. */
function fallback({ world, space }: Site, isolate: object, startMs: number, waitMs: number): Fill {
  const endMs = startMs + waitMs;
  const call: Call<{ text: string }> = {
    ...{ label: "fill", space, needs: "home", kind: "write", edge: "edge", isolate, startMs, endMs },
    ...{ callsAtStart: 0, callsAtEnd: 0, outcome: "ok", value: { text: "own" }, error: undefined },
    ...{ hidden: [], exhausted: undefined },
  };
  world.calls.push(call);
  const loads = [{ text: "own", startMs: endMs, endMs, isLate: false }];
  const settled = { call, startMs, endMs, settledMs: endMs, isolate };
  return { ...settled, consistency: "strong", options: { tags: [] }, hasWaitUntil: false, loads };
}

test.each([
  { when: "after 1.5 s of a slow start", waitMs: 1_500, isRight: true },
  { when: "earlier in a slow start", waitMs: 1_499, isRight: false },
  { when: "without a slow start", waitMs: 1_750, isQuick: true, isRight: false },
  { when: "once its isolate has waited 1.5 s", waitMs: 500, earlier: "own", isRight: true },
  { when: "once another isolate has waited 1.5 s", waitMs: 500, earlier: "other", isRight: false },
])("a calm seed lets a call load a fresh value $when: $isRight", ({ waitMs, isQuick, earlier, isRight }) =>
  withWorld(async (world) => {
    const [site, isolate, { nowMs }] = [new Site(world, world.random), {}, world];
    const key = { ...site.page, name: "value" };
    const written = { startMs: nowMs - 1_000, endMs: nowMs - 1_000 };
    key.model.write(written, [site.written("stored", { ttlMs: HOUR_MS, tags: [] }, written)]);
    if (!isQuick) world.disturb({ kind: "slow_start", machines: [], effect: "delay" }, 5_000);
    if (earlier !== undefined) fallback(site, earlier === "own" ? isolate : {}, nowMs, 1_500);
    new LoadRules(site, key).judge([fallback(site, isolate, nowMs + 1_000, waitMs)], false);
    expect(world.violations[0]?.kind).toBe(isRight ? undefined : "calm: a fresh value runs no loader");
  }),
);

test.each([
  { hits: 7, gapMs: 100, ttlMs: 7_000, isRight: true },
  { hits: 6, gapMs: 100, ttlMs: 7_000, isRight: false },
  { hits: 7, gapMs: 50, ttlMs: 7_000, isRight: false },
  { hits: 7, gapMs: 100, ttlMs: 10_000, isRight: false },
])("a calm seed lets the last of $hits calls, $gapMs ms apart, refresh a value of $ttlMs ms: $isRight", (one) =>
  withWorld(async (world) => {
    const [site, isolate, { nowMs }] = [new Site(world, world.random), {}, world];
    const key = { ...site.page, name: "value" };
    const written = { startMs: nowMs - 5_000, endMs: nowMs - 5_000 };
    key.model.write(written, [site.written("own", { ttlMs: one.ttlMs, tags: [] }, written)]);
    const rules = new LoadRules(site, key);
    for (let hit = 1; hit <= one.hits; hit++) {
      const fill = fallback(site, isolate, nowMs + hit * one.gapMs, 0);
      rules.judge([{ ...fill, consistency: "eventual", loads: hit === one.hits ? fill.loads : [] }], false);
    }
    expect(world.violations[0]?.kind).toBe(one.isRight ? undefined : "calm: a fresh value runs no loader");
  }),
);

test.each([
  { of: "a page that is not stored", failures: 1, isRight: true },
  { of: "a page that is not stored", failures: 0, isRight: false },
  { of: "a page without a stale window", staleIfErrorMs: 0, failures: 1, isRight: true },
  { of: "a page within its stale window", staleIfErrorMs: HOUR_MS, failures: 1, isRight: false },
  { of: "a value", failures: 1, isRight: false },
  { of: "a value", failures: 2, isRight: true },
])("a calm seed lets loads of $of overlap after $failures failures with uncertain leases: $isRight", (one) =>
  withWorld(async (world) => {
    const [site, { nowMs }, { staleIfErrorMs }] = [new Site(world, world.random), world, one];
    const key = one.of === "a value" ? { ...site.page, name: "value" } : site.page;
    const written = { startMs: nowMs - 60_000, endMs: nowMs - 60_000 };
    if (staleIfErrorMs !== undefined)
      key.model.write(written, [site.written("stored", { ttlMs: 1_000, staleIfErrorMs, tags: [] }, written)]);
    world.disturb({ kind: "slow_start", machines: [], effect: "delay" }, 5_000);
    const failing = (startMs: number, waitMs: number): Fill => {
      const fill = fallback(site, {}, startMs, waitMs);
      return { ...fill, loads: fill.loads.map((load) => ({ ...load, endMs: load.endMs + 200 })) };
    };
    const uncertain = Array.from({ length: one.failures }, () => failing(nowMs, 1_500));
    new LoadRules(site, key).judge([...uncertain, failing(nowMs + 2_000, 0), failing(nowMs + 2_000, 0)], true);
    expect(world.violations.some(({ kind }) => kind === "calm: one loader runs")).toBe(!one.isRight);
  }),
);

test.each(["fill", "read"])("a calm seed knows that a %s has extended a lifetime before its scene is judged", (first) =>
  withWorld(async (world) => {
    const random = new SeededRandom(1);
    // Each call is a strong `get` or `getOrSet`, and has no further option.
    vi.spyOn(random, "next").mockReturnValue(0);
    vi.spyOn(random, "chance").mockReturnValue(false);
    const site = new Site(world, random);
    const key = site.keys[0] as Key;
    await world.deployment.client().at(site.space.home).count();
    vi.spyOn(site, "drawLifetime").mockReturnValue({ slidingMs: 20_000 });
    await set(site, key);
    await world.sleep(12_000);
    const judgeRead = first === "read" ? await read(site, key) : undefined;
    const fills = first === "fill" ? [await fill(site, key, false)] : [];
    await world.sleep(12_000);
    fills.push(await fill(site, key, false));
    new LoadRules(site, key).judge(fills, false);
    judgeRead?.();
    expect(fills.at(-1)?.loads).toEqual([]);
    expect(world.violations.map(({ kind }) => kind)).toEqual([]);
  }),
);

test("a calm seed lets a page of stale rates wait for Halo almost until it would fall back, and then for a loader", () =>
  withWorld(async (world) => {
    const random = new SeededRandom(1);
    // The page has one weaker rate with `staleIfErrorMs` and `waitUntil`, whose source hangs.
    vi.spyOn(random, "next").mockReturnValue(0.99);
    vi.spyOn(random, "chance").mockImplementation((probability) => probability === 0.7);
    const site = new Site(world, random);
    await world.deployment.client().at(site.space.home).count();
    await world.sleep(60_000);
    const staleMs = world.nowMs + 60_000;
    let readMs: number | undefined;
    // The read and the request for the lease take 1.6 s together, but the shard is never silent for 1.5 s.
    world.onCall.add(({ from, args }) => {
      if (from !== "edge" || world.nowMs < staleMs || !JSON.stringify(args).includes("rate-")) return undefined;
      readMs ??= world.nowMs;
      const isFill = JSON.stringify(args).includes("holder");
      return isFill ? world.sleep(Math.max(0, readMs + 1_450 - world.nowMs)) : undefined;
    });
    await showRates(site);
    expect(world.violations.map(({ kind }) => kind)).toEqual([]);
    expect(world.counts["judged calm: without a purge, a page waits only as it would uncached"]).toBe(1);
    expect((world.calls.at(-1)?.endMs ?? 0) - (readMs ?? 0)).toBeGreaterThan(2_500);
  }));

test("a calm seed does not expect a bypassed response to keep the index of its URL", () =>
  withWorld(async (world) => {
    const random = new SeededRandom(1);
    // The origin works, and there are no purges and no stale windows. Each language has one visitor.
    vi.spyOn(random, "next").mockReturnValue(0);
    vi.spyOn(random, "chance").mockReturnValue(false);
    const site = new Site(world, random);
    const page = new VariedPage(site, "variants");
    const view = async (visitor: number, ttlMs: number) => {
      vi.spyOn(random, "shuffled").mockImplementation((visitors) => visitors.slice(visitor, visitor + 1));
      vi.spyOn(site, "drawDurationMs").mockReturnValue(ttlMs);
      await page.scene();
      return Object(world.calls.at(-1)?.value).note;
    };
    await world.deployment.client().at(site.space.home).count();
    expect(await view(0, 10_000)).toContain("fwd=uri-miss");
    expect(await view(1, 24 * HOUR_MS)).toContain("fwd=vary-miss");
    await world.sleep(60_000);
    const delay = () => world.sleep(5_000);
    world.onCall.add(delay);
    world.disturb({ kind: "slow_start", machines: [], effect: "delay" }, 5_000);
    expect(await view(0, 24 * HOUR_MS)).toContain("fwd=bypass");
    world.onCall.delete(delay);
    await world.sleep(3 * HOUR_MS);
    expect(await view(1, 24 * HOUR_MS)).toContain("fwd=uri-miss");
    expect(world.violations).toEqual([]);
  }));

// These disturbances find their calls by the contents, so a change of the protocol could make them miss silently.
test.each(["lost_release", "held_fill"] as const)("a calm seed's crowd meets a %s, and is judged", async (kind) => {
  let isMet = false;
  // A crowd does not count if a cold start has made one of its callers fall back.
  for (let seed = 1; seed <= 8 && !isMet; seed++)
    await withWorld(async (world) => {
      await new Crowd(new Site(world, new SeededRandom(seed)), kind).run();
      expect(world.violations).toEqual([]);
      isMet = `crowd with ${kind}` in world.counts;
    });
  expect(isMet).toBe(true);
});

test.each([
  { front: "proxy", sent: ["broken", "late"], isLate: false },
  { front: "proxy", sent: ["answered", "late"], isLate: true },
  { front: "proxy", sent: ["broken", "late broken", "late"], isLate: true },
  { front: "proxy", sent: ["late broken", "late"], isLate: true },
  { front: "fetch", sent: ["broken", "late"], isLate: true },
] as const)("the requests $sent of $front count as a late load: $isLate", ({ front, sent, isLate }) => {
  const requests = sent.map((one) => ({
    isLate: /late/.test(one),
    isBroken: /broken/.test(one),
    isConditional: false,
  }));
  expect(hasLateLoad(front, requests)).toBe(isLate);
});

test.each([
  { of: "purge", slug: "plan-quota-exceeded", fromMs: 0, isPossible: true },
  { of: "purge", slug: "plan-quota-exceeded", fromMs: 21, isPossible: false },
  { of: "purge", slug: "unavailable", fromMs: 0, isPossible: false },
  { of: "write", slug: "plan-quota-exceeded", fromMs: 0, isPossible: false },
])("a $of that gets $slug at 20 ms may take effect from $fromMs ms on: $isPossible", (one) => {
  const call = { isPurge: one.of === "purge", outcome: "refused", error: { slug: one.slug }, startMs: 10, endMs: 20 };
  expect(mayApply(call as Call, one.fromMs, 30)).toBe(one.isPossible);
});

test.runIf(IS_FULL_EFFORT)("idle days are cut short only while a voter repeats a failed sync", () =>
  withWorld(async (world) => {
    const { deployment } = world;
    const standby = { HALO_HOME: "weur", HALO_STANDBY: "eeur", HALO_STANDBY_SECONDS: "60" };
    deployment.setVariables({ ...standby, HALO_SHARDS: "1", HALO_REPLICAS: "1" });
    const hoursAfterWrite = async () => {
      await deployment.client().increment("n");
      const startMs = world.nowMs;
      await INTERLUDES.days(world, new Storm(world, []));
      return (world.nowMs - startMs) / HOUR_MS;
    };
    expect(await hoursAfterWrite()).toBeGreaterThanOrEqual(88);
    for (const object of world.objects.filter(({ region }) => region === "eeur")) {
      object.stop();
      world.disturb({ kind: "crash", machines: [object.name], effect: "outage" });
    }
    expect(await hoursAfterWrite()).toBeLessThan(24);
    expect(world.violations).toEqual([]);
  }),
);

test.each([
  { batch: "append ok, set ok, append ok", marks: [1, 2], problem: undefined },
  { batch: "append ok, delete unknown, append ok", marks: [0, 2], problem: undefined },
  { batch: "append ok, delete unknown, append ok", marks: [2], problem: undefined },
  { batch: "append ok, append ok", marks: [1, 0], problem: "writes took effect out of order" },
  { batch: "append refused, append ok", marks: [0, 1], problem: "a refused write took effect" },
  { batch: "set ok, delete ok", marks: [0], problem: "a write outlasts a later set or delete" },
  { batch: "increment ok, increment ok", marks: [0, 1], problem: undefined },
  { batch: "increment ok, delete ok", marks: [0], problem: "a write outlasts a later set or delete" },
  { batch: "delete ok, set ok", marks: [], problem: "a write is missing" },
])("the batch $batch leaves the writes $marks: $problem", ({ batch, marks, problem }) => {
  const writes = batch.split(", ").map((write) => write.split(" "));
  expect(
    orderProblem(
      writes.map(([op, outcome]) => ({ op, outcome }) as Write),
      marks,
    ),
  ).toBe(problem);
});
