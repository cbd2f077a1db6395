// The last line and the exit status of `.ci/run`, with a stand-in for npm.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { projectRoot } from "../../tools/local/project.ts";
import config from "../../vitest.config.ts";

/** `npm test` runs the commands in PLAIN or FULL. Each of the four other steps passes, and counts as one test. */
const GATE = `
npm() {
  if [[ $1 != test ]]; then return; fi
  if printenv TEST_EFFORT >/dev/null; then eval "$FULL"; else eval "$PLAIN"; fi
}
promtool() { :; }
env() { export "$1"; shift; "$@"; }
source "$0"`;

const RUNS = {
  passes: "echo '  Tests  10 passed (10)'",
  fails: "echo '  Tests  2 failed | 8 passed (10)'; false",
  "fails outside of a test": "echo '  Tests  10 passed (10)'; false",
  crashes: "false",
};

test.for([
  ["passes", "passes", "14 passed, 0 failed", 0],
  ["passes", "fails", "12 passed, 2 failed", 1],
  ["passes", "crashes", "4 passed, 1 failed", 1],
  ["fails", "fails", "12 passed, 2 failed", 1],
  ["fails", "passes", "14 passed, 2 failed", 1],
  ["fails outside of a test", "passes", "14 passed, 1 failed", 1],
  ["crashes", "passes", "14 passed, 1 failed", 1],
] as const)("if the plain run %s and the full run %s, the gate ends with %s", ([plain, full, line, exitStatus]) => {
  const env = { PATH: process.env.PATH, PLAIN: RUNS[plain], FULL: RUNS[full] };
  const { stdout, status } = spawnSync("bash", ["-c", GATE, path.join(projectRoot, ".ci/run")], {
    env,
    encoding: "utf8",
  });
  expect([stdout.trimEnd().split("\n").at(-1), status]).toEqual([line, exitStatus]);
});

test("the full run has every project of vitest.config.ts", () => {
  const { scripts } = JSON.parse(readFileSync(path.join(projectRoot, "package.json"), "utf8"));
  const { stderr } = spawnSync("bash", ["-c", GATE, path.join(projectRoot, ".ci/run")], {
    env: { PATH: process.env.PATH, PLAIN: RUNS.passes, FULL: `echo ${scripts.test} "$@" >&2` },
    encoding: "utf8",
  });
  const projects = config.test?.projects as { test: { name: string } }[];
  expect(new Set(stderr.match(/(?<=--project )\w+/g))).toEqual(new Set(projects.map((project) => project.test.name)));
});

test("the gate fails before its first step if promtool is missing and cannot be downloaded", () => {
  const script = `command() { [[ $2 != promtool ]]; }; apt-get() { return 100; }; ${GATE}`;
  const { stdout, status } = spawnSync("bash", ["-c", script, path.join(projectRoot, ".ci/run")], {
    env: { PATH: process.env.PATH, PLAIN: RUNS.passes, FULL: RUNS.passes },
    encoding: "utf8",
  });
  expect([stdout, status]).toEqual(["", 100]);
});
