// The table of failover beside etcd.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { PAGE } from "../../../bench/cluster/pages.ts";
import { failoverTable, withFailover } from "../../../bench/peers/failover/table.ts";

const ROW = {
  title: "A store",
  gaps_ms: { kill: [1_300, 100, 200], freeze: [500, 400, 900] },
  rates: [10, 2_000.4, 3_000],
  acknowledged_writes: 4_321,
  lost_keys: ["a", "b"],
};
const FIGURES = { rows: [ROW], faults: 3, writers: 32, cores: 2, etcd: "9.8.7" };

test("the table has the median and longest gaps, the median rate, the losses and the version of etcd", () => {
  expect(failoverTable(FIGURES)).toContain("| A store | 200 ms (1,300) | 500 ms (900) | 2,000 | 4,321 | 2 |");
  expect(failoverTable(FIGURES)).toContain("etcd is 9.8.7.");
});

test("the benchmarks page has a place for the table, and a recording replaces the previous one", () => {
  const page = readFileSync(PAGE, "utf8");
  const earlier = withFailover(page, { ...FIGURES, etcd: "1.2.3" });
  expect(withFailover(page, FIGURES)).toContain(failoverTable(FIGURES));
  expect(withFailover(earlier, FIGURES)).toBe(withFailover(page, FIGURES));
});
