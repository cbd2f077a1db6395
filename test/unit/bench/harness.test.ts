import { CommanderError } from "commander";
import { describe, expect, it } from "vitest";
import { figuresOf, judgeRatios, OPTIONS, summarize, tableOf } from "../../../bench/compare.ts";
import { amount, command, flag, parse, text, whole } from "../../../bench/harness/command.ts";
import { Laps } from "../../../bench/harness/contender.ts";
import { assertRealDisk } from "../../../bench/harness/environment.ts";
import { selectPaths } from "../../../bench/harness/paths.ts";
import { cpuSecondsFrom, cpuSecondsOf, cpuSecondsOfThreads } from "../../../bench/harness/processes.ts";
import { align, median, percentile, ratioSpread, spread } from "../../../bench/harness/statistics.ts";
import { workOf, workSince } from "../../../bench/harness/system.ts";
import { verdictLine } from "../../../bench/harness/targets.ts";
import { DATA } from "../../../bench/mixes/catalogue.ts";
import { KEY_PATHS } from "../../../bench/mixes/dialect.ts";
import { Mix } from "../../../bench/mixes/mix.ts";
import type { LoadResult } from "../../../tools/load/workload.ts";
import { httpServer } from "./servers.ts";

function loadOf(rps: number): LoadResult {
  return { count: rps, errors: 0, errorSamples: [], seconds: 1, rps, p50Ms: 1, p99Ms: 2, maxMs: 3, cpuSeconds: 0.1 };
}

describe("statistics", () => {
  it("return the middle value, or the mean of the two middle ones", () => {
    expect(median([3, 1, 2])).toBe(2);
    expect(median([4, 1, 3, 2])).toBe(2.5);
    expect(median([10, 9])).toBe(9.5);
    expect(median([])).toBeNaN();
  });

  it("return median, minimum and maximum", () => {
    expect(spread([5, 1, 9])).toEqual({ median: 5, min: 1, max: 9 });
  });

  it("use the nearest rank for percentiles: of 50 values, the 99th is the highest", () => {
    const values = Array.from({ length: 50 }, (_, at) => 50 - at);
    expect([percentile(values, 0.99), percentile(values, 0.5), percentile([], 0.5)]).toEqual([50, 25, Number.NaN]);
  });

  it("compute ratios within a round, so that a slower machine does not change them", () => {
    expect(ratioSpread([200, 20, 2], [100, 10, 1])).toEqual({ median: 2, min: 2, max: 2 });
    expect(() => ratioSpread([1, 2], [1])).toThrow("every round");
  });

  it("are printed in columns, with numbers aligned right on request", () => {
    const rows = [
      ["a", "10", "x"],
      ["long", "9", ""],
    ];
    expect(align(rows)).toBe("a     10  x\nlong  9");
    expect(align(rows, "right")).toBe("a     10  x\nlong   9");
  });
});

describe("the comparison", () => {
  const RATES = {
    bare_row_write: [1_000, 500],
    put: [1_100, 700],
    naive_put: [400, 200],
    bare_read: [4_000, 4_000],
    strong_get: [3_000, 3_000],
  };

  /** Each request costs 1 ms of CPU time. Ten requests share a batch with 3 rows and 2 calls. */
  function lapsOf(rates: Partial<typeof RATES>): Laps {
    const laps = new Laps();
    const workload = () => ({ next: () => undefined, check: () => undefined });
    for (const [id, values] of Object.entries(rates)) {
      const contender = { id, title: id, target: { url: "http://h" }, pids: [], connections: 1, workload };
      for (const rps of values) {
        const work = { batches: rps / 10, calls: rps / 5, rows: (rps / 10) * 3 };
        laps.add(contender, { load: loadOf(rps), cpuSeconds: rps / 1_000, work });
      }
    }
    return laps;
  }
  const laps = lapsOf(RATES);
  const summaries = Object.fromEntries(
    selectPaths(Object.keys(RATES)).map((path) => [path.id, summarize(path, laps, laps)]),
  );

  it("judges a bar by the median ratio, and calls it not measured if one of the paths did not run", () => {
    expect(judgeRatios(laps).map(verdictLine)).toEqual([
      ["met", expect.any(String), "1.25 (1.10–1.40) ×", "at least 1", ""],
      ["met", expect.any(String), "3.13 (2.75–3.50) ×", "at least 3", ""],
      ["missed", expect.any(String), "0.75 ×", "at least 0.8", ""],
    ]);
    expect(judgeRatios(lapsOf({ put: [1] })).every(({ state }) => state === "not measured")).toBe(true);
  });

  it("divides CPU time, calls and rows by the requests", () => {
    expect(summaries.put).toMatchObject({ cpu_us: 1_000, rpcs_per_op: 0.2, rows_per_op: 0.3, per_batch: 10 });
    expect(summaries.naive_put).toMatchObject({ rpcs_per_op: 2, rows_per_op: 3 });
    expect(tableOf(Object.values(summaries)).split("\n")).toHaveLength(6);
  });

  it("writes the documented keys", () => {
    expect(JSON.parse(JSON.stringify(figuresOf(summaries, judgeRatios(laps))))).toMatchObject({
      ratios: { put_vs_bare_row_write: 1.25, put_vs_naive: 3.125, strong_get_vs_bare_read: 0.75 },
      cpu_us: { put: 1_000, bare_row_write: 1_000 },
      ...{ rows_per_put: 0.3, rpcs_per_put: 0.2, puts_per_batch: 10 },
      bars: { put_vs_naive: { least: 3, met: true }, strong_get_vs_bare_read: { least: 0.8, met: false } },
      paths: {
        put: {
          rps: { median: 900, min: 700, max: 1_100 },
          ratio: { median: 1.25, min: 1.1, max: 1.4, baseline: "bare_row_write" },
          ...{ p50_ms: 1, p99_ms: 2, open_loop: { p50_ms: 1, p99_ms: 2, max_ms: 3 } },
          ...{ generator_cpu_us: expect.any(Number), rpcs_per_op: 0.2, rows_per_op: 0.3 },
        },
      },
    });
  });
});

describe("the measurement of processes and replicas", () => {
  it("reads the CPU time of a process with parentheses in its name", () => {
    expect(cpuSecondsFrom("7 (a) S 1 (b) R 1 1 1 0 -1 0 0 0 0 0 250 50 0 0 20 0")).toBe(3);
    expect(() => cpuSecondsFrom("7 (a) R 1")).toThrow("not as expected");
  });

  it("reads the CPU time of this process", () => {
    expect(cpuSecondsOf([process.pid])).toBeGreaterThan(0);
  });

  it("reads the CPU time of this process's threads, which grows, and is at most that of the process", () => {
    const before = cpuSecondsOfThreads([process.pid]);
    const own = process.cpuUsage();
    while (process.cpuUsage(own).user < 20_000) Math.sqrt(2);
    expect(cpuSecondsOfThreads([process.pid]) - before).toBeGreaterThan(0.01);
    const { user, system } = process.cpuUsage();
    expect(before).toBeLessThanOrEqual((user + system) / 1e6);
  });

  it("adds up the work of replicas, and refuses counters that decreased", () => {
    const replica = { rowsOwed: 0 };
    const of = (calls: number) => ({ ...replica, counters: { rpcs_sent: calls, batches: 1, rows_written: 5 } });
    const [before, after] = [workOf([of(1), of(2)]), workOf([of(4), of(5)])];
    expect(before).toEqual({ rows: 10, calls: 3, batches: 2 });
    expect(workSince(before, after)).toEqual({ rows: 0, calls: 6, batches: 0 });
    expect(() => workSince(after, before)).toThrow("restarted");
  });

  it("counts rows that are still due like written ones, so that a checkpoint does not change the sum", () => {
    const before = { counters: { rows_written: 100 }, rowsOwed: 0.5 };
    const after = { counters: { rows_written: 100.5 }, rowsOwed: 0 };
    expect(workOf([after]).rows).toBe(workOf([before]).rows);
  });

  it("refuses a file system in memory", () => {
    const machine = { cpu: "c", cores: 2, memory_gib: 1, kernel: "k", load_average: 0, fsync_ms: 1 };
    expect(() => assertRealDisk({ ...machine, filesystem: "ext4" })).not.toThrow();
    expect(() => assertRealDisk({ ...machine, filesystem: "tmpfs" })).toThrow("choose a disk with --dir");
  });
});

describe("loading", () => {
  it("uses fewer connections if the system sheds requests, until every key is written", async () => {
    let [underWay, mostTaken, shed] = [0, 0, 0];
    const taken = new Set<string>();
    const target = await httpServer((request, response) => {
      underWay += 1;
      const isTaken = underWay <= 20;
      if (isTaken) {
        taken.add(request.url ?? "");
        mostTaken = Math.max(mostTaken, underWay);
      }
      if (!isTaken) shed += 1;
      request.resume().on("end", () =>
        setImmediate(() => {
          underWay -= 1;
          response.writeHead(isTaken ? 201 : 503, { "Retry-After": "0" }).end();
        }),
      );
    });
    await new Mix({ ...DATA, keys: 2_000 }, { dialect: KEY_PATHS }).load({ name: "shedding", target });
    expect(taken.size).toBe(2_000);
    expect(shed).toBeGreaterThan(0);
    expect(mostTaken).toBeGreaterThan(4);
  });
});

describe("a command line", () => {
  const options = {
    quick: flag("short"),
    rounds: whole(5, "of each"),
    putRate: amount(undefined, "a second"),
    paths: text("A,B", "only these"),
  };

  it("returns the given options, and defaults for all others", () => {
    expect(parse("", options, [])).toEqual({ quick: false, rounds: 5, putRate: undefined, paths: undefined });
    expect(parse("", options, ["--quick", "--put-rate", "1.5", "--rounds", "7", "--paths", "put"])).toEqual({
      ...{ quick: true, putRate: 1.5, rounds: 7, paths: "put" },
    });
    expect(parse("", OPTIONS, [])).toMatchObject({ quick: false, connections: 32, getRate: 500, putRate: 150 });
  });

  it.each([["--rounds", "0"], ["--rounds", "1.5"], ["--put-rate", "x"], ["--put-rate", ""], ["--unknown"]])(
    "refuses %s %s",
    (...argv) => {
      expect(() => parse("", options, argv)).toThrow(expect.any(CommanderError));
    },
  );

  it("ends with the status of the command", async () => {
    expect(await command("test", options, ({ rounds }) => rounds)(["--rounds", "3"])).toBe(3);
  });
});
