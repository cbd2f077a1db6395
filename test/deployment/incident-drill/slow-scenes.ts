// The incidents in which the application waits.

import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { CallQueue } from "../../support/platform/capacity.ts";
import { Invocation } from "../../support/platform/edge-isolate.ts";
import type { Cluster } from "../../support/platform/fixture.ts";
import { runTraffic } from "../../support/platform/traffic.ts";
import { type Drill, KEY, type Scene, SECRET, TTL, type Work } from "./drill.ts";

/** The 99th percentile of a cold start in the platform's profile. */
const COLD_START_MS = 709;

/** Makes the edge's calls meet `fault` during the next `ms`. */
function disturbCalls({ deployment, time }: Cluster, ms: number, fault: (leftMs: number) => Promise<void>): void {
  const endMs = time.nowMs + ms;
  deployment.onCall = ({ from }) => (from === "edge" && time.nowMs < endMs ? fault(endMs - time.nowMs) : undefined);
}

/** Four isolates send 330 writes a second to replicas that serve 200 calls a second. */
function flood(keyOf: (write: number) => string): Scene {
  return {
    prepare({ deployment }) {
      deployment.createQueue = () => new CallQueue(1, 200);
    },
    run(drill, { time }) {
      let writes = 0;
      const write = () => drill.write(keyOf(writes), 1 + (writes++ % 4));
      return runTraffic(time, 4, () => 330, write);
    },
  };
}

async function loadAndRead(drill: Drill): Promise<void> {
  await drill.load(20);
  await drill.request((halo) => halo.get(KEY).then(() => "read"));
}

export const SLOW_SCENES = {
  "the objects start cold": {
    async run(drill, { deployment, time }) {
      await time.pass(15 * 60_000);
      deployment.endEdges();
      const { infrastructure } = deployment;
      const coldStart = { p50Ms: COLD_START_MS, p99Ms: COLD_START_MS };
      Object.assign(infrastructure, { profile: { ...infrastructure.profile, coldStart } });
      drill.begin();
      await drill.write();
    },
  },
  "the leader hangs": {
    async run(drill, { time }) {
      drill.leader.frozenUntilMs = time.nowMs + 8_000;
      await drill.write();
    },
  },
  "calls fail for 2 s": {
    async run(drill, cluster) {
      disturbCalls(cluster, 2_000, () => Promise.reject(new Error(PLATFORM_ERRORS.connectionLost)));
      await drill.write();
    },
  },
  "calls are delayed for 2 s": {
    async run(drill, cluster) {
      disturbCalls(cluster, 2_000, (leftMs) => cluster.time.pass(leftMs));
      await drill.write();
    },
  },
  "the calls of a fill are delayed": {
    async run(drill, cluster) {
      disturbCalls(cluster, 600, (leftMs) => cluster.time.pass(leftMs));
      await drill.load(20);
    },
  },
  "storage is slow": {
    async run(drill, { time }) {
      for (const replica of drill.replicas) replica.stalledUntilMs = time.nowMs + 700;
      await drill.write();
    },
  },
  "the shard is overloaded": flood((write) => `${SECRET}:${write}`),
  "one key is hot": flood(() => KEY),
  "the home is distant": {
    region: "oc",
    async run(drill, { time }) {
      await drill.load(20);
      await drill.write();
      await time.pass(20_000);
      await drill.write();
    },
  },
  "the shard is down": {
    async run(drill) {
      for (const replica of drill.replicas) replica.stop();
      await loadAndRead(drill);
    },
  },
  "the shard hangs": {
    async run(drill, { time }) {
      for (const replica of drill.replicas) replica.frozenUntilMs = time.nowMs + 20_000;
      await loadAndRead(drill);
    },
  },
  "twelve transactions conflict": {
    async run(drill) {
      const increment: Work = (halo, invocation) =>
        halo.transaction(async (tx) => {
          const count = (await tx.get<number>(KEY)) ?? 0;
          await drill.origin(invocation, 100)();
          tx.set(KEY, count + 1);
          return "committed";
        });
      await Promise.all(Array.from({ length: 12 }, () => drill.request(increment)));
    },
  },
  "a lock is held": {
    async run(drill, { time }) {
      const holdFor =
        (ms: number): Work =>
        (halo, invocation) =>
          halo.withLock(KEY, drill.origin(invocation, ms), { waitMs: 10_000 }).then(() => "locked");
      const holder = drill.request(holdFor(3_500), 2);
      await time.pass(300);
      await drill.request(holdFor(20));
      await holder;
    },
  },
  "another caller's load is slow": {
    async run(drill, { time }) {
      const holder = drill.load(9_000, TTL, 2);
      await time.pass(300);
      await drill.load(20);
      await holder;
    },
  },
  "the holder of a fill lease is killed": {
    async run(drill, { time }) {
      const { edge, halo } = drill.isolate(2);
      const holder = new Invocation(edge);
      void holder.run(() => halo.getOrSet(KEY, drill.origin(holder, 400), TTL));
      await time.pass(300);
      holder.end();
      await drill.load(20);
    },
  },
  "the caller's own loader is slow": { run: (drill) => drill.load(3_000) },
} satisfies Record<string, Scene>;
