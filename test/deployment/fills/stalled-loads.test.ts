// No caller waits for a load that is not running, and one disturbed load causes no stampede.

import { describe, expect, test } from "vitest";
import type { Halo, HaloBinding } from "../../../client/index.ts";
import { isRelay, type ObjectCall } from "../../support/platform/deployment.ts";
import { Invocation } from "../../support/platform/edge-isolate.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { crowdOf, ONE_SHARD, untilRelayed, withLowThresholds } from "../relay-crowd.ts";

const LOAD_MS = 400;
const TAGS = { tags: ["products"] };

const isRelease = ({ args }: ObjectCall) => args[0] === "write" && JSON.stringify(args).includes("release_fill");

/** Runs `call` in a request of this isolate. Only `embedded` keeps a request alive after its reply. */
function request<T>({ deployment }: Cluster, at: number, call: (halo: Halo) => Promise<T>, via = "embedded") {
  const edge = deployment.edge("weur", at);
  const binding = via === "embedded" ? edge.worker.embedded : (edge.entrypoint as HaloBinding);
  return edge.invoke(() => call(new edge.worker.application.Halo({ binding, onError() {} })));
}

/** Twenty callers ask for a missing value. `during` runs in each load. Returns the loads, and the time of the last reply. */
async function crowd(cluster: Cluster, during: (load: number) => unknown, via?: string) {
  const { deployment, time } = cluster;
  // Another isolate starts the cluster, because the timeouts of an isolate follow the duration of its first write.
  await deployment.client({}, "weur", 4).set("other", 1);
  const startMs = time.nowMs;
  let loads = 0;
  const load = async () => (await Promise.all([time.pass(LOAD_MS), during(++loads)])) && "value";
  const calls = Array.from({ length: 20 }, (_, at) =>
    request(cluster, at % 4, (own) => own.getOrSet("k", load, TAGS), via).catch(String),
  );
  await time.until(Promise.all(calls));
  return { loads, ms: time.nowMs - startMs };
}

describe.each([false, true])("a purge of a missing value's tag (soft: %s)", (soft) => {
  test.for([
    { purged: 1, loads: 2 },
    { purged: 2, loads: 20 },
  ])("during $purged loads in a row costs $loads loads", ({ purged, loads }) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const seen = await crowd(cluster, (load) => load <= purged && cluster.halo.purge({ ...TAGS, soft }));
      expect(seen.loads).toBe(loads);
      expect(seen.ms).toBeLessThan(5 * LOAD_MS);
    }),
  );
});

describe.each(["embedded", "entrypoint"])("through %s, a release", (via) => {
  test.for(["lost", "held"])("that is %s is repeated, and the next caller loads", (fault) =>
    withCluster(ONE_SHARD, async (cluster) => {
      let releases = 0;
      cluster.deployment.onCall = (call) => {
        if (!isRelease(call) || releases++ > 0) return undefined;
        return fault === "held" ? cluster.time.pass(20_000) : Promise.reject(new Error("Network connection lost."));
      };
      const { loads, ms } = await crowd(cluster, (load) => load === 1 && Promise.reject(new Error("down")), via);
      expect([loads, releases > 1]).toEqual([2, true]);
      expect(ms).toBeLessThan(3_000);
    }),
  );

  test.for(["fails", "is refused"])("that is always lost does not delay the caller whose load %s", (end) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const { deployment, halo, time } = cluster;
      await halo.set("other", 1);
      let releases = 0;
      deployment.onCall = (call) =>
        isRelease(call) && ++releases && Promise.reject(new Error("Network connection lost."));
      const load = () => (end === "fails" ? Promise.reject(new Error("down")) : halo.purge(TAGS));
      const startMs = time.nowMs;
      await time.until(request(cluster, 1, (own) => own.getOrSet("k", load, TAGS), via).catch(String));
      expect(time.nowMs - startMs).toBeLessThan(300);
      const before = releases;
      await time.pass(5_000);
      expect(releases).toBeGreaterThan(before);
    }),
  );
});

test.for(["edge", "relay"])(
  "a lease that a delayed call of the %s gets after its caller was served is released",
  (sender) =>
    withLowThresholds({}, async (cluster) => {
      const { deployment, halo, time } = cluster;
      const options = { consistency: { boundedMs: 1_000 }, fallbackAfterMs: 6_000 };
      const clients = crowdOf(cluster);
      if (sender === "relay") await untilRelayed(cluster, () => Promise.all(clients.map((client) => client.get("k"))));
      const isFill = ({ args }: ObjectCall) => args[0] === "fill";
      const arrival = Promise.withResolvers<void>();
      let held: ObjectCall | undefined;
      deployment.onCall = (call) => {
        if (held !== undefined || !isFill(call)) return undefined;
        held = call;
        return arrival.promise;
      };
      /** Keeps the leader awake, which would otherwise forget its leases. */
      const passWithTraffic = async (seconds: number) => {
        for (let second = 0; second < seconds; second++) await Promise.all([halo.set("other", 1), time.pass(1_000)]);
      };
      await passWithTraffic(1);
      const [first] = await Promise.all([
        request(cluster, 1, (own) => own.getOrSet("k", () => 1, options)),
        passWithTraffic(6),
      ]);
      expect([first, held?.from === "edge"]).toEqual([1, sender === "edge"]);
      await halo.delete("k");
      arrival.resolve();
      await passWithTraffic(1);
      const startMs = time.nowMs;
      expect(await halo.getOrSet("k", () => 2)).toBe(2);
      expect(time.nowMs - startMs).toBeLessThan(1_000);
    }),
);

test.for([0, 1])("a relay keeps a used lease whose first reply is delayed, after %i unstored loads", (unstored) =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const options = { consistency: { boundedMs: 1_000 } };
    const clients = crowdOf(cluster);
    await untilRelayed(cluster, () => Promise.all(clients.map((client) => client.get("k"))));
    await halo.set("other", 1);
    // After an unstored load, the leader answers others with `pass`, which does not name the lease's holder.
    for (let at = 0; at < unstored; at++) await halo.getOrSet("k", ({ skip }) => skip());
    let delayed: string | undefined;
    for (const object of deployment.objects.values()) {
      const call = object.call.bind(object);
      object.call = async (method, args, from, ...rest) => {
        const isFirst = delayed === undefined && args[0] === "fill";
        if (isFirst) delayed = from;
        const reply = await call(method, args, from, ...rest);
        if (isFirst) await time.pass(2_000);
        return reply;
      };
    }
    const load = () => time.pass(3_000).then(() => 1);
    const { source } = await time.until(request(cluster, 1, (own) => own.getOrSetEntry("k", load, options)));
    expect([isRelay(delayed ?? ""), source]).toEqual([true, "loaded"]);
  }),
);

describe("without waitUntil, a page around a purged value", () => {
  test.for([
    { source: "fails", isStored: true },
    { source: "is skipped", isStored: true },
    { source: "is cancelled", isStored: false },
  ])("whose refresh $source twice is stored during the pause: $isStored", ({ source, isStored }) =>
    withCluster({ ...ONE_SHARD, HALO_REPLICAS: "1" }, async (cluster) => {
      const { deployment, halo, time } = cluster;
      const options = {
        ...TAGS,
        ttlMs: 3_600_000,
        staleWhileRevalidateMs: 3_600_000,
        leaseMs: 1_000,
        onRefreshError() {},
      };
      await halo.set("menu", "old", { ...TAGS, ttlMs: 3_600_000, staleWhileRevalidateMs: 3_600_000 });
      await halo.purge({ ...TAGS, soft: true });
      for (const _ of [1, 2]) {
        const invocation = new Invocation(deployment.edge("weur", 1));
        const own = new invocation.isolate.worker.application.Halo({
          binding: invocation.isolate.entrypoint as HaloBinding,
        });
        const load = ({ skip }: { skip(): undefined }) => {
          if (source === "fails") throw new Error("down");
          if (source === "is skipped") return skip();
          invocation.finish();
          return new Promise(() => {});
        };
        void invocation.run(() => own.getOrSet("menu", load, options));
        await time.pass(source === "is cancelled" ? 1_200 : 200);
      }
      const page = await halo.getOrSetEntry("page", () => halo.getOrSet("menu", () => "new", options));
      expect(page).toMatchObject({ value: "old", source: isStored ? "loaded" : "unstored" });
    }),
  );
});

test("reads pass a hung replica promptly, although a request has ended during its hedge", () =>
  withCluster({ HALO_SHARDS: "1" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await halo.set("k", 1);
    const read = (key: string) => (own: Halo) => own.get(key, { consistency: { boundedMs: 5_000 } });
    let nearest = "";
    deployment.onCall = ({ from, to }) => {
      if (from === "edge") nearest = to;
    };
    for (const key of "vwxyz") await time.until(request(cluster, 3, read(key)));
    operator.object(nearest).frozenUntilMs = time.nowMs + 60_000;
    const leaving = new Invocation(deployment.edge("weur", 3));
    const { application, embedded } = leaving.isolate.worker;
    deployment.onCall = ({ from, to }) => void (from === "edge" && to !== nearest && leaving.finish());
    void leaving.run(() => read("first")(new application.Halo({ binding: embedded })));
    await time.pass(3);
    const startMs = time.nowMs;
    await time.until(Promise.all([..."abc"].map((key) => request(cluster, 3, read(key)))));
    expect(time.nowMs - startMs).toBeLessThan(500);
  }));
