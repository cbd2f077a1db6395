import { describe, expect, it } from "vitest";
import { findKnee } from "../../../bench/all/knee.ts";
import { OPTIONS, sizeOf } from "../../../bench/all/main.ts";
import { kvPerMillion, moneyPerMillion } from "../../../bench/all/money.ts";
import { PARTS } from "../../../bench/all/parts/index.ts";
import { plots } from "../../../bench/all/plots.ts";
import { BARS, isGood, jsonOf, type PartReport, parseReports, verdictsOf } from "../../../bench/all/results.ts";
import { tableMarkdown } from "../../../bench/all/table.ts";
import tried from "../../../bench/all/tried.json" with { type: "json" };
import { parse, selected } from "../../../bench/harness/command.ts";
import { type Contender, Laps, rps } from "../../../bench/harness/contender.ts";
import { judge, verdictLine } from "../../../bench/harness/targets.ts";
import type { LoadResult } from "../../../tools/load/workload.ts";

const single = (value: number) => ({ median: value, min: value, max: value });

function reportOf(part: Partial<PartReport>): PartReport {
  const machine = { cpu: "c", cores: 2, memory_gib: 1, kernel: "k", load_average: 0, filesystem: "ext4", fsync_ms: 1 };
  const size = {
    ...{ rounds: 1, seconds: 1, warmupSeconds: 1, soakSeconds: 1, kills: 1, records: 1, manyKeys: 1, bisections: 1 },
    wakes: 1,
  };
  const facts = { machine, versions: { workerd: "1" }, commit: "abc", command: "npm run bench -- --all", size };
  return { ...facts, seconds: 1, errors: 0, error_samples: [], figures: {}, findings: {}, ...part };
}

function loadOf(rate: number): LoadResult {
  return {
    count: rate,
    errors: 0,
    errorSamples: [],
    seconds: 1,
    rps: rate,
    p50Ms: 1,
    p99Ms: 2,
    maxMs: 3,
    cpuSeconds: 0.1,
  };
}

describe("the bars", () => {
  it("have unique names", () => {
    expect(new Set(BARS.map(({ id }) => id)).size).toBe(BARS.length);
  });

  it("are met exactly at the bound, missed beyond it, and not measured without a figure", () => {
    const states = (findings: Parameters<typeof judge>[1]) =>
      Object.fromEntries(judge(BARS, findings).map(({ id, state }) => [id, state]));
    expect(states({ put_vs_naive: { value: single(4) }, bundle_kb: { value: single(300) } })).toMatchObject({
      put_vs_naive: "met",
      bundle_kb: "met",
      near_cache_hit_vs_constant: "not measured",
    });
    expect(states({ put_vs_naive: { value: single(3.9) }, bundle_kb: { value: single(300.1) } })).toMatchObject({
      put_vs_naive: "missed",
      bundle_kb: "missed",
    });
    expect(states({ put_vs_naive: { value: single(Number.NaN) }, bundle_kb: { reason: "no wrangler" } })).toMatchObject(
      {
        put_vs_naive: "not measured",
        bundle_kb: "not measured",
      },
    );
  });

  it("print the figure and the bound, or the reason for a missing figure", () => {
    const [met] = judge(BARS, {
      near_cache_hit_vs_constant: { value: { median: 0.95, min: 0.9, max: 1 }, note: "99 % from NearCache" },
    });
    if (met === undefined) throw new Error("no bar");
    expect(verdictLine(met)).toEqual([
      "met",
      "NearCache hit ÷ constant Worker",
      "0.95 (0.90–1) ×",
      "at least 0.9",
      "99 % from NearCache",
    ]);
    expect(verdictLine({ ...met, state: "not measured", finding: { reason: "no time" } }).at(-1)).toBe("no time");
  });
});

describe("the results", () => {
  const throughput = reportOf({ findings: { put_vs_naive: { value: single(5) } } });

  it("keep parts of an earlier run, except those that ran again", () => {
    const written = jsonOf({ throughput, bundle: reportOf({ findings: { bundle_kb: { value: single(400) } } }) });
    const before = parseReports(JSON.stringify(written));
    const parts = { ...before, bundle: reportOf({ findings: { bundle_kb: { value: single(200) } } }) };
    const { bars } = JSON.parse(JSON.stringify(jsonOf(parts)));
    expect([bars.put_vs_naive.state, bars.put_vs_naive.median]).toEqual(["met", 5]);
    expect([bars.bundle_kb.state, bars.bundle_kb.median]).toEqual(["met", 200]);
    expect(bars.many_keys_get).toEqual({
      state: "not measured",
      least: 0.85,
      unit: "×",
      reason: 'part "million" did not run',
    });
  });

  it("are good if no bar is missed, no reply was wrong and no part failed", () => {
    expect(isGood({ throughput })).toBe(true);
    expect(isGood({ throughput: { ...throughput, errors: 1 } })).toBe(false);
    expect(isGood({ throughput: { ...throughput, failure: "no majority" } })).toBe(false);
    expect(isGood({ throughput: reportOf({ findings: { put_vs_naive: { value: single(1) } } }) })).toBe(false);
  });

  it("refuse a file of another kind", () => {
    expect(() => parseReports("{}")).toThrow("has no parts");
    const old = jsonOf({ a: reportOf({ findings: { old_bar: { value: single(1) } } }) });
    expect(() => parseReports(JSON.stringify(old))).toThrow("old_bar");
  });

  it("are drawn with commit and command, without parts that did not run", () => {
    const drawn = plots({ throughput: { ...throughput, figures: { paths: lapsOf([100], [50]).summary() } } });
    expect(Object.keys(drawn)).toEqual(["throughput"]);
    expect(drawn.throughput).toMatch(/^<svg/);
    expect(drawn.throughput).toContain("Halo, PUT");
    expect(drawn.throughput).toContain("npm run bench -- --all");
    expect(verdictsOf({}).every(({ state }) => state === "not measured")).toBe(true);
  });
});

function contenderOf(id: string, title: string): Contender {
  const target = { url: "http://127.0.0.1:1" };
  const workload = () => ({ next: () => undefined, check: () => undefined });
  return { id, title, target, pids: [], connections: 1, workload };
}

function lapsOf(own: readonly number[], others: readonly number[]): Laps {
  const laps = new Laps();
  for (const rate of own) laps.add(contenderOf("put", "Halo, PUT"), { load: loadOf(rate), cpuSeconds: rate / 1_000 });
  for (const rate of others) laps.add(contenderOf("row", "Row"), { load: loadOf(rate), cpuSeconds: rate / 1_000 });
  return laps;
}

describe("laps", () => {
  it("are compared within each round", () => {
    expect(lapsOf([100, 10], [50, 5]).ratio("put", "row", rps)).toEqual(single(2));
    expect(lapsOf([100], []).ratio("put", "row", rps)).toBeUndefined();
    expect(() => lapsOf([100, 10], [50]).ratio("put", "row", rps)).toThrow("every round");
  });
});

describe("the search for the knee", () => {
  /** Serves up to `capacity` requests per second in time, and further ones late. */
  const server = (capacity: number) => async (ratePerSecond: number) => ({
    ratePerSecond,
    p99Ms: ratePerSecond <= capacity ? 5 : 5_000,
    achieved: Math.min(ratePerSecond, capacity),
  });

  it("doubles until a rate is not served in time, then halves the distance", async () => {
    const knee = await findKnee(server(1_000), { startPerSecond: 100, bisections: 5, maxPerSecond: 100_000 });
    expect(knee.attempts.slice(0, 5).map(({ ratePerSecond }) => ratePerSecond)).toEqual([100, 200, 400, 800, 1_600]);
    expect(knee.ratePerSecond).toBeGreaterThan(950);
    expect(knee.ratePerSecond).toBeLessThanOrEqual(1_000);
  });

  it("finds a knee below the first rate, and stops at the highest allowed rate", async () => {
    const options = { startPerSecond: 100, bisections: 6, maxPerSecond: 400 };
    const low = await findKnee(server(30), options);
    expect(low.ratePerSecond).toBeGreaterThan(20);
    expect(low.ratePerSecond).toBeLessThanOrEqual(32);
    const high = await findKnee(server(Number.POSITIVE_INFINITY), options);
    expect([high.ratePerSecond, high.attempts.length]).toEqual([400, 3]);
  });

  it("repeats a rate that failed, and ends only if it fails twice", async () => {
    let calls = 0;
    const pausing = async (ratePerSecond: number) => {
      calls += 1;
      return { ratePerSecond, p99Ms: calls % 2 === 0 ? 5_000 : 5, achieved: ratePerSecond };
    };
    const knee = await findKnee(pausing, { startPerSecond: 100, bisections: 2, maxPerSecond: 400 });
    expect(knee.ratePerSecond).toBe(400);
  });

  it("treats a rate as not served if many requests are shed", async () => {
    const shedding = async (ratePerSecond: number) => ({
      ratePerSecond,
      p99Ms: 5,
      achieved: Math.min(ratePerSecond, 150),
    });
    const knee = await findKnee(shedding, { startPerSecond: 100, bisections: 4, maxPerSecond: 10_000 });
    expect(knee.ratePerSecond).toBeLessThan(160);
  });
});

describe("the table", () => {
  const bundle = reportOf({ findings: { bundle_kb: { value: single(200) } } });
  const missed = { put_vs_naive: { value: single(3), note: "a | b" } };

  it("shows what was tried for a missed bar, and the machine and commit of every part", () => {
    const markdown = tableMarkdown(
      { throughput: reportOf({ findings: missed }), bundle },
      { ...tried, put_vs_naive: "much" },
      ["bars"],
    );
    const row = (title: string) =>
      markdown
        .split("\n")
        .find((line) => line.includes(title))
        ?.split(/ +\|(?: +|$)/);
    expect(row("PUT, 3 replicas ÷ naive")).toEqual([
      "| PUT, 3 replicas ÷ naive replication",
      ...["at least 4", "3 ×", "**missed**", "a \\| b", "much", ""],
    ]);
    expect(row("Worker bundle")?.slice(2, 4)).toEqual(["200 kB", "met"]);
    expect(row("| throughput")?.slice(-3)).toEqual(["abc", "`npm run bench -- --all`", ""]);
    expect(markdown).toContain("\nc, 2 cores, 1 GiB, Linux k, ext4; workerd 1.\n");
    expect(markdown).toContain("![bars](bars.svg)");
  });

  it("refuses notes about a bar that does not exist", () => {
    expect(() => tableMarkdown({}, { faster: "x" }, [])).toThrow("faster");
    expect(() => tableMarkdown({}, tried, [])).not.toThrow();
  });
});

describe("the money", () => {
  it("equals a sum that was computed by hand", () => {
    const money = moneyPerMillion({
      ...{ operations: 1_000, calls: 100, rowsWritten: 50, cpuSeconds: 0.5, awakeSeconds: 1, objects: 3 },
    });
    expect(money.worker).toBe(0.3);
    expect(money.cpu).toBeCloseTo(0.5 * 0.02);
    expect(money.objects).toBeCloseTo(1.1 * 0.15);
    expect(money.rows).toBeCloseTo(0.05);
    expect(money.duration).toBeCloseTo((3 * 0.128 * 12.5) / 1_000);
    expect(money.total).toBeCloseTo(0.3 + 0.01 + 0.165 + 0.05 + 0.0048);
    expect(kvPerMillion(0.05)).toBeCloseTo(0.3 + 0.475 + 0.25);
  });
});

describe("the command line of --all", () => {
  it("accepts parts and sizes, and refuses unknown names", () => {
    expect(selected(PARTS, undefined, "--only")).toHaveLength(PARTS.length);
    expect(selected(PARTS, ["wake", "rows"], "--only").map(({ id }) => id)).toEqual(["rows", "wake"]);
    expect(() => selected(PARTS, ["nothing"], "--only")).toThrow('there is no "nothing"');
    expect(parse("", OPTIONS, ["--kills", "50"])).toMatchObject({ kills: 50, minutes: 25, smoke: false });
    expect(sizeOf(false, { kills: 50, rounds: undefined })).toMatchObject({ kills: 50, rounds: 3 });
  });

  it("needs less than 25 minutes on an idle machine for all parts", () => {
    expect(PARTS.reduce((sum, part) => sum + part.estimate(sizeOf(false, {})), 0)).toBeLessThan(25 * 60);
  });
});
