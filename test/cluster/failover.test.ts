// The failover demo with few rounds: three machines and two edges as processes, a sample of the data set, a mixed load,
// and every kind of failure once. What the run saw is asserted promise by promise. The length of the gaps depends on the
// machine, so only `npm run chaos` and the simulator limit it.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { describeCluster } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { startDistantCluster } from "../chaos/distant-cluster.ts";
import { readCities } from "../chaos/failover/data-set.ts";
import { isClearRefusal } from "../chaos/failover/minority.ts";
import { type FailoverFigures, type FailoverRun, figuresOf } from "../chaos/failover/report.ts";
import type { Failure } from "../chaos/failover/rounds.ts";
import { runFailover } from "../chaos/failover/run.ts";
import { measuredRoundTripMs } from "../support/measured-round-trips.ts";

const FAILURES: readonly Failure[] = ["kill", "freeze", "workerd"];
const RECORDS = 1_000;
const RUN_TIMEOUT_MS = 240_000;

describe("a cluster of three machines under load, killed, frozen and reduced to one", () => {
  let cluster: RegionCluster | undefined;
  let run: FailoverRun;
  let figures: FailoverFigures;

  beforeAll(async () => {
    ({ cluster } = await startDistantCluster("home", 2));
    try {
      run = await runFailover(cluster, { records: await readCities(RECORDS), failures: FAILURES });
    } catch (error) {
      console.error(cluster.url, cluster.runDir, await describeCluster(cluster), cluster.logTails());
      throw error;
    }
    figures = figuresOf(run);
  }, RUN_TIMEOUT_MS);

  afterAll(async () => {
    await cluster?.stop();
  });

  test("writes and reads of every level resume after each failure", () => {
    // A round ends only when every shard has answered each kind of request again.
    expect(run.rounds.map((round) => round.failure)).toEqual(FAILURES);
    expect(figures.records).toBe(RECORDS);
    expect(figures.writes).toBeGreaterThan(0);
  });

  test("a client on another continent waits for at least one round trip", () => {
    const [home, away] = figures.edges;
    expect([home?.region, away?.region]).toEqual(["weur", "enam"]);
    expect(away?.strong_get_ms).toBeGreaterThanOrEqual(measuredRoundTripMs("weur", "enam"));
  });

  test("no acknowledged write is lost, whatever failed after it", () => {
    expect(figures.acknowledged_lost, run.history.told.join("\n")).toBe(0);
  });

  test("no strong read misses a write that was acknowledged before it began", () => {
    expect(figures.stale_strong_reads, run.history.told.join("\n")).toBe(0);
  });

  test("bounded reads keep their bound", () => {
    expect(figures.stale_lower_reads, run.history.told.join("\n")).toBe(0);
    expect(figures.invented_reads, run.history.told.join("\n")).toBe(0);
  });

  test("no write is answered in a way that no failure explains", () => {
    expect(figures.unexpected_answers, run.history.told.join("\n")).toBe(0);
  });

  test("one machine of three refuses writes with a clear 503 and acknowledges none", () => {
    for (const refusal of figures.minority_refusals) expect(refusal).toSatisfy(isClearRefusal);
    expect(figures.minority_refusals).toHaveLength(2);
    expect(figures.acknowledged_by_minority, run.history.told.join("\n")).toBe(0);
  });
});
