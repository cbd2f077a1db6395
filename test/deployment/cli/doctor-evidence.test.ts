// What `doctor` advises while calls to replicas fail, for each error of the platform and for an unknown one.

import { describe, expect, test } from "vitest";
import type { Check } from "../../../cli/doctor/check.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const THREE = { HALO_SHARDS: "1", HALO_REPLICAS: "3" };
const ERRORS = { ...PLATFORM_ERRORS, unknown: "Durable Objects are suspended for this account." };
const INTERVENTION = /restart the|replace|repair|recover|lost-region/;

const RUNBOOK = "runbooks/shards.md#shard-down";
const QUOTA = "wait until the daily quota resets";
const LIMIT = "raise the spending limit";
/** The advice for each error. With the runbook, `doctor` must also quote the error. */
const ADVICE: Readonly<Record<keyof typeof ERRORS, string>> = {
  callDepth: RUNBOOK,
  objectCalls: LIMIT,
  subrequests: LIMIT,
  spendingLimit: LIMIT,
  accountLoad: "raise its limit on load",
  databaseFull: RUNBOOK,
  accountFull: RUNBOOK,
  rowsWritten: QUOTA,
  rowsRead: QUOTA,
  objectRequests: QUOTA,
  duration: QUOTA,
  workerRequests: RUNBOOK,
  codeUpdated: RUNBOOK,
  storageReset: RUNBOOK,
  timers: RUNBOOK,
  connectionLost: RUNBOOK,
  unknown: RUNBOOK,
};

type Selector = (to: string) => boolean;
const isSecond: Selector = (to) => to.includes(":s0:r1:");

/** Selects 30% of the calls by a fixed pseudo-random sequence (MINSTD). */
function someCalls(): Selector {
  let state = 12_345;
  return () => {
    state = (state * 48_271) % 0x7fff_ffff;
    return state % 10 < 3;
  };
}

function failCalls({ deployment }: Cluster, fails: Selector, error: Error): void {
  deployment.onCall = ({ to }) => (fails(to) ? Promise.reject(error) : undefined);
}

/** Runs `doctor` several times, and returns its output and all its advice. */
async function doctor(cluster: Cluster, runs = 1) {
  const checks: Check[] = [];
  for (let run = 0; run < runs; run++)
    checks.push(...JSON.parse((await cluster.time.until(runCli(cluster, ["doctor", "--json"]))).stdout).checks);
  // An error that Halo does not know is logged as unexpected.
  const { log } = cluster.deployment;
  log.push(...log.splice(0).filter((line) => !line.includes('"unexpected_error"')));
  return {
    text: checks.map(({ text }) => text).join("\n"),
    advice: checks.flatMap(({ advice }) => advice ?? []).join("\n"),
  };
}

describe.each([
  { calls: "all calls", select: (): Selector => () => true, runs: 1 },
  { calls: "30% of the calls", select: someCalls, runs: 5 },
  { calls: "the calls to one replica", select: () => isSecond, runs: 1 },
])("if $calls fail", ({ select, runs }) => {
  test.each(Object.keys(ERRORS) as (keyof typeof ERRORS)[])("with %s, `doctor` advises no intervention", (name) =>
    withCluster(THREE, async (cluster) => {
      await cluster.halo.set("key", 1);
      failCalls(cluster, select(), new Error(ERRORS[name]));
      const { text, advice } = await doctor(cluster, runs);
      expect(advice).not.toMatch(INTERVENTION);
      expect(advice).toContain(ADVICE[name]);
      if (ADVICE[name] === RUNBOOK) expect(text).toContain(ERRORS[name]);
    }),
  );
});

test.each([
  { error: "connectionLost", advice: "replica replace 0 1`" },
  { error: "accountLoad", advice: ADVICE.accountLoad },
] as const)("after a health check has missed a replica with $error, the advice has $advice", ({ error, advice }) =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    failCalls(cluster, isSecond, new Error(ERRORS[error]));
    await cluster.deployment.cron();
    const found = await doctor(cluster);
    expect(found.text).toMatch(/dead: \S+:r1:/);
    expect(found.advice).toContain(advice);
    expect(INTERVENTION.test(found.advice)).toBe(error === "connectionLost");
  }),
);

test("`status` and `doctor` show the reference of a storage fault, which Cloudflare's support needs", () =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    failCalls(cluster, isSecond, Object.assign(new Error(ERRORS.storageReset), { durableObjectReset: true }));
    for (const args of [["status"], ["status", "--verbose"]])
      expect((await cluster.time.until(runCli(cluster, args))).stdout).toContain(ERRORS.storageReset);
    expect((await doctor(cluster)).text).toContain(ERRORS.storageReset);
  }));

test("a replica that a health check has found overloaded is not to be replaced", () =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    const error = new Error("Durable Object is overloaded. Too many requests queued.");
    failCalls(cluster, isSecond, Object.assign(error, { overloaded: true }));
    await cluster.deployment.cron();
    const found = await doctor(cluster);
    expect(found.text).toMatch(/dead: \S+:r1:/);
    expect(found.advice).not.toMatch(INTERVENTION);
  }));

test("a replica that its peers cannot call is to be replaced only after a health check has found that too", () =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    cluster.deployment.onCall = ({ from, to }) => {
      if (/:s0:r\d:/.test(from) && isSecond(to)) throw new Error(ERRORS.connectionLost);
    };
    const before = await doctor(cluster);
    expect(before.text).toContain("its peers cannot call it");
    expect(before.advice).not.toMatch(INTERVENTION);
    await cluster.deployment.cron();
    expect((await doctor(cluster)).advice).toContain("replica replace 0 1`");
  }));

test.each([
  ["an assertion", new Error("halo: no row for s3cret")],
  ["an object", Object.assign(new Error("no row for s3cret"), { remote: true })],
  ["a reset", Object.assign(new Error("no row for s3cret"), { durableObjectReset: true })],
  ["a bug in the caller", new TypeError("no row for s3cret")],
])("the error of %s is not quoted, because it can contain a key", (_, error) =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    failCalls(cluster, isSecond, error);
    const { text } = await doctor(cluster);
    expect(text).toMatch(/suspect: \S+:r1:g1 \((failed|refused)\)/);
    expect(text).not.toContain("s3cret");
  }),
);

test.each([
  "Durable Object storage operation exceeded timeout which caused object to be reset.",
  "Durable Object's isolate exceeded its memory limit and was reset.",
  "Durable Object exceeded its CPU time limit and was reset.",
  "cannot access storage because object has moved to a different machine",
])("a reset by the platform is quoted: %s", (message) =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    failCalls(cluster, isSecond, Object.assign(new Error(message), { durableObjectReset: true }));
    expect((await doctor(cluster)).text).toContain(message);
  }),
);

test("only a replica whose own code throws may have lost its storage", () =>
  withCluster(THREE, async (cluster) => {
    await cluster.halo.set("key", 1);
    failCalls(cluster, isSecond, new Error(ERRORS.connectionLost));
    expect((await doctor(cluster)).advice).not.toContain("storage-is-unreadable-or-lost");
    failCalls(cluster, isSecond, Object.assign(new Error("no such table"), { remote: true }));
    expect((await doctor(cluster)).advice).toContain("storage-is-unreadable-or-lost");
  }));
