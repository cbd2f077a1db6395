// The figures that `npm start` shows after a failover. They must be able to report a loss, a pause and a failure.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { pause } from "../../../tools/local/until.ts";
import { CHECK_WINDOW_MS, type SampleClient, SampleTraffic } from "../../../tools/start/sample-traffic.ts";

const { signal } = new AbortController();

function createStore() {
  const values = new Map<string, unknown>();
  const store = { values, beforeWrite: async (): Promise<void> => undefined };
  const client = {
    set: async (key: string, value: unknown) => {
      await store.beforeWrite();
      values.set(key, value);
    },
    get: async (key: string) => values.get(key),
    getMany: async (keys: readonly string[]) => keys.map((key) => values.get(key)),
  };
  return { store, traffic: new SampleTraffic(client as unknown as SampleClient) };
}

async function run(traffic: SampleTraffic, forMs: number): Promise<void> {
  traffic.start();
  await vi.advanceTimersByTimeAsync(forMs);
  await Promise.all([traffic.stop(), vi.runAllTimersAsync()]);
}

describe("sample traffic", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  test("counts each acknowledged write that is missing or has another value as lost", async () => {
    const { store, traffic } = createStore();
    await run(traffic, 990);
    expect(await traffic.check(signal)).toEqual({ checked: 50, lost: 0 });
    const [first = "", second = ""] = store.values.keys();
    store.values.delete(first);
    store.values.set(second, -1);
    expect(await traffic.check(signal)).toEqual({ checked: 50, lost: 2 });
  });

  test("counts a write that fails as a failed request, not as lost, and includes its wait in the pause", async () => {
    const { store, traffic } = createStore();
    store.beforeWrite = async () => {
      store.beforeWrite = async () => undefined;
      await pause(700);
      throw new Error("unavailable");
    };
    await run(traffic, 990);
    await traffic.check(signal);
    expect(traffic.figures).toMatchObject({ failedRequests: 1, longestPauseMs: 700, check: { lost: 0 } });
    traffic.resetFigures();
    expect(traffic.figures).toEqual({ acknowledgedWrites: store.values.size, failedRequests: 0, longestPauseMs: 0 });
  });

  test("counts a read that misses its own write as a failed request", async () => {
    const { store, traffic } = createStore();
    vi.spyOn(store.values, "get").mockReturnValueOnce(undefined);
    await run(traffic, 990);
    expect(traffic.figures.failedRequests).toBe(1);
  });

  test("does not count writes whose lifetime may have ended, even if the traffic has stopped", async () => {
    const { store, traffic } = createStore();
    await run(traffic, 990);
    await vi.advanceTimersByTimeAsync(CHECK_WINDOW_MS);
    store.values.clear();
    expect(await traffic.check(signal)).toEqual({ checked: 0, lost: 0 });
  });
});
