// Race: a deferred deployment reaches the Worker at once, but a busy object keeps its old variables for five minutes.
//
// Invariant: a write gets the lifetime of the rules that were deployed with its code, however late the objects restart.

import { expect, test } from "vitest";
import { missingParts, strategyOf } from "../../../cli/init/requirements.ts";
import { changed, fieldAt } from "../../../cli/project/change.ts";
import { variablesFor } from "../../../cli/recover.ts";
import { DEFERRED_MS } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseOf } from "../simulation/releases.ts";

const SITE = { HALO_SHARDS: "1", HALO_STANDBY: "off" };
const SESSIONS = { HALO_NAMESPACES: '{"sessions": {"ttlMs": 1800000, "evict": false}}' };
const VISITS = Array.from({ length: 72 }, (_, at) => `${at}`);
const DEFERRED = { deferredMs: DEFERRED_MS };
const CONFIGURED = changed({}, missingParts({}, { environment: undefined, variables: {} })) ?? {};
const AFTER_INIT = fieldAt(strategyOf(CONFIGURED, undefined), ["mode"]) === "immediate" ? {} : DEFERRED;

/** A visitor arrives every five seconds for six minutes, so the leader never hibernates. */
async function serve({ time }: Cluster, visit: (id: string) => Promise<unknown>): Promise<void> {
  for (const id of VISITS) await Promise.all([visit(id), time.pass(5_000)]);
}

async function sessionsThatNeverExpire(cluster: Cluster): Promise<number> {
  const sessions = cluster.halo.namespace("sessions");
  await serve(cluster, (id) => sessions.set(id, "Ada"));
  await cluster.time.pass(7 * 86_400_000);
  return (await sessions.getMany(VISITS)).filter(Boolean).length;
}

test.each([
  ["as init configures it", AFTER_INIT],
  ["in a deferred deployment", DEFERRED],
])("a rule that is deployed with its code %s misses no session", (_, options) =>
  withCluster(SITE, async (cluster) => {
    await cluster.halo.set("visited", true);
    cluster.deployment.deploy(SESSIONS, options);
    expect(await sessionsThatNeverExpire(cluster)).toBe(0);
  }),
);

test.each<[string, (cluster: Cluster) => Promise<void>]>([
  ["the delay has passed", (cluster) => serve(cluster, (id) => cluster.halo.set("visited", id))],
  ["the objects have hibernated", ({ operator }) => operator.untilHibernated()],
])("a deferred rule applies to all sessions once %s", (_, wait) =>
  withCluster(SITE, async (cluster) => {
    await cluster.halo.set("visited", true);
    cluster.deployment.deploy(SESSIONS, DEFERRED);
    await wait(cluster);
    expect(await sessionsThatNeverExpire(cluster)).toBe(0);
  }),
);

test.each([
  ["as init configures it", AFTER_INIT],
  ["in a deferred deployment", DEFERRED],
])("a full cache keeps all values of a namespace that is deployed with its code %s", (_, options) =>
  withCluster({ ...SITE, HALO_REPLICAS: "1", HALO_STORAGE_BYTES_MAX: `${2 ** 21}` }, async (cluster) => {
    const { deployment, halo } = cluster;
    // The scaled-down release accepts this small budget.
    deployment.releaseOf = () => releaseOf({ isScaledDown: true, hasSmallCrowds: false }, false);
    const cachePages = async (prefix: string, count: number) => {
      for (let page = 0; page < count; page++) {
        await halo.set(`${prefix}:${page}`, "p".repeat(30_000), { evictable: true });
        await halo.get(`${prefix}:${page}`);
      }
    };
    await cachePages("old", 75);
    deployment.deploy({ HALO_NAMESPACES: '{"orders": {"evict": false}}' }, options);
    const orders = halo.namespace("orders");
    await serve(cluster, (id) => orders.set(id, "o".repeat(15_000)).then(() => cachePages(id, 1)));
    expect(await orders.count()).toBe(VISITS.length);
  }),
);

// `cf` and older Wranglers cannot ask for an immediate restart.
test("a recovery keeps the data if its standby still has the old variables", () =>
  withCluster({ ...SITE, HALO_STANDBY: "enam" }, async ({ deployment, halo, operator, time }) => {
    await halo.set("order", "paid");
    await time.pass(DEFERRED_MS);
    for (const object of deployment.objects.values()) if (object.region !== "enam") object.stop();
    // This request of `recover` wakes the standby.
    const { homeSetting } = JSON.parse(await operator.send("GET", "/admin/v1/standbys?region=enam"));
    deployment.deploy(variablesFor(2, "enam", [], homeSetting), DEFERRED);
    expect(await halo.get("order")).toBe("paid");
    await halo.set("order", "shipped");
    await time.pass(2 * DEFERRED_MS);
    expect(await halo.get("order")).toBe("shipped");
  }));
