// The trial's experiments on the Cache API, on platforms with known behaviour. Each row meets a platform on which its
// assumption is wrong, so it cannot pass by repeating that assumption.

import { afterEach, expect, test, vi } from "vitest";
import { CACHE_MATCH_MS } from "../../../tools/platform/profiles.ts";
import { measureCacheApi } from "../../../tools/trial/cache-api.ts";
import { type Experiment, runExperiment } from "../../../tools/trial/cache-probe.ts";
import { Allowance, CALLS_MAX } from "../../../worker/cache-api/allowance.ts";

const USUAL = {
  stores: true,
  isShared: true,
  lookupMs: CACHE_MATCH_MS,
  storeMs: 5,
  /** The time after which a stored entry can be read. */
  visibleAfterMs: 0,
  subrequestsMax: 50,
  isolates: 3,
  /** By how much the second isolate's clock is ahead. */
  skewMs: 0,
  oneWayMs: 10,
  span: "own" as "own" | "shared" | "none",
  hasOneDataCentre: true,
  /** Returns the message with which a request fails before the experiment runs. Requests count from 0. */
  failureOf: (_request: number, _experiment: Experiment): string | undefined => undefined,
};

afterEach(() => vi.restoreAllMocks());

/** Returns the verdict and the measured text of each row, by its title. */
async function measure(changes: Partial<typeof USUAL>): Promise<Record<string, string>> {
  const platform = { ...USUAL, ...changes };
  let [nowMs, requests] = [0, 0];
  vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  const visibleAtMs = new Map<string, number>();
  const shared = new Allowance(CALLS_MAX.free);

  const send = async (experiment: Experiment) => {
    const failure = platform.failureOf(requests, experiment);
    const at = requests++ % platform.isolates;
    if (failure !== undefined) throw new Error(failure);
    const own = new Allowance(CALLS_MAX.free);
    const keyOf = (name: string) => (platform.isShared ? name : `${at} ${name}`);
    let calls = 0;
    const call = (ms: number) => {
      if (++calls > platform.subrequestsMax) throw new Error("Too many subrequests");
      nowMs += ms;
    };
    nowMs += platform.oneWayMs;
    const reply = await runExperiment(experiment, {
      isolate: `isolate ${at}`,
      colo: platform.hasOneDataCentre ? "AMS" : `colo ${at}`,
      now: () => 1e12 + nowMs + (at === 1 ? platform.skewMs : 0),
      allowance: () => ({ own, shared, none: new Allowance(0) })[platform.span],
      cache: {
        async get(name) {
          call(platform.lookupMs);
          return nowMs >= (visibleAtMs.get(keyOf(name)) ?? Number.POSITIVE_INFINITY) ? new Uint8Array() : undefined;
        },
        async put(name) {
          call(platform.storeMs);
          if (platform.stores) visibleAtMs.set(keyOf(name), nowMs + platform.visibleAfterMs);
        },
      },
    });
    nowMs += platform.oneWayMs;
    return reply;
  };
  const rows = await measureCacheApi(send, new AbortController().signal);
  return Object.fromEntries(
    rows.map((row) => [row.title.replace("Cache API: ", ""), `${row.verdict}: ${row.measured}`]),
  );
}

test("a Cache API that works as simulated differs only in that it works on workers.dev", async () => {
  expect(await measure({})).toEqual({
    "on workers.dev": "differs: stores entries",
    "hits right after a store": "holds: 8 of 8",
    "hits in other isolates": "holds: 64 of 64",
    "hit, p50": "holds: 3 ms",
    "lookup, p90": "holds: 3 ms",
    "store, p90": "holds: 5 ms",
    "calls in a request": "holds: 50",
    "requests with their own span": "holds: 13 of 13",
    "clock skew in a data centre": "holds: 0 to 44 ms, 3 isolates",
  });
});

const UNKNOWN = "inconclusive: not measured";

test.each<[Partial<typeof USUAL>, Record<string, unknown>]>([
  [
    { stores: false },
    {
      "on workers.dev": "holds: stores nothing",
      "hits in other isolates": UNKNOWN,
      "hit, p50": UNKNOWN,
      "lookup, p90": UNKNOWN,
    },
  ],
  [{ isShared: false }, { "hits in other isolates": "differs: 0 of 64" }],
  [
    { visibleAfterMs: 15 },
    { "on workers.dev": "differs: stores entries", "hits right after a store": "differs: 0 of 8" },
  ],
  [{ lookupMs: 8 }, { "hit, p50": "differs: 8 ms", "lookup, p90": "holds: 8 ms" }],
  [{ lookupMs: 26 }, { "lookup, p90": "differs: 26 ms" }],
  [{ storeMs: 1_001 }, { "store, p90": "differs: 1001 ms" }],
  [{ subrequestsMax: 49 }, { "calls in a request": "differs: 49" }],
  [{ subrequestsMax: 10_000 }, { "calls in a request": "inconclusive: at least 64" }],
  [{ span: "shared" }, { "requests with their own span": "differs: 1 of 13" }],
  [{ span: "none" }, { "requests with their own span": "differs: 0 of 13" }],
  [{ skewMs: 400 }, { "clock skew in a data centre": "differs: 356 to 444 ms, 3 isolates" }],
  [{ oneWayMs: 150 }, { "clock skew in a data centre": "inconclusive: 0 to 324 ms, 3 isolates" }],
  [{ isolates: 1 }, { "hits in other isolates": UNKNOWN, "clock skew in a data centre": UNKNOWN }],
  [{ hasOneDataCentre: false, isShared: false }, { "hits in other isolates": UNKNOWN }],
  [{ subrequestsMax: 0 }, { "Cache API": UNKNOWN }],
])("a platform with %o gives %o", async (changes, expected) => {
  expect(await measure(changes)).toMatchObject(expected);
});

const NO_SCRIPT = "http-500: Script not found";

test("a page instead of the Worker's reply costs no row, whichever request gets it", async () => {
  for (let failing = 0; failing < 15; failing++) {
    const rows = await measure({ failureOf: (request) => (request === failing ? NO_SCRIPT : undefined) });
    expect(rows, `request ${failing}`).toMatchObject({ "hit, p50": "holds: 3 ms", "calls in a request": "holds: 50" });
  }
});

test.each([
  { message: NO_SCRIPT, requests: 4 },
  { message: "http-503: error code: 1102", requests: 1 },
])("a store that keeps failing with $message is sent $requests times", async ({ message, requests }) => {
  const failureOf = vi.fn(() => message);
  expect(await measure({ failureOf })).toEqual({ "Cache API": UNKNOWN });
  expect(failureOf).toHaveBeenCalledTimes(requests);
});

test("if the limit of calls cannot be measured, the other rows stay", async () => {
  const rows = await measure({
    failureOf: (_, experiment) => (experiment === "limit" ? "error code: 1102" : undefined),
  });
  expect(rows).toMatchObject({ "hit, p50": "holds: 3 ms", "calls in a request": UNKNOWN });
});
