// During an outage, callers of one isolate share loads, while loads fail and Halo acknowledges changes in any order.

import fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { SharedLoad } from "../../../client/fills/shared-loads.ts";
import { type Halo, op, text } from "../../../client/index.ts";
import { HomeState } from "../../../client/requests/isolate-state.ts";
import type { Fetch } from "../../../client/wire/transport.ts";
import { LOADS_BYTES_MAX } from "../../../common/memory-limits.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { coverageBound, scaled } from "../../support/effort.ts";
import { later, pass, timed } from "../../support/fake-time.ts";
import { clientOf } from "./connect.ts";
import { TestEdge } from "./test-edge.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The first needs escaping in a path, and is a prefix of the second. */
const KEYS = ["a b", "a b/c"];

/** `isOfKey`: the change cannot affect another key. */
const CHANGES: readonly { readonly isOfKey: boolean; run(halo: Halo, key: string): Promise<unknown> }[] = [
  { isOfKey: true, run: (halo, key) => halo.set(key, "1", text) },
  { isOfKey: true, run: (halo, key) => halo.delete(key) },
  { isOfKey: true, run: (halo, key) => halo.increment(key) },
  { isOfKey: true, run: (halo, key) => halo.append(key, "1") },
  { isOfKey: false, run: (halo) => halo.purge({ tags: ["t"] }) },
  { isOfKey: false, run: (halo, key) => halo.batch([op.delete(key)]) },
  { isOfKey: false, run: (halo, key) => halo.transaction({ onSuccess: [op.delete(key)] }) },
];

const common = { key: fc.constantFrom(...KEYS), thenMs: fc.constantFrom(0, 0, 30) };
const calls = fc.record({ ...common, loadMs: fc.constantFrom(10, 100), fails: fc.constantFrom(false, false, true) });
const changes = fc.record({ ...common, change: fc.constantFrom(...CHANGES) });

interface Load {
  readonly key: string;
  /** The number of changes of its key, and of changes that may have affected it, when it began. */
  readonly version: number;
  readonly suspected: number;
  isRunning: boolean;
}

test("a caller gets a load of its key that overlaps its call and began after the last change, and loads only if none runs", async () => {
  let shared = 0;
  const steps = fc.array(fc.oneof({ arbitrary: calls, weight: 2 }, changes), { maxLength: 12, size: "max" });
  const property = fc.asyncProperty(steps, async (life) => {
    const edge = new TestEdge();
    // Only fill leases are refused, so changes are acknowledged during the outage.
    const fetch: Fetch = (url, init) =>
      init.method === "GET" ? Promise.reject(new TypeError()) : edge.fetch(url, init);
    const halo = clientOf(edge, { fetch, onError: () => undefined, retry: { attemptsMax: 1 } });
    await timed(halo.getOrSet("opens the circuit", () => 1));
    const counts = new Map(KEYS.map((key) => [key, { version: 0, suspected: 0 }]));
    const loads: Load[] = [];
    const problems: string[] = [];

    const call = async (key: string, loadMs: number, fails: boolean) => {
      const atStart = { version: 0, suspected: 0, ...counts.get(key) };
      const ended = loads.filter(({ isRunning }) => !isRunning);
      let own: Load | undefined;
      const found = await halo
        .getOrSet(key, async () => {
          own = { key, version: 0, suspected: 0, ...counts.get(key), isRunning: true };
          const isCurrent = (load: Load) => load.key === key && load.suspected === own?.suspected;
          // After two failed loads, the waiting callers load together.
          const awaited = loads.filter((load) => load.key === key && !load.isRunning && !ended.includes(load));
          if (own.suspected === 0 && awaited.length < 2 && loads.some((load) => load.isRunning && isCurrent(load)))
            problems.push("two loads run");
          const number = await later(loadMs, loads.push(own) - 1);
          own.isRunning = false;
          if (fails) throw new Error("the origin is down");
          return number;
        })
        .catch(() => undefined);
      const load = loads[found ?? -1];
      if (load === undefined) return void (own !== undefined && fails ? 0 : problems.push("it got another's error"));
      if (load !== own) shared++;
      if (load.key !== key) problems.push("it got the load of another key");
      if (load.version < atStart.version) problems.push("it got a load from before a change");
      if (ended.includes(load)) problems.push("it got a load that had ended");
    };

    const started: Promise<void>[] = [];
    for (const step of life) {
      if ("change" in step) {
        await step.change.run(halo, step.key);
        for (const [key, count] of counts) {
          if (key === step.key) count.version++;
          if (key === step.key || !step.change.isOfKey) count.suspected++;
        }
      } else started.push(call(step.key, step.loadMs, step.fails));
      await pass(step.thenMs);
    }
    await timed(Promise.all(started));
    expect(problems).toEqual([]);
  });
  await fc.assert(property, { numRuns: scaled(100, 15) });
  expect(shared).toBeGreaterThan(coverageBound(30));
});

test.each([
  [1, false],
  [LOADS_BYTES_MAX, true],
])(
  "a result of %i bytes counts towards the isolate's memory, so a late caller loads again: %s",
  async (size, loads) => {
    const state = new HomeState("");
    const home = { sharedState: async () => state };
    const [first, late] = [new SharedLoad(home, "k"), new SharedLoad(home, "k")];
    const load = vi.fn(async () => new Uint8Array(size));
    for (const caller of [first, late])
      await caller.run(undefined, undefined, load, (bytes) => ({ bytes, contentType: "" }));
    expect(load).toHaveBeenCalledTimes(loads ? 2 : 1);
  },
);

test("each caller gets its own result if the loader keeps it out of the cache", async () => {
  const halo = createTestHalo({ onError() {} });
  halo.faults.unavailable();
  const call = (value: string) =>
    halo.getOrSet("k", ({ skip }) => {
      skip();
      return later(100, value);
    });
  expect((await timed(Promise.all([call("a"), call("b")]))).result).toEqual(["a", "b"]);
});
