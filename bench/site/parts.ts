// The scenarios of the site, each with its targets.

import { RELAYS } from "../../worker/shards/relay-protocol.ts";
import {
  deploy,
  deployAndPurge,
  deployWithEmptyCacheApi,
  hangBusiestRelay,
  hangLeader,
  holdCalls,
  purgeEverything,
  replaceIsolates,
  slowDownSource,
} from "./events.ts";
import { LISTS_PER_SECOND_MAX, Lists } from "./lists.ts";
import type { Scenario, Stage } from "./run.ts";
import type { Figures } from "./seconds.ts";
import { Shop } from "./shop.ts";

/** Cloudflare does not say how long it queues a call before it refuses further ones. */
export const QUEUES_MS = { long: 5_000, short: 300 };
/** The site has this long to recover from an event. */
const RECOVERY_SECONDS = 30;
const STRONG_RISE_SECONDS = 12;
const STRONG_STEADY_SECOND = STRONG_RISE_SECONDS + RECOVERY_SECONDS;

/** A figure of all runs of a part, and its largest allowed value. */
interface Goal {
  readonly id: string;
  readonly title: string;
  readonly most: number;
  readonly of: (runs: readonly Figures[]) => number;
  /** As in `Target`. */
  readonly whyMissed?: string;
}

export interface Part extends Scenario {
  readonly title: string;
  readonly goals: readonly Goal[];
  /** Replaces the default scale. */
  readonly scale?: number;
  /** Whether the part has only its first run. Default: false. */
  readonly runsOnce?: boolean;
}

function worst(id: keyof Figures, title: string, most: number): Goal {
  return { id, title, most, of: (runs) => Math.max(...runs.map((run) => run[id])) };
}

const RECOVERS = [worst("bad_until_seconds", "seconds until the last bad one", RECOVERY_SECONDS)];
const LOST = "share of the requests that fail or take over 5 s";
const FEW_ARE_LOST = worst("lost_share", LOST, 0.01);
const NONE_FAIL = worst("failed", "failed requests", 0);
/** The targets for events after which only the near caches have to be filled again. */
const RECOVERS_SOON = [NONE_FAIL, worst("bad_until_seconds", "seconds until the last bad one", 15)];
const BOUNDED = { through: "get", level: "bounded", seconds: 45, goals: RECOVERS } as const;
/**
 * The site in its steady state before an event. It starts with the shards that the autopilot would give it. The warm-up
 * is long enough that keys which became crowded during the rise lose that mark. So a run shows the effects of the
 * event, and not those of the rise.
 */
const BUSY = { ...BOUNDED, shards: "4-64", riseSeconds: 20, warmUpSeconds: 36 } as const;
/** The site before a deployment. Each version loads its own page. */
const VERSIONED = { ...BUSY, servesHtml: true } as const;
const DEPLOYED = {
  ...VERSIONED,
  cause: deploy,
  goals: [NONE_FAIL, worst("loads", "loads", 3)],
} as const;
const ARRIVAL = { ...BOUNDED, riseSeconds: 1, warmUpSeconds: 0 } as const;
const STRONG = {
  level: "strong",
  riseSeconds: STRONG_RISE_SECONDS,
  warmUpSeconds: 0,
  seconds: STRONG_STEADY_SECOND + 20,
  cause: (stage: Stage) =>
    stage.deployment.time.pass(1_000 * (STRONG_STEADY_SECOND + 5)).then(() => replaceIsolates(stage)),
  goals: [worst("failed_until_seconds", "seconds until the last failure", STRONG_STEADY_SECOND)],
} as const;
/** This site reads at `strong`. With a bound, the near caches would serve it, and its relays would be almost idle. */
const RELAY_HANGS = {
  ...BUSY,
  level: "strong",
  riseSeconds: STRONG_RISE_SECONDS,
  warmUpSeconds: STRONG_STEADY_SECOND,
  relays: 2,
  cause: hangBusiestRelay,
} as const;
const SHOP = {
  ...BUSY,
  through: "getMany",
  site: () => new Shop({ departments: 1, hasHashTags: false }),
  perSecond: 1_000,
  riseSeconds: 4,
  warmUpSeconds: 10,
  seconds: 30,
} as const;
/** The shop with about as much traffic as it can serve without hash tags, or more. There is no fault. */
const LARGE_SHOP = {
  ...SHOP,
  perSecond: 2_500,
  riseSeconds: 10,
  warmUpSeconds: 0,
  goals: [NONE_FAIL],
} as const;
/** The shop with more traffic than its shards could serve one call at a time. */
const CROWDED_SHOP = {
  ...LARGE_SHOP,
  site: () => new Shop({ departments: 10, hasHashTags: false }),
  goals: [worst("lost_share", LOST, 0.001), worst("steady_calls_per_request", "calls for a request", 3)],
} as const;
const PEAK_SECONDS = 20;
const FAILING_RUNS: Goal = {
  id: "failing_share",
  title: "share of the runs with a failure",
  most: 0.2,
  of: (runs) => runs.filter(({ failed }) => failed > 0).length / runs.length,
};

/** The parts of the benchmark, by their key in the JSON. */
export const PARTS = {
  deploy_get: { ...DEPLOYED, title: "deployment, `get`" },
  deploy_get_many: { ...DEPLOYED, title: "deployment, `getMany`", through: "getMany" },
  deploy_get_or_set: { ...DEPLOYED, title: "deployment, `getOrSet`", through: "getOrSet" },
  deploy_all_relays: {
    ...DEPLOYED,
    title: "deployment, `get`, at a scale of 8",
    scale: 8,
    runsOnce: true,
    relays: RELAYS,
  },
  deploy_immediate: {
    ...VERSIONED,
    title: "deployment that restarts the objects at once",
    cause: (stage: Stage) => deploy(stage, 0),
    goals: RECOVERS_SOON,
  },
  deploy_purge: {
    ...VERSIONED,
    title: "the same, and then a hard purge of the page",
    cause: deployAndPurge,
    goals: RECOVERS_SOON,
  },
  deploy_empty: {
    ...VERSIONED,
    title: "deployment with an empty Cache API",
    cause: deployWithEmptyCacheApi,
    goals: RECOVERS_SOON,
  },
  deploy_jurisdiction: {
    ...VERSIONED,
    title: "the traffic rises in 8 s, and a deployment follows, in a jurisdiction",
    jurisdiction: "eu",
    riseSeconds: 8,
    warmUpSeconds: 0,
    seconds: 35,
    cause: (stage: Stage) => stage.deployment.time.pass(15_000).then(() => deploy(stage, 0)),
    goals: [NONE_FAIL],
  },
  arrival: { ...ARRIVAL, title: "the traffic arrives within a second", goals: [FEW_ARE_LOST, ...RECOVERS] },
  arrival_shards: { ...ARRIVAL, title: "that arrival, with a minimum of four shards", shards: BUSY.shards },
  arrival_minute: { ...ARRIVAL, title: "that arrival, with a bound of one minute", boundMs: 60_000 },
  strong_get: {
    ...STRONG,
    title: "`strong`, rise and new isolates, `get`",
    through: "get",
    goals: [FEW_ARE_LOST, ...STRONG.goals],
  },
  strong_get_many: { ...STRONG, title: "`strong`, rise and new isolates, `getMany`", through: "getMany" },
  growth: {
    ...BOUNDED,
    title: "the traffic rises over a minute",
    riseSeconds: 60,
    warmUpSeconds: 0,
    seconds: 90,
    goals: [FAILING_RUNS],
  },
  purge: { ...BUSY, title: "hard purge of everything, `getOrSet`", through: "getOrSet", cause: purgeEverything },
  leader: { ...BUSY, title: "a leader hangs", cause: hangLeader },
  relay: {
    ...RELAY_HANGS,
    title: "`strong`, one of two relays hangs",
  },
  relay_3000: {
    ...RELAY_HANGS,
    title: "`strong`, one of two relays hangs, at 3,000 requests a second",
    perSecond: 3_000,
  },
  slow_source: {
    ...BUSY,
    title: "the page is purged, and its values load for 5 s",
    cause: slowDownSource,
    goals: RECOVERS.map((goal) => ({
      ...goal,
      whyMissed:
        "In one run of six, the overloaded shard grants the page's lease to a call whose edge has given up. All visitors then wait 30 s for that lease to expire.",
    })),
  },
  shop: {
    ...SHOP,
    title: "the shop, with calls held for 2 s",
    cause: holdCalls,
    goals: [FEW_ARE_LOST, worst("bad_until_seconds", "seconds until the last bad one", 15)],
  },
  shop_2000: {
    ...LARGE_SHOP,
    title: "the shop rises to 2,000 requests a second",
    perSecond: 2_000,
    site: () => new Shop({ departments: 10, hasHashTags: false }),
  },
  shop_2500: {
    ...LARGE_SHOP,
    title: "the shop rises to 2,500 requests a second",
    site: () => new Shop({ departments: 10, hasHashTags: false }),
  },
  shop_2500_tags: {
    ...LARGE_SHOP,
    title: "the same, with one hash tag for each list",
    site: () => new Shop({ departments: 10, hasHashTags: true }),
  },
  shop_3000: { ...CROWDED_SHOP, title: "the shop rises to 3,000 requests a second", perSecond: 3_000 },
  shop_5000: { ...CROWDED_SHOP, title: "the shop rises to 5,000 requests a second", perSecond: 5_000 },
  shop_10000: {
    ...CROWDED_SHOP,
    title: "the shop rises to 10,000 requests a second",
    perSecond: 10_000,
    seconds: 20,
    goals: [],
    runsOnce: true,
  },
  too_many_keys: {
    ...ARRIVAL,
    title: "one fixed shard gets 1.6 times the keys that it can read, for 20 s",
    site: () => new Lists(),
    shards: "1",
    perSecond: 1.6 * LISTS_PER_SECOND_MAX,
    peakSeconds: PEAK_SECONDS,
    seconds: PEAK_SECONDS + 15,
    goals: [
      {
        id: "unused_share",
        title: "share of the capacity that serves no request",
        most: 0.5,
        of: (runs) => 1 - Math.min(...runs.map(({ goodput }) => goodput)) / LISTS_PER_SECOND_MAX,
      },
      worst("failed_p50_ms", "median time of a refusal, in milliseconds", 1_000),
      worst("bad_until_seconds", "seconds until the last bad one", PEAK_SECONDS + 10),
    ],
  },
} satisfies Record<string, Part>;

export type PartName = keyof typeof PARTS;
export const PART_NAMES = Object.keys(PARTS) as PartName[];
