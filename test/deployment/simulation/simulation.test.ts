// A fixed batch of whole deployments: a few in `npm test`, and all in the gate. The nightly workflow tries fresh seeds.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { sweepBelow } from "../../support/effort.ts";
import { failureText } from "./report.ts";
import { simulateDeployment } from "./simulation.ts";

const SEEDS = 100;

test.for(sweepBelow(SEEDS))("seed %i keeps every promise", async (seed) => {
  const report = await simulateDeployment(seed);
  expect(report.failures.length, failureText(report)).toBe(0);
});

test("a seed has the same trace in a new process as after other runs", async () => {
  const { traceHash } = await simulateDeployment(1);
  const main = fileURLToPath(new URL("main.ts", import.meta.url));
  const printed = execFileSync(process.execPath, [main, "--seed", "1"], { encoding: "utf8", maxBuffer: 2 ** 28 });
  expect(printed.trimEnd().split("\n").at(-1)).toBe(`Trace: ${traceHash}`);
});
