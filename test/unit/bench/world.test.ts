import { readFileSync } from "node:fs";
import { afterEach, describe, expect, it } from "vitest";
import { judge } from "../../../bench/harness/targets.ts";
import {
  latencyOf as compared,
  IDEAL,
  REALISTIC,
  shareWithoutMajority,
  TRAFFIC,
} from "../../../bench/world/comparison.ts";
import { PAGE_PARTS } from "../../../bench/world/comparison-report.ts";
import { judgeFaults } from "../../../bench/world/comparison-targets.ts";
import { type UnderFault, underFault } from "../../../bench/world/faults.ts";
import { farthest, nearest, OBJECT_REGIONS, REGIONS, roundTripMs } from "../../../bench/world/map.ts";
import { PEERS } from "../../../bench/world/peers.ts";
import { Planet } from "../../../bench/world/planet.ts";
import { quorumReadsOf } from "../../../bench/world/quorum-reads.ts";
import { projectFile, readRecorded, withFigures } from "../../../bench/world/recording.ts";
import { latencyOf } from "../../../bench/world/scenarios.ts";
import { type Figures, findingsOf, TARGETS } from "../../../bench/world/targets.ts";
import { ALL_KINDS } from "../../../bench/world/user.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { sweep } from "../../support/effort.ts";

describe("the map", () => {
  it("finds the nearest place with objects: from São Paulo it is the east of North America", () => {
    expect([roundTripMs("weur", "oc"), roundTripMs("oc", "weur"), roundTripMs("oc", "oc")]).toEqual([267, 267, 12]);
    expect(REGIONS.map((region) => nearest(region, OBJECT_REGIONS))).toEqual(
      REGIONS.map((region) => (region === "sam" ? "enam" : region)),
    );
    expect(farthest("weur", OBJECT_REGIONS)).toBe("oc");
  });
});

describe("other stores", () => {
  it("take what their formula says", () => {
    const times = Object.fromEntries(PEERS.map(({ name, times }) => [name, times("sam", "weur", 5)]));
    expect(times).toEqual({
      "one Durable Object": { strong: 189, near: 189, put: 194 },
      "D1 with read replication": { strong: 189, near: 120, put: 194 },
      "Workers KV": { strong: undefined, near: 12, put: 125 },
      "Redis with read replicas": { strong: 189, near: 12, put: 189 },
    });
  });
});

describe("the targets", () => {
  const HOME = "weur";
  /** Every request takes its round trip and `extraMs`, except below `strong` where there is a replica. */
  function figures(extraMs: number, replicaRegions: readonly Region[], nearMs = 0): Figures {
    const cell = (region: Region, isNear: boolean) => {
      const ms = isNear ? nearMs : roundTripMs(region, HOME) + extraMs;
      return { p50_ms: ms, p95_ms: ms };
    };
    const row = (region: Region) =>
      ALL_KINDS.map((kind) => {
        const isLocal = !["strong_get", "put"].includes(kind) && replicaRegions.includes(region);
        return [kind, cell(region, isLocal)];
      });
    return {
      home: HOME,
      regions: Object.fromEntries(REGIONS.map((region) => [region, Object.fromEntries(row(region))])),
      costs: {},
      replicaRegions,
      firstReads: Object.fromEntries(replicaRegions.map((region) => [region, cell(region, false)])),
      elections: 0,
      writeGapsMs: [100, 250, 900],
      traffic: { from: "oc", calls_per_read: 0.05, calls_without_reads: 0.04, unread_calls_per_minute: 2 },
    };
  }
  const statesOf = (given: Figures) =>
    Object.fromEntries(judge(TARGETS, findingsOf(given)).map(({ id, state }) => [id, state]));

  it("are met exactly at their limits, and those of missing features are not measured", () => {
    const { near_get, near_first_get, ...others } = statesOf(figures(2, [HOME]));
    expect([near_get, near_first_get]).toEqual(Array(2).fill("not measured"));
    expect(new Set(Object.values(others))).toEqual(new Set(["met", "measured"]));
  });

  it("count the distance to home only for requests that go there", () => {
    expect(statesOf(figures(4.1, [HOME]))).toMatchObject({ far_strong_get: "missed" });
    expect(statesOf(figures(28.1, [HOME]))).toMatchObject({ home_put: "missed" });
    expect(statesOf(figures(2, [HOME, "oc"], 16))).toMatchObject({ near_get: "met" });
    expect(statesOf(figures(10.1, [HOME, "oc"], 16.1))).toMatchObject({ near_get: "missed" });
    const overhead = { value: { median: 2 } };
    expect(findingsOf(figures(2, [HOME, "oc"], 16))).toMatchObject({ far_put: overhead, near_first_get: overhead });
  });

  it("name the region that decides", () => {
    const finding = findingsOf({
      ...figures(2, [HOME]),
      regions: { ...figures(2, [HOME]).regions, apac: figures(9, []).regions.apac },
    });
    expect(finding.far_strong_get).toEqual({ value: { median: 9, min: 9, max: 9 }, note: "from apac" });
  });
});

describe("the comparison", () => {
  const sampling = (puts: number) => ({ clusters: 1, puts, pricedPuts: 1 });

  it.each([
    ["steady", 12],
    ["hibernated", 12 + 10],
    ["cold", 12 + 241],
  ] as const)("gives the plain object the platform's times: %s", async (traffic, getMs) => {
    const { get, put } = await compared("plain_object", IDEAL, TRAFFIC[traffic], sampling(500));
    expect(get.p50_ms / getMs).toBeCloseTo(1, 0.7);
    expect(put.p50_ms / (getMs + 12)).toBeCloseTo(1, 0.7);
  });

  it("gives one voter the same times as the plain object, and three voters a round trip more for a PUT", async () => {
    const putMs = async (store: "halo" | "one_voter") =>
      (await compared(store, IDEAL, TRAFFIC.steady, sampling(15))).put.p50_ms;
    expect((await putMs("one_voter")) / 24).toBeCloseTo(1, 0.5);
    expect((await putMs("halo")) / 36).toBeCloseTo(1, 0.5);
  });

  it("loses the majority of 38 % of shards with the largest data centre, and of at most 3 % after placement", async () => {
    expect(shareWithoutMajority(false)).toBeCloseTo(0.38, 1);
    expect(shareWithoutMajority(true, 300)).toBeLessThanOrEqual(0.03);
    expect((await underFault("unplaced", "data_centre", 6)).failed_share).toBeGreaterThan(0);
    expect((await underFault("halo", "data_centre", 6)).failed_share).toBe(0);
  });

  it("serves the GETs of a hibernated group by quorum reads, even from new isolates", async () => {
    expect(await quorumReadsOf("hibernated", 10)).toMatchObject({ quorum_share: 1, fallback_share: 0 });
  });

  it("adds the start-up time to Halo's cold starts only", async () => {
    const addedMs = async (store: "one_voter" | "plain_object") => {
      const getMs = async (startUpMs: number) =>
        (await compared(store, { ...REALISTIC, startUpMs }, TRAFFIC.cold, sampling(20))).get.p50_ms;
      return (await getMs(100)) - (await getMs(0));
    };
    expect(await addedMs("plain_object")).toBe(0);
    expect((await addedMs("one_voter")) / 100).toBeCloseTo(1, 0.2);
  });

  // A fifth of the requests are PUTs. The requests of the last seconds outlast the fault.
  it.each(
    sweep([
      ["hang", 1],
      ["stall", 0.92],
      ["read_only", 0.19],
      ["rejecting", 0.95],
    ] as const),
  )("fails the requests of a single object under the fault %s", async (fault, share) => {
    expect((await underFault("plain_object", fault, 1)).failed_share).toBeCloseTo(share, 1);
    expect((await underFault("one_voter", fault, 1)).failed_share).toBeGreaterThan(0.15);
  });

  it("judges only the faults that were run, and misses a target for one failed request", () => {
    const of = (figures: Partial<UnderFault>) => {
      const halo = { failed_share: 0, slowest_put_ms: 3_000, get_p99_ms: 10, put_p99_ms: 20, ...figures };
      return { halo, one_voter: halo, plain_object: halo };
    };
    const faults = { none: of({}), errors: of({ get_p99_ms: 20, put_p99_ms: 41 }), hang: of({ failed_share: 1e-4 }) };
    expect(Object.fromEntries(judgeFaults({ faults }).map(({ id, state }) => [id, state]))).toEqual({
      errors_failed: "met",
      errors_get_tail: "met",
      errors_put_tail: "missed",
      hang_failed: "missed",
      hang_put: "met",
    });
  });

  it.each(Object.keys(PAGE_PARTS))("has the recorded figures in %s", (page) => {
    const text = readFileSync(projectFile(page), "utf8");
    expect(text).toBe(withFigures(page, text, readRecorded()));
  });
});

describe("a planet", () => {
  let planet: Planet | undefined;
  afterEach(() => planet?.end());

  it("starts replicas only where objects start, and counts the calls between them", async () => {
    planet = new Planet(["sam"]);
    await planet.serve([{ kind: "put", from: "enam", perSecond: 5 }], 4);
    const { samples, calls, callsWith, rows } = await planet.serve(
      [
        { kind: "eventual_get", from: "sam", perSecond: 20 },
        { kind: "put", from: "enam", perSecond: 5 },
      ],
      5,
    );
    expect([...planet.replicaRegions]).toEqual(["enam"]);
    expect([planet.refusals, planet.unanswered]).toEqual([[], 0]);
    const fromSam = latencyOf(samples, "sam").p50_ms - roundTripMs("sam", "enam");
    expect(fromSam).toBeGreaterThan(0);
    expect(fromSam).toBeLessThan(4);
    const puts = samples.filter(({ kind }) => kind === "put").length;
    // So few requests do not wake the group: each entry goes to one follower, and the next one brings it to the other.
    expect(calls).toBeGreaterThanOrEqual(puts);
    expect(rows).toBeGreaterThan(puts);
    expect([...callsWith]).toEqual([["enam", calls]]);
  });
});
