// The verdict of a chaos run is good only if no check found a problem.

import { expect, test } from "vitest";
import { judge } from "../../../../verification/checkers/judge.ts";
import { planEpisodes } from "../../../chaos/episodes.ts";
import { figuresOf } from "../../../chaos/report.ts";
import type { ChaosRun } from "../../../chaos/run.ts";
import { read, write } from "../../checkers/histories.ts";

const SEED = 1;
const GOOD_HISTORY = [write(0, 1, "a", { result: "created" }), read(2, 3, "a")];
const GOOD: ChaosRun = {
  episodes: planEpisodes(SEED, 60_000, ["weur", "enam", "apac"]),
  judgement: judge(GOOD_HISTORY),
  resumedMs: 12.6,
  idlePeriods: [],
  unreadKeys: [],
  unexpected: new Map(),
  seconds: 60,
  judgeSeconds: 0.1,
};

test("the figures of a good run", () => {
  const faults = GOOD.episodes.flatMap((episode) => episode.faults);
  expect(figuresOf(SEED, GOOD, GOOD_HISTORY)).toMatchObject({
    seed: SEED,
    operations: 2,
    faults: faults.length,
    verdict: "good",
    problems: [],
    outcomes: { "strong read ok": 1, "write ok": 1 },
    resumed_ms: 13,
  });
});

test.each<readonly [string, Partial<ChaosRun>]>([
  ["writes did not resume", { resumedMs: undefined }],
  ["the final read of k", { unreadKeys: ["k"] }],
  ["2 × an answer that no fault explains: read: 500", { unexpected: new Map([["read: 500", 2]]) }],
  ["there is no operation", { judgement: judge([]) }],
  ["no acknowledged write lost: 1 violations", { judgement: judge([write(0, 1, "a"), read(2, 3, null)]) }],
  ["no strong read followed", { judgement: judge([write(0, 1, "a")]) }],
  ["undecided", { judgement: judge(GOOD_HISTORY, 1) }],
])("is bad where %s", (problem, change) => {
  const { verdict, problems } = figuresOf(SEED, { ...GOOD, ...change }, GOOD_HISTORY);
  expect(verdict).toBe("bad");
  expect(problems.join("\n")).toContain(problem);
});
