// The pure parts of the model that `npm start -- --platform` imposes.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parsePlatform, platformConfig } from "../../../tools/local/platform.ts";
import { CallDepth, OpenCalls } from "../../../tools/platform/call-limits.ts";
import { DailyQuotas } from "../../../tools/platform/daily-quotas.ts";
import { profileNamed } from "../../../tools/platform/profiles.ts";
import { settle } from "../../support/manual-clock.ts";

test("a stub inherits the depth of the newest running call, or of an ended one whose background work goes on", () => {
  let hasBackgroundWork = false;
  const depth = new CallDepth(() => hasBackgroundWork);
  expect(depth.current).toBe(1);
  depth.arrive(2);
  const endDeep = depth.arrive(7);
  expect(depth.current).toBe(7);
  endDeep();
  expect(depth.current).toBe(2);

  hasBackgroundWork = true;
  depth.arrive(5)();
  expect(depth.current).toBe(5);
  hasBackgroundWork = false;
  expect(depth.current).toBe(2);
});

test("a call beyond the limit of open calls waits for the end of another, also of one that fails", async () => {
  const calls = new OpenCalls(2);
  const started: number[] = [];
  const ends = [0, 1, 2, 3].map((at) => {
    const end = Promise.withResolvers<void>();
    const call = () => {
      started.push(at);
      return end.promise;
    };
    calls.run(call).catch(() => undefined);
    return end;
  });
  await settle();
  expect(started).toEqual([0, 1]);
  ends[1]?.reject(new Error("lost"));
  await settle();
  expect([started, calls.count]).toEqual([[0, 1, 2], 3]);
});

test("a used-up quota returns at 00:00 UTC, and leaves the others alone", () => {
  let nowMs = Date.UTC(2026, 11, 1, 23, 59, 59, 999);
  const quotas = new DailyQuotas({ ...profileNamed("free"), rowsWrittenPerDay: 3 }, () => nowMs);
  quotas.charge("rowsWrittenPerDay", 2);
  expect(quotas.isUsedUp("rowsWrittenPerDay")).toBe(false);
  quotas.charge("rowsWrittenPerDay", 1);
  expect([quotas.isUsedUp("rowsWrittenPerDay"), quotas.isUsedUp("rowsReadPerDay")]).toEqual([true, false]);
  nowMs++;
  expect(quotas.isUsedUp("rowsWrittenPerDay")).toBe(false);
});

test("--platform takes a name or the file of a self-test, and refuses anything else in one line", async () => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = path.join(directory, "selftest.json");
  expect(parsePlatform("worst")).toEqual(profileNamed("worst"));
  expect(() => parsePlatform("gold")).toThrow(/^--platform is "gold": expected paid, free, worst, or a file/);
  await writeFile(file, JSON.stringify({ checks: [], profile: { callDepthMax: 32 } }));
  expect(parsePlatform(file)).toEqual({ ...profileNamed("paid"), callDepthMax: 32 });
  await writeFile(file, JSON.stringify({ profile: { callDepthMax: 0 } }));
  expect(() => parsePlatform(file)).toThrow(/^[^\n]*callDepthMax[^\n]*$/);
});

test("under the free profile a shard has one voter, unless an option says otherwise", () => {
  expect(platformConfig({}, profileNamed("free")).cluster.replicas).toBe(1);
  expect(platformConfig({ replicas: 3 }, profileNamed("free")).cluster.replicas).toBe(3);
  expect(platformConfig({}, profileNamed("paid")).cluster.replicas).toBe(3);
});
