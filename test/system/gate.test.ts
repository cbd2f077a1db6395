// The steps, the last line and the exit status of `.ci/run`, with a stand-in for npm. Also how CI judges its jobs.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { projectRoot } from "../../tools/local/project.ts";
import config from "../../vitest.config.ts";

/** `npm test` runs the commands in PLAIN or FULL. Each of the five other steps passes, and counts as one test. */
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
  ["passes", "passes", "15 passed, 0 failed", 0],
  ["passes", "fails", "13 passed, 2 failed", 1],
  ["passes", "crashes", "5 passed, 1 failed", 1],
  ["fails", "fails", "13 passed, 2 failed", 1],
  ["fails", "passes", "15 passed, 2 failed", 1],
  ["fails outside of a test", "passes", "15 passed, 1 failed", 1],
  ["crashes", "passes", "15 passed, 1 failed", 1],
] as const)("if the plain run %s and the full run %s, the gate ends with %s", ([plain, full, line, exitStatus]) => {
  const env = { PATH: process.env.PATH, PLAIN: RUNS[plain], FULL: RUNS[full] };
  const { stdout, status } = spawnSync("bash", ["--norc", "-c", GATE, path.join(projectRoot, ".ci/run")], {
    env,
    encoding: "utf8",
  });
  expect([stdout.trimEnd().split("\n").at(-1), status]).toEqual([line, exitStatus]);
});

test("the gate runs every project of vitest.config.ts at full effort", () => {
  const { scripts } = JSON.parse(readFileSync(path.join(projectRoot, "package.json"), "utf8"));
  const atFullEffort = runGate([]).calls.flatMap((call) => /^TEST_EFFORT=1 npm (?:run )?(\S+)/.exec(call)?.[1] ?? []);
  const run = atFullEffort.flatMap((name) => scripts[name].match(/(?<=--project )\w+/g) ?? []);
  const projects = config.test?.projects as { test: { name: string } }[];
  expect(new Set(run)).toEqual(new Set(projects.map((project) => project.test.name)));
});

test("the gate fails before its first step if promtool is missing and cannot be downloaded", () => {
  const script = `command() { [[ $2 != promtool ]]; }; apt-get() { return 100; }; ${GATE}`;
  const { stdout, status } = spawnSync("bash", ["--norc", "-c", script, path.join(projectRoot, ".ci/run")], {
    env: { PATH: process.env.PATH, PLAIN: RUNS.passes, FULL: RUNS.passes },
    encoding: "utf8",
  });
  expect([stdout, status]).toEqual(["", 100]);
});

/** Also returns the calls of npm. Each call passes, unless its arguments are `failing`. */
function runGate(args: readonly string[], { failing = "", hasPromtool = true } = {}) {
  const script = `
    npm() { echo "called: \${TEST_EFFORT:+TEST_EFFORT=$TEST_EFFORT }npm $*"; [[ $* != "$FAILING" ]]; }
    apt-get() { return 100; }
    command() { [[ $2 != promtool ]] || ${hasPromtool}; }
    env() { export "$1"; shift; "$@"; }
    source "$0"`;
  const { stdout, stderr, status } = spawnSync(
    "bash",
    ["--norc", "-c", script, path.join(projectRoot, ".ci/run"), ...args],
    {
      env: { PATH: process.env.PATH, FAILING: failing },
      encoding: "utf8",
    },
  );
  const lines = stdout.trimEnd().split("\n");
  return { calls: stdout.match(/(?<=^called: ).*/gm) ?? [], lines, last: lines.at(-1), stderr, status };
}

describe("the steps", () => {
  const CALLS = [
    "npm run check",
    "npm test",
    "TEST_EFFORT=1 npm test",
    "TEST_EFFORT=1 npm run test:integration",
    "TEST_EFFORT=1 npm run test:deployment",
    "npm run bench -- guard",
    "npm run docs:build",
  ];
  const listed = () => runGate(["--list"]).lines;

  test("all run after one install if none is named, also after a failure", () => {
    expect(runGate([], { failing: "run check" })).toMatchObject({
      calls: ["npm ci", ...CALLS],
      last: "5 passed, 1 failed",
      status: 1,
    });
  });

  test("count a failure of the deployment tests, which run beside the integration tests", () => {
    expect(runGate([], { failing: "run test:deployment" })).toMatchObject({ last: "5 passed, 1 failed", status: 1 });
  });

  test("are listed without an install", () => expect(runGate(["--list"])).toMatchObject({ calls: [], status: 0 }));

  test("each run alone under their listed name, and together are the whole gate", () => {
    expect(listed().map((name) => runGate([name]))).toMatchObject(
      CALLS.map((call) => ({ calls: ["npm ci", call], last: "1 passed, 0 failed", status: 0 })),
    );
  });

  test("each fail alone if their command fails", () => {
    const runs = listed().map((name, at) => runGate([name], { failing: CALLS[at]?.split("npm ")[1] }));
    expect(runs).toMatchObject(CALLS.map(() => ({ last: "0 passed, 1 failed", status: 1 })));
  });

  test("need no promtool, except for the integration tests", () => {
    expect(listed().filter((name) => runGate([name], { hasPromtool: false }).status !== 0)).toEqual(["integration"]);
  });

  test.for(["none", "", "@", "check docs", "--list docs"])("are not started by %j", (words) => {
    const stderr = `Unknown step "${words}". Name one of these, or none to run all: ${listed().join(" ")}\n`;
    expect(runGate(words.split(" "))).toMatchObject({ calls: [], stderr, status: 2 });
  });
});

test("on GitHub, the job `gate` is never skipped, and passes only if the jobs of all steps have passed", () => {
  const workflow = readFileSync(path.join(projectRoot, ".github/workflows/ci.yml"), "utf8");
  const job = /^ {2}gate:\n(?: {4}.*\n)+/m.exec(workflow)?.[0] ?? "";
  expect(job).toMatch(/^ {4}needs: step$.*^ {4}if: always\(\)$.*RESULT: \$\{\{ needs\.step\.result \}\}$/ms);
  const script = /(?<= run: ).*/.exec(job)?.[0] ?? "";
  const passes = (RESULT: string) =>
    spawnSync("bash", ["--norc", "-c", script], { env: { PATH: process.env.PATH, RESULT } }).status === 0;
  expect(["success", "failure", "cancelled", "skipped"].filter(passes)).toEqual(["success"]);
});
