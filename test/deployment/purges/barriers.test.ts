// Once a purge has resolved, no page in its scope shows a value that it has purged, whichever shard it reaches first and
// whatever happens between its steps.

import { describe, expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { sweep } from "../../support/effort.ts";
import type { ObjectCall } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

type Scope = Parameters<Halo["purge"]>[0];

const FOUR = { HALO_SHARDS: "4", HALO_STANDBY: "off" };
const ONE = { ...FOUR, HALO_SHARDS: "1" };
const PAGES = Array.from({ length: 8 }, (_, at) => `shop:page:${at}`);
const KEYS = [...PAGES, "shop:part", "shop:menu"];
const CACHED = { ttlMs: 3_600_000, staleWhileRevalidateMs: 3_600_000, tags: ["Menu"] };
const SCOPES: Record<string, Scope> = {
  tags: { tags: ["MENU"] },
  prefixes: { prefixes: ["shop:"] },
  keys: { keys: KEYS },
  all: { all: true },
  "a soft purge of tags": { tags: ["menu"], soft: true },
  "a soft purge of keys": { keys: KEYS, soft: true },
  "keys and prefixes": { keys: PAGES, prefixes: ["shop:part", "shop:menu"] },
};

/** Pages that show a part, which shows the menu. `menuIn` gives the client that reads the menu. */
function shop({ deployment, time }: Cluster, menuIn = (halo: Halo) => halo) {
  const halo = deployment.client({ onError() {} }, undefined, 1);
  const menu = () => menuIn(halo).getOrSet("shop:menu", () => self.source, CACHED);
  const part = () => halo.getOrSet("shop:part", menu, CACHED);
  const self = {
    source: "old",
    visitAll: () => Promise.all(PAGES.map((key) => halo.getOrSet(key, part, CACHED))),
    /** Changes the menu, and visits all pages until `purge` has ended. Returns what they show a minute later. */
    async shownAfter(purge: () => Promise<unknown>) {
      await self.visitAll();
      self.source = "new";
      const [visits, state] = [[] as Promise<unknown>[], { isOver: false }];
      const purged = purge().finally(() => Object.assign(state, { isOver: true }));
      for (; !state.isOver; await time.pass(150)) visits.push(self.visitAll());
      await time.until(Promise.all([purged, ...visits]));
      await time.pass(60_000);
      // The first visit after a soft purge may still get the stale page.
      await self.visitAll();
      return [...new Set(await self.visitAll())];
    },
  };
  return self;
}

const textOf = ({ args }: ObjectCall) => JSON.stringify(args);
const isLift = (call: ObjectCall) => call.args[0] === "purge" && textOf(call).includes("lift");
const isPurge = (call: ObjectCall) =>
  call.from === "edge" && (call.args[0] === "purge" || (call.args[0] === "batch" && textOf(call).includes("purge")));

/** Holds the matching calls of purges until `ms` after the first one. Returns the calls of purges. */
function delay({ deployment, time }: Cluster, ms: number, matches: (call: ObjectCall) => boolean = () => false) {
  const calls: ObjectCall[] = [];
  let end: Promise<void> | undefined;
  deployment.onCall = (call) => {
    if (!isPurge(call)) return undefined;
    calls.push(call);
    if (matches(call)) end ??= time.pass(ms);
    return matches(call) ? end : undefined;
  };
  return calls;
}

const inShard = (shard: number) => (call: ObjectCall) => call.to.includes(`:s${shard}:`);

async function shardOf({ halo, operator }: Cluster, key: string): Promise<number> {
  await halo.count();
  return JSON.parse(await operator.send("GET", `/admin/v1/keys/${key}`)).shard;
}

/** Each event happens while the purge of the menu's shard is on its way. `others`: the other shards. */
const EVENTS: Record<string, { lateMs: number; run?(cluster: Cluster, others: number[]): Promise<unknown> }> = {
  "a short delay": { lateMs: 500 },
  "a delay that outlasts the barriers": { lateMs: 3_500 },
  "a change of leaders": {
    lateMs: 1_500,
    run: ({ operator }, others) =>
      Promise.all(others.map((shard) => operator.transferLeadership(shard, 2).catch(String))),
  },
  "a restart": {
    lateMs: 1_500,
    run: async ({ deployment }) => deployment.deploy({}, { keepsIsolates: true }),
  },
  "slot moves": {
    lateMs: 1_500,
    async run({ operator }, others) {
      const to = (owner: number) => others[(others.indexOf(owner) + 1) % others.length] ?? 0;
      await operator.publish({ kind: "move_slots", key: PAGES[0], to });
    },
  },
  "a new shard": { lateMs: 1_800, run: ({ operator }) => operator.publish({ kind: "resize", shards: 6 }) },
};

describe.each(Object.entries(EVENTS))("through %s", (_, { lateMs, run }) => {
  test.for(sweep(Object.entries(SCOPES)))("no page keeps the old menu: %s", ([, scope]) =>
    withCluster({ ...FOUR, HALO_SHARDS: "4-8" }, async (cluster) => {
      const late = await shardOf(cluster, "shop:menu");
      const others = [0, 1, 2, 3].filter((shard) => shard !== late);
      const shown = await shop(cluster).shownAfter(() => {
        delay(cluster, lateMs, inShard(late));
        return Promise.all([cluster.halo.purge(scope), cluster.time.pass(200).then(() => run?.(cluster, others))]);
      });
      expect(shown).toEqual(["new"]);
    }),
  );
});

test.for(sweep(Object.entries(SCOPES)))("nor if the lifts arrive at different times: %s", ([, scope]) =>
  withCluster(FOUR, async (cluster) => {
    const [menu, part] = [await shardOf(cluster, "shop:menu"), await shardOf(cluster, "shop:part")];
    const shown = await shop(cluster).shownAfter(() => {
      cluster.deployment.onCall = (call) =>
        isPurge(call) && inShard(isLift(call) ? part : menu)(call) && cluster.time.pass(500);
      return cluster.halo.purge(scope);
    });
    expect(shown).toEqual(["new"]);
  }),
);

test.for(sweep([SCOPES.tags, SCOPES.keys]))("nor if the menu is in another home", (scope) =>
  withCluster({ ...ONE, HALO_HOME: "weur,oc" }, async (cluster) => {
    const shown = await shop(cluster, (halo) => halo.at("oc")).shownAfter(() => {
      delay(cluster, 500, ({ to }) => to.includes(".oc:"));
      return cluster.halo.purge(scope as Scope);
    });
    expect(shown).toEqual(["new"]);
  }),
);

test.each([500, 3_000])("nor on one shard, if the purge of prefixes follows that of keys by %i ms", (ms) =>
  withCluster(ONE, async (cluster) => {
    const shown = await shop(cluster).shownAfter(() => {
      delay(cluster, ms, ({ args }) => args[0] === "purge");
      return cluster.halo.purge(SCOPES["keys and prefixes"] as Scope);
    });
    expect(shown).toEqual(["new"]);
  }),
);

test.for(sweep([SCOPES.tags, SCOPES.keys]))("nor if a failed purge is repeated with its idempotency key", (scope) =>
  withCluster(FOUR, async (cluster) => {
    const late = await shardOf(cluster, "shop:menu");
    const purge = () => cluster.halo.purge(scope as Scope, { idempotencyKey: "edit-7" });
    const shown = await shop(cluster).shownAfter(async () => {
      cluster.deployment.onCall = (call) => isPurge(call) && inShard(late)(call) && new Promise(() => {});
      await expect(purge()).rejects.toThrow();
      cluster.deployment.onCall = () => undefined;
      await purge();
    });
    expect(shown).toEqual(["new"]);
  }),
);

test("a new leader refuses a load that began between the steps", () =>
  withCluster(FOUR, async (cluster) => {
    const { halo, time } = cluster;
    const late = await shardOf(cluster, "shop:menu");
    const shards = await Promise.all(PAGES.map((key) => shardOf(cluster, key)));
    const page = PAGES[shards.findIndex((shard) => shard !== late)] as string;
    await halo.getOrSet("shop:menu", () => "old", CACHED);
    delay(cluster, 500, inShard(late));
    const purge = halo.purge({ tags: ["menu"] });
    await time.pass(200);
    const load = async () => {
      const menu = await halo.getOrSet("shop:menu", () => "new", CACHED);
      await purge;
      cluster.deployment.deploy({}, { keepsIsolates: true });
      await halo.count();
      return menu;
    };
    expect(await halo.getOrSet(page, load, CACHED)).toBe("old");
    expect(await halo.get(page)).toBeUndefined();
  }));

describe.each([500, 3_500])("with a shard that is %i ms late", (lateMs) => {
  test.for(sweep(Object.entries(SCOPES)))("a kept value that follows the purge of its key stays: %s", ([, scope]) =>
    withCluster(FOUR, async (cluster) => {
      const { halo, time } = cluster;
      const kept = { tags: ["menu", "MENU"] };
      for (const key of KEYS) await halo.set(key, "old", kept);
      delay(cluster, lateMs, inShard(0));
      const purge = halo.purge(scope);
      await time.pass(200);
      const found = await halo.getMany(KEYS);
      const removed = KEYS.filter((_, at) => found[at] === undefined);
      for (const key of removed) await halo.set(key, "new", kept);
      await purge;
      expect(removed).not.toEqual([]);
      expect(await halo.getMany(removed)).toEqual(removed.map(() => "new"));
    }),
  );

  test.each(["stored", "missing"])("a popular page that was %s is loaded at most twice", (before) =>
    withCluster(FOUR, async (cluster) => {
      const { deployment, halo, time } = cluster;
      const own = await shardOf(cluster, "page");
      if (before === "stored") await halo.getOrSet("page", () => "old", CACHED);
      delay(cluster, lateMs, inShard((own + 1) % 4));
      const purge = halo.purge({ tags: ["menu"] });
      let loads = 0;
      const load = () => time.pass(30).then(() => ++loads);
      const visits = [];
      for (let at = 0; at < 200; at++) {
        await time.pass(25);
        visits.push(deployment.client({}, undefined, at % 4).getOrSet("page", load, CACHED));
      }
      await time.until(Promise.all([purge, ...visits]));
      expect(await halo.get("page")).toBe(loads);
      expect(loads).toBeLessThanOrEqual(lateMs > 2_000 && before === "missing" ? 3 : 2);
    }),
  );

  test("a soft purge begins the stale window once", () =>
    withCluster(FOUR, async (cluster) => {
      const { halo, time } = cluster;
      const own = await shardOf(cluster, "page");
      await halo.getOrSet("page", () => "old", { ...CACHED, staleWhileRevalidateMs: 10_000 });
      delay(cluster, lateMs, inShard((own + 1) % 4));
      const [purge, windowEnd] = [halo.purge({ tags: ["menu"], soft: true }), time.pass(10_300)];
      await purge;
      expect(await halo.get("page")).toBe("old");
      await windowEnd;
      expect(await halo.get("page")).toBeUndefined();
    }));
});

test.each([
  [4_000, false, 8],
  [2_500, true, 12],
])("a purge resolves if each of its calls takes %i ms (visitors: %s)", (ms, isVisited, expected) =>
  withCluster(FOUR, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const late = await shardOf(cluster, "shop:menu");
    const site = shop(cluster);
    await site.visitAll();
    const rounds = new Set<string>();
    deployment.onCall = (call) => {
      if (!isPurge(call)) return undefined;
      rounds.add(`${call.to.match(/:s\d/)} ${isLift(call)} ${textOf(call).includes("sparesKept")}`);
      return inShard(late)(call) && time.pass(ms);
    };
    const purge = halo.purge({ tags: ["menu"] });
    if (isVisited) await time.pass(200).then(site.visitAll);
    await purge;
    expect(rounds.size).toBe(expected);
  }),
);

test("a lift that is sent twice causes no second purge", () =>
  withCluster(FOUR, async (cluster) => {
    await cluster.halo.count();
    const calls: string[] = [];
    cluster.deployment.onCall = (call) => {
      calls.push(textOf(call));
      return isLift(call) && inShard(0)(call) && cluster.time.pass(1_500);
    };
    await cluster.halo.purge({ tags: ["menu"] });
    expect(calls.filter((call) => call.includes("sparesKept"))).toEqual([]);
  }));

test.each([ONE, FOUR])("nor does the prompt retry of a purge that has succeeded (%#)", (variables) =>
  withCluster(variables, async ({ halo }) => {
    const purge = () => halo.purge({ prefixes: ["a", "b"], keys: KEYS }, { idempotencyKey: "edit-7" });
    await purge();
    await halo.set("a", 1, { evictable: true });
    await purge();
    expect(await halo.get("a")).toBe(1);
  }),
);

test.each([[["a"]], [["a", "b"]]])("nor does an isolate that knows only one of four shards: %j", (tags) =>
  withCluster({ ...ONE, HALO_SHARDS: "1-8" }, async (cluster) => {
    const outdated = cluster.deployment.client({}, undefined, 1);
    await outdated.count();
    await cluster.operator.change({ kind: "resize", shards: 4 });
    const calls = delay(cluster, 0);
    await outdated.purge({ tags });
    expect(calls.filter((call) => textOf(call).includes("sparesKept"))).toEqual([]);
    expect(calls.filter(isLift).length).toBeGreaterThanOrEqual(4);
  }),
);

test("a value that follows many repeated soft purges gets its whole stale window", () =>
  withCluster(FOUR, async ({ halo, operator }) => {
    const purge = () => halo.purge({ tags: ["menu"], soft: true }, { idempotencyKey: "edit-7" });
    await purge();
    for (let round = 0; round < 7; round++) {
      await operator.untilHibernated();
      await halo.set("page", round, { ...CACHED, staleWhileRevalidateMs: 5_000, evictable: true });
      await purge();
      expect(await halo.getEntry("page")).toMatchObject({ value: round, isStale: true });
    }
  }));

test("while a shard hangs, the callers of another shard's page still share their loads between purges", () =>
  withCluster(FOUR, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const own = await shardOf(cluster, "page");
    let loads = 0;
    const visit = () =>
      deployment.client({}, undefined, 1).getOrSet("page", () => time.pass(50).then(() => ++loads), CACHED);
    await visit();
    deployment.onCall = (call) => isPurge(call) && inShard((own + 1) % 4)(call) && new Promise(() => {});
    const work: Promise<unknown>[] = [];
    for (let at = 0; at < 200; at++, await time.pass(50)) {
      if (at % 20 === 0) work.push(halo.purge({ tags: ["menu"] }).catch(String));
      work.push(visit());
    }
    await time.until(Promise.all(work));
    expect(loads).toBeLessThanOrEqual(11);
  }));

test("a barrier does not keep a load outside its scope from outlasting a restart", () =>
  withCluster(FOUR, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const own = await shardOf(cluster, "page");
    delay(cluster, 500, inShard((own + 1) % 4));
    const purge = halo.purge({ prefixes: ["other:"] });
    await time.pass(200);
    await halo.getOrSet("page", async () => {
      await purge;
      deployment.deploy({}, { keepsIsolates: true });
      return await halo.count();
    });
    expect(await halo.get("page")).toBe(0);
  }));

test("a purge that is cut short ends no caching, and delays none outside its scope", () =>
  withCluster(FOUR, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.count();
    deployment.onCall = (call) => isLift(call) && new Promise(() => {});
    const purge = halo.purge({ prefixes: ["shop:"] }).catch(() => "failed");
    await time.pass(200);
    const startMs = time.nowMs;
    await halo.getOrSet("other", () => 1);
    expect([await halo.get("other"), time.nowMs - startMs < 200]).toEqual([1, true]);
    await halo.getOrSet("shop:menu", () => 2);
    expect([await halo.get("shop:menu"), time.nowMs - startMs < 2_200]).toEqual([2, true]);
    expect(await purge).toBe("failed");
  }));

test.each([
  [SCOPES.tags, 50, 150],
  [SCOPES.all, 50, 150],
  [SCOPES.all, 100, 60],
])("constant purges of %j, %i ms apart, keep no caller waiting", (scope, gapMs, liftMs) =>
  withCluster(FOUR, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const visit = async () => {
      const startMs = time.nowMs;
      await deployment.client({}, undefined, 1).getOrSet("page", () => time.pass(50).then(() => 1), CACHED);
      return time.nowMs - startMs;
    };
    await visit();
    deployment.onCall = (call) => isLift(call) && time.pass(liftMs);
    const [purges, visits] = [[] as Promise<unknown>[], [] as Promise<number>[]];
    for (let at = 0; at < 40; at++, await time.pass(gapMs)) {
      purges.push(halo.purge(scope as Scope));
      visits.push(visit(), visit());
    }
    await time.until(Promise.all(purges));
    expect(Math.max(...(await time.until(Promise.all(visits))))).toBeLessThan(1_000);
  }),
);

test.each<[string, Record<string, string>, string, Scope, number]>([
  ["a tag on one shard", ONE, "shop", { tags: ["a"] }, 1],
  ["tags on one shard", ONE, "shop", { tags: ["a", "b"], prefixes: ["c", "c"], locksAndLimits: true }, 1],
  ["keys on one shard", ONE, "shop", { keys: [...KEYS, ...KEYS] }, 1],
  ["keys and tags on one shard", ONE, "shop", { keys: KEYS, tags: ["a"] }, 2],
  ["one key", FOUR, "shop", { keys: ["a"] }, 1],
  ["the proxy's pages", FOUR, "proxy", { tags: ["a"] }, 4],
  ["a tag on four shards", FOUR, "shop", { tags: ["a"] }, 8],
  ["keys and tags on four shards", FOUR, "shop", { keys: PAGES.map((key) => `{a}${key}`), tags: ["a", "A"] }, 9],
])("the calls of a purge of %s", (_, variables, namespace, scope, expected) =>
  withCluster(variables, async (cluster) => {
    await cluster.halo.purge({ all: true });
    const calls = delay(cluster, 0);
    await cluster.halo.namespace(namespace).purge(scope);
    expect(calls.length).toBe(expected);
  }),
);

test("purges of many keys and of tags succeed throughout a resize", () =>
  withCluster({ ...FOUR, HALO_SHARDS: "2-8" }, async ({ halo, operator }) => {
    const keys = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
    await halo.setMany(keys.map((key) => [`other:${key}`, 1]));
    const state = { isOver: false, purges: 0 };
    const resized = operator.change({ kind: "resize", shards: 5 }).then(() => Object.assign(state, { isOver: true }));
    for (; !state.isOver; state.purges++)
      await operator.send("POST", "/v1/purge", JSON.stringify(state.purges % 2 ? { keys } : { tags: ["a"] }));
    await resized;
    expect(state.purges).toBeGreaterThan(3);
  }));
