// `getOrSet`, the Hono middleware, `cache.fetch` and the proxy load by the same rules. One table of scenarios runs
// through all four, and names each difference between them.

import { describe, expect, test } from "vitest";
import { RETRY_SECONDS } from "../../../client/responses/lifetimes.ts";
import { unpack } from "../../../durable/wire/codec.ts";
import type { ObjectCall } from "../../support/platform/deployment.ts";
import { WAIT_UNTIL_MS_MAX } from "../../support/platform/edge-isolate.ts";
import { lose } from "../../support/platform/homes.ts";
import { type Interface, type Setup, type Site, type StaleWindow, TTL_MS, withSite } from "./interfaces-site.ts";

const BOUND_MS = 1_000;
/** Enough for a load and its store, and for every bound. */
const SETTLE_MS = 1_500;
/** A crowd has this many callers, who share these isolates. */
const CROWD = 9;
const ISOLATES = 3;
const SLOW_MS = 4_000;
/** After the pause that follows a failed refresh of a response. */
const AFTER_RETRY_MS = RETRY_SECONDS * 1_000 + SETTLE_MS;

const CLIENTS = ["getOrSet", "the Hono middleware", "cache.fetch"] as const;
const RESPONSES = ["the Hono middleware", "cache.fetch", "the proxy"] as const;
const SETUPS: readonly (Setup & { readonly level: "at strong" | "with a bound" })[] = [
  ...CLIENTS.map((through) => ({ through, level: "at strong", consistency: "strong" }) as const),
  ...CLIENTS.map((through) => ({ through, level: "with a bound", consistency: { boundedMs: BOUND_MS } }) as const),
  { through: "the proxy", level: "with a bound" },
];

interface Outcome {
  /** In the order of their arrival. "waited": the origin has answered during the call. */
  readonly answers: readonly string[];
  readonly loads: number;
}

interface Difference extends Partial<Outcome> {
  readonly because: string;
  /** Default: all interfaces. */
  readonly through?: readonly Interface[];
  /** Default: both levels. */
  readonly level?: (typeof SETUPS)[number]["level"];
}

interface Scenario extends Outcome {
  readonly name: string;
  readonly window?: StaleWindow;
  run(site: Site): Promise<void>;
  /** The first that applies replaces its parts of the outcome. */
  readonly differences?: readonly Difference[];
}

/** docs/use/responses.md: the handler needs the context of its request, so it cannot run on after the reply. */
const HONO_WAITS = {
  because: "the caller that refreshes waits for its handler",
  through: ["the Hono middleware"],
} as const;

const SCENARIOS: readonly Scenario[] = [
  {
    name: "a miss waits for one load, and the next call is a hit",
    run: visitTwice,
    answers: ["new, waited", "new"],
    loads: 1,
  },
  {
    name: "a crowd that misses shares one load",
    run: crowd,
    answers: times(CROWD, "new, waited"),
    loads: 1,
  },
  {
    name: "a crowd that misses shares one load of a slow origin",
    async run(site) {
      site.origin.ms = SLOW_MS;
      await crowd(site);
    },
    answers: times(CROWD, "new, waited"),
    loads: 1,
  },
  {
    name: "a stale hit returns at once, and refreshes the value",
    window: "stale-while-revalidate",
    async run(site) {
      await makeStale(site);
      await visitTwice(site);
    },
    answers: ["old", "new"],
    loads: 1,
    differences: [{ ...HONO_WAITS, answers: ["new, waited", "new"] }],
  },
  {
    name: "a crowd gets a stale value at once, and refreshes it once",
    window: "stale-while-revalidate",
    async run(site) {
      await makeStale(site);
      await crowd(site);
    },
    answers: times(CROWD, "old"),
    loads: 1,
    differences: [{ ...HONO_WAITS, answers: [...times(CROWD - 1, "old"), "new, waited"] }],
  },
  {
    name: "a miss passes on the origin's failure, and the next call loads again",
    run: visitDuringAndAfterFailure,
    answers: ["error, waited", "new, waited", "new"],
    loads: 2,
    differences: [
      {
        because: "the first cacheable response only removes the error's hit-for-pass marker",
        through: RESPONSES,
        answers: ["error, waited", "new, waited", "new, waited"],
        loads: 3,
      },
    ],
  },
  {
    name: "a failed refresh keeps the stale value, and a later call refreshes it",
    window: "stale-while-revalidate",
    async run(site) {
      await makeStale(site);
      await visitDuringAndAfterFailure(site, AFTER_RETRY_MS);
    },
    answers: ["old", "old", "new"],
    loads: 2,
    differences: [
      {
        because: "the caller that refreshes waits for its handler, and gets its 5xx",
        through: ["the Hono middleware"],
        answers: ["error, waited", "new, waited", "new"],
      },
    ],
  },
  {
    name: "a value within stale-if-error replaces the origin's failure, and the next call loads again",
    window: "stale-if-error",
    async run(site) {
      await makeStale(site);
      await visitDuringAndAfterFailure(site);
    },
    answers: ["old, waited", "new, waited", "new"],
    loads: 2,
    differences: [
      {
        because: "responses pause for some seconds after the first failure",
        through: RESPONSES,
        answers: ["old, waited", "old", "old"],
        loads: 1,
      },
    ],
  },
  {
    name: "a value within stale-if-error replaces a slow load, which is still stored",
    window: "stale-if-error",
    async run(site) {
      await makeStale(site);
      site.origin.ms = SLOW_MS;
      await visitTwice(site, SLOW_MS);
    },
    answers: ["old", "new"],
    loads: 1,
    differences: [{ ...HONO_WAITS, answers: ["new, waited", "new"] }],
  },
  {
    name: "after a soft purge, the old value is served during its refresh",
    window: "stale-while-revalidate",
    async run(site) {
      await purge(site, "soft");
      await visitTwice(site);
    },
    answers: ["old", "new"],
    loads: 1,
    differences: [{ ...HONO_WAITS, answers: ["new, waited", "new"] }],
  },
  {
    name: "after a hard purge, a crowd waits for one load in spite of a stale window",
    window: "stale-while-revalidate",
    async run(site) {
      await purge(site, "hard");
      await crowd(site);
    },
    answers: times(CROWD, "new, waited"),
    loads: 1,
  },
  {
    name: "a purge during a load keeps its value out of the cache",
    async run(site) {
      Object.assign(site.origin, { page: "old", ms: 1_000 });
      const visit = site.visit();
      await site.cluster.time.pass(300);
      site.origin.page = "new";
      await Promise.all([site.purge("hard"), visit]);
      await site.cluster.time.pass(SETTLE_MS);
      await site.visit();
    },
    answers: ["old, waited", "new, waited"],
    loads: 2,
  },
  {
    name: "in an outage of Halo, a call loads and stores nothing, and a call after it stores the value",
    async run(site) {
      const restore = lose(site.cluster, undefined, "hangs");
      await site.visit();
      restore();
      await site.cluster.time.pass(30_000);
      await visitTwice(site);
    },
    answers: ["new, waited", "new, waited", "new"],
    loads: 2,
  },
  {
    name: "in an outage of Halo, every caller of a crowd loads",
    async run(site) {
      lose(site.cluster, undefined, "hangs");
      await crowd(site);
    },
    answers: times(CROWD, "new, waited"),
    loads: CROWD,
    differences: [{ because: "the callers of an isolate share a load", through: ["getOrSet"], loads: ISOLATES }],
  },
  {
    name: "while only the leader is silent, a stale value that a read returns is served without a load",
    window: "stale-while-revalidate",
    async run(site) {
      await makeStale(site);
      site.cluster.deployment.onCall = (call) => needsLeader(call) && new Promise(() => {});
      await site.visit();
    },
    answers: ["old"],
    loads: 0,
    differences: [{ because: "only the leader can answer", level: "at strong", answers: ["new, waited"], loads: 1 }],
  },
];

describe.each(SETUPS)("through $through $level", (setup) => {
  for (const scenario of SCENARIOS) {
    const difference = scenario.differences?.find(
      ({ through = [setup.through], level = setup.level }) => through.includes(setup.through) && level === setup.level,
    );
    const { answers, loads } = { ...scenario, ...difference };
    test(difference === undefined ? scenario.name : `${scenario.name}, except that ${difference.because}`, () =>
      withSite(setup, scenario.window, async (site) => {
        await scenario.run(site);
        // A load could still start as long as `waitUntil` keeps an invocation alive.
        await site.cluster.time.pass(WAIT_UNTIL_MS_MAX);
        const seen = { answers: site.answers, loads: site.loads, lateLoads: site.lateLoads };
        expect(seen).toEqual({ answers, loads, lateLoads: 0 });
      }),
    );
  }
});

function times(count: number, answer: string): string[] {
  return Array.from({ length: count }, () => answer);
}

async function crowd(site: Site): Promise<void> {
  await Promise.all(Array.from({ length: CROWD }, (_, number) => site.visit(number % ISOLATES)));
}

async function visitTwice(site: Site, pauseMs = SETTLE_MS): Promise<void> {
  await site.visit();
  await site.cluster.time.pass(pauseMs);
  await site.visit();
}

async function visitDuringAndAfterFailure(site: Site, pauseMs = SETTLE_MS): Promise<void> {
  site.origin.page = undefined;
  await site.visit();
  await site.cluster.time.pass(pauseMs);
  site.origin.page = "new";
  await visitTwice(site);
}

async function makeStale(site: Site): Promise<void> {
  await site.cacheOldPage();
  await site.cluster.time.pass(TTL_MS);
}

/** Purges the old page, and waits until every level must show that. */
async function purge(site: Site, how: "soft" | "hard"): Promise<void> {
  await site.cacheOldPage();
  await site.visit();
  site.answers.length = 0;
  await site.purge(how);
  await site.cluster.time.pass(BOUND_MS);
}

/** Whether an edge asks a replica for more than a bounded read, which a read replica could also answer. */
function needsLeader({ from, to, method, args }: ObjectCall): boolean {
  if (from !== "edge" || to.endsWith(":directory")) return false;
  return method !== "ask" || args[0] !== "read" || unpack<{ level: string }>(args[1] as never).level !== "bounded";
}
