// A wrong cause in `slow_request` is worse than none. Each test offers the edge a fact that is no evidence.

import { expect, test } from "vitest";
import { PLATFORM_ERRORS } from "../../tools/platform/profiles.ts";
import type { Cluster } from "../support/platform/fixture.ts";
import { runTraffic } from "../support/platform/traffic.ts";
import { type Drill, play, type Scene, TTL } from "./incident-drill/drill.ts";

async function slowRequestsOf(run: Scene["run"], variables: Scene["variables"] = {}) {
  const { log } = await play({ run, variables });
  return log.map((line) => JSON.parse(line)).filter(({ event }) => event === "slow_request");
}

async function causesOf(run: Scene["run"]): Promise<readonly string[]> {
  return [...new Set((await slowRequestsOf(run)).flatMap(({ causes }) => causes))].sort();
}

/** Delays the calls that the edge sends during the next `ms` until the end of that time. */
function delayCalls({ deployment, time }: Cluster, ms: number): void {
  const endMs = time.nowMs + ms;
  deployment.onCall = ({ from }) => (from === "edge" && time.nowMs < endMs ? time.pass(endMs - time.nowMs) : undefined);
}

function writeSteadily(drill: Drill, { time }: Cluster): Promise<unknown> {
  let writes = 0;
  const write = () => drill.write(`key:${writes++}`);
  return runTraffic(time, 3, () => 30, write);
}

test("an election that has ended before the request is no cause, although the reply has a newer term", async () => {
  const causes = await causesOf(async (drill, cluster) => {
    drill.leader.frozenUntilMs = cluster.time.nowMs + 1_500;
    await drill.write("other", 2);
    await cluster.time.pass(2_000);
    drill.begin();
    delayCalls(cluster, 600);
    await drill.write();
  });
  expect(causes).toEqual(["unknown"]);
});

test("calls that have failed before the request are no cause", async () => {
  const causes = await causesOf(async (drill, cluster) => {
    let failures = 2;
    cluster.deployment.onCall = ({ from }) =>
      from === "edge" && failures-- > 0 ? Promise.reject(new Error(PLATFORM_ERRORS.connectionLost)) : undefined;
    await drill.write();
    delayCalls(cluster, 600);
    await drill.write();
  });
  expect(causes).toEqual(["unknown"]);
});

test("the wait for the load of one key is no cause for another key", async () => {
  const lines = await slowRequestsOf(async (drill, cluster) => {
    const holder = drill.load(3_000, TTL, 2);
    await cluster.time.pass(300);
    const waiter = drill.load(20);
    await cluster.time.pass(2_300);
    delayCalls(cluster, 700);
    await Promise.all([drill.write("other"), holder, waiter]);
  });
  expect(lines).toContainEqual(expect.objectContaining({ operation: "getValue", causes: ["load_wait"] }));
  const writes = lines.filter(({ operation }) => operation === "putValue");
  expect(writes.length).toBeGreaterThan(0);
  expect(writes.flatMap(({ causes }) => causes)).not.toContain("load_wait");
});

test.for<[string, readonly string[], (drill: Drill, cluster: Cluster) => unknown]>([
  ["a slow network", ["unknown"], (_, cluster) => delayCalls(cluster, 2_000)],
  [
    "a hung leader",
    ["election", "silent_replica"],
    (drill, { time }) => Object.assign(drill.leader, { frozenUntilMs: time.nowMs + 8_000 }),
  ],
])("the backlog behind %s is no overload", async ([, expected, disturb]) => {
  const causes = await causesOf((drill, cluster) => {
    disturb(drill, cluster);
    return writeSteadily(drill, cluster);
  });
  expect(causes).toEqual(expected);
});

test("the log has the time in the replica although HALO_SERVER_TIMING is off", async () => {
  const stall: Scene["run"] = (drill, { time }) => {
    for (const replica of drill.replicas) replica.stalledUntilMs = time.nowMs + 700;
    return drill.write();
  };
  const [line] = await slowRequestsOf(stall, { HALO_SERVER_TIMING: "off" });
  expect(line.causes).toEqual(["slow_storage"]);
  expect(line.replicaMs).toBeGreaterThan(600);
});
