// A short chaos run with a fixed seed on real processes, and the command that starts such runs and judges their histories.

import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { describeCluster } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { type ClientOperation, parseHistory } from "../../verification/checkers/client-operation.ts";
import { judge } from "../../verification/checkers/judge.ts";
import { startDistantCluster } from "../chaos/distant-cluster.ts";
import type { FaultKind } from "../chaos/episodes.ts";
import { Recorder } from "../chaos/recorder.ts";
import { type ChaosFigures, faultsOf, figuresOf, tellViolations } from "../chaos/report.ts";
import { type ChaosRun, CLIENTS_DEFAULT, KEYS_DEFAULT, runChaos } from "../chaos/run.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { Command } from "./support/command.ts";

/** Its first seconds have eight kinds of fault, among them a machine that is cut from its peers and goes on answering. */
const SEED = 21;
/** A seed whose first fault kills all machines, for some seconds. */
const EARLY_SEED = 131;
/** A seed whose first fault of the bank kills all machines, for a moment. */
const BANK_SEED = 23;
const FAULTS_MS = 16_000;
const KINDS: readonly FaultKind[] = ["kill", "kill_all", "kill_workerd", "freeze", "isolate", "cut_from_peers", "mute"];
const RUN_TIMEOUT_MS = 240_000;

let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});

afterAll(async () => {
  await rm(directory, { recursive: true, force: true });
});

test("the bank keeps its sum and no intent after all machines were killed", async ({ onTestFinished }) => {
  const options = ["--workload", "bank", "--minutes", "0.01", "--seed", `${BANK_SEED}`, "--clients", "4"];
  const command = new Command(process.execPath, [
    "test/chaos/main.ts",
    ...options,
    "--history",
    path.join(directory, "bank.jsonl"),
  ]);
  onTestFinished(() => command.dispose());
  expect(await command.untilEnd(), command.output).toBe(0);
  expect(command.output).toMatch(/kill_all.*the sum is 3200 of 3200; 0 intents left/s);
});

describe("a chaos run", () => {
  let cluster: RegionCluster | undefined;
  let recorder: Recorder;
  let run: ChaosRun;
  let figures: ChaosFigures;
  let operations: readonly ClientOperation[];
  let begun = 0;
  let over = 0;

  beforeAll(async () => {
    recorder = await Recorder.open(historyFile());
    // Race: an alarm for the standby elects a leader, and could do so in every shard just after the idle period.
    // Race: each kill resets the count of reads that earns a read replica, so a short run might never get one.
    const vars = { HALO_STANDBY_SECONDS: "3600", HALO_READ_REPLICAS: "enam" };
    const started = await startDistantCluster("home", 3, { vars });
    ({ cluster } = started);
    try {
      run = await runChaos(cluster, started.network, {
        seed: SEED,
        durationMs: FAULTS_MS,
        idlePeriods: 1,
        resumeLimitMs: TIMEOUT_MS,
        clients: CLIENTS_DEFAULT,
        keys: KEYS_DEFAULT,
        recorder,
        signal: new AbortController().signal,
        onFault: (_, what) => {
          if (what === "begins") begun += 1;
          else over += 1;
        },
      });
    } catch (error) {
      console.error(`seed ${SEED}`, cluster.runDir, await describeCluster(cluster), cluster.logTails());
      throw error;
    } finally {
      await recorder.close();
    }
    operations = recorder.operations;
    figures = figuresOf(SEED, run, operations);
  }, RUN_TIMEOUT_MS);

  afterAll(async () => {
    await cluster?.stop();
  });

  function historyFile(): string {
    return path.join(directory, "history.jsonl");
  }

  test("has begun and ended every fault of its schedule", () => {
    expect([begun, over]).toEqual([faultsOf(run).length, faultsOf(run).length]);
    for (const kind of KINDS) expect(figures.fault_counts).toHaveProperty(kind);
  });

  test("has an idle period, in which workerd lets every voter hibernate", () => {
    // The period ends only when no machine has an object in memory.
    expect(run.idlePeriods).toHaveLength(1);
  });

  test("has a history of all operations at all levels", () => {
    for (const level of ["strong", "bounded", "eventual"]) {
      expect(figures.outcomes[`${level} read ok`]).toBeGreaterThan(0);
    }
    expect(figures.outcomes["eventual read ok at a read replica"]).toBeGreaterThan(0);
    for (const change of ["write", "cas", "delete"]) expect(figures.outcomes[`${change} ok`]).toBeGreaterThan(0);
  });

  test("ends with a good verdict: nothing lost, nothing stale, writes resumed", () => {
    expect(figures.problems, tellViolations(run.judgement)).toEqual([]);
    expect(figures.verdict).toBe("good");
  });

  test("leaves a file that says the same, for whoever wants to judge it again", async () => {
    expect(parseHistory(await readFile(historyFile(), "utf8"))).toEqual(operations);
    const checked = await checkHistory(historyFile());
    expect(checked).toEqual({ status: 0, output: expect.stringMatching(/^GOOD: /m) });
  });

  describe("whose history is corrupted", () => {
    /** Reads at the end whose value had been acknowledged before, and an acknowledged older value of the same key. */
    function lastRead(): { readonly at: number; readonly older: string } {
      for (let at = operations.length - 1; at >= 0; at -= 1) {
        const read = operations[at];
        if (read?.op !== "read" || read.level !== "strong" || read.outcome !== "ok") continue;
        const newest = operations.find((each) => each.key === read.key && each.value === read.result);
        const older = operations.find(
          ({ op, key, outcome, return_ns = Number.POSITIVE_INFINITY }) =>
            op === "write" && key === read.key && outcome === "ok" && return_ns < (newest?.call_ns ?? 0),
        );
        if (older?.value !== undefined && newest?.outcome === "ok") return { at, older: older.value };
      }
      throw new Error("no key was written twice and read at the end");
    }

    function changed(at: number, change: Partial<ClientOperation>): readonly ClientOperation[] {
      // Without its version: the value alone has to give it away.
      return operations.map((each, position) => (position === at ? { ...each, version: undefined, ...change } : each));
    }

    test("is refused by the command, which says why", async () => {
      const { at, older } = lastRead();
      const file = path.join(directory, "corrupted.jsonl");
      const lines = changed(at, { result: older }).map((each) => JSON.stringify(each));
      await writeFile(file, lines.join("\n"));
      const checked = await checkHistory(file);
      expect(checked).toEqual({ status: 1, output: expect.stringMatching(/^BAD: .*linearizability/m) });
      expect(checked.output).toContain(`ok ${older}`);
    });
  });
});

describe("the command", () => {
  let started: Command | undefined;

  afterEach(async () => {
    await started?.dispose();
  });

  test("that is ended by Ctrl-C in the middle of a fault leaves nothing behind", async () => {
    const history = path.join(directory, "ended.jsonl");
    const options = ["--minutes", "5", "--seed", String(EARLY_SEED), "--history", history];
    started = new Command(process.execPath, ["test/chaos/main.ts", ...options]);
    await started.untilOutput(/ s {2}kill_all/);
    const [, url = "", runDir = ""] = /edge at (\S+), logs in (\S+)/.exec(started.output) ?? [];
    expect(existsSync(runDir)).toBe(true);
    started.pressCtrlC();
    expect(await started.untilEnd()).toBe(1);
    expect(started.output).toContain(`ended by SIGINT before the verdict; seed ${EARLY_SEED}`);
    expect(existsSync(runDir)).toBe(false);
    await expect(fetch(url)).rejects.toThrow();
    // What it saw until then is kept, and good.
    expect(judge(parseHistory(await readFile(history, "utf8"))).violations).toEqual([]);
  });

  test("stops with one clear line at a time that is none", async () => {
    started = new Command(process.execPath, ["test/chaos/main.ts", "--minutes", "0"]);
    expect(await started.untilEnd()).toBe(1);
    expect(started.output).toBe('halo: --minutes is "0": expected a number above 0, up to 1440\n');
  });

  test.each([
    [["--schedule", "other"], '--schedule is "other": expected one of random, failover, reshard'],
    [["--schedule", "reshard", "--kills", "3"], '--kills does not apply to the schedule "reshard"'],
  ])("refuses %j", async (options, message) => {
    started = new Command(process.execPath, ["test/chaos/main.ts", ...options]);
    expect([await started.untilEnd(), started.output]).toEqual([1, `halo: ${message}\n`]);
  });

  test("that checks a history says which line is none", async () => {
    const file = path.join(directory, "broken.jsonl");
    await writeFile(file, '{"client": 1}\n');
    const checked = await checkHistory(file);
    expect(checked).toEqual({ status: 1, output: expect.stringMatching(/broken\.jsonl: line 1: op: /) });
  });
});

async function checkHistory(file: string): Promise<{ status: number | NodeJS.Signals | null; output: string }> {
  const command = new Command(process.execPath, ["test/chaos/main.ts", "--check", file]);
  const status = await command.untilEnd();
  return { status, output: command.output };
}
