import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { isAlive } from "../../cli/local/is-alive.ts";
import { killNow } from "../../tools/local/runtime/processes.ts";
import { answeringReplicas, readStatus, untilAllAnswer } from "../../tools/local/status.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { parseServedBy } from "../support/served-by.ts";
import { apiOf, clientOf } from "./support/cluster.ts";
import { Command } from "./support/command.ts";
import { firstSlowRequest, LOG_EVERY_WRITE } from "./support/slow-requests.ts";

/** Below the 90 s after which Miniflare's dev registry would let a restarted Worker in by itself. */
const REACHABLE_TIMEOUT_MS = 80_000;

describe("a region cluster", () => {
  let cluster: RegionCluster;
  let dataDir: string;

  beforeAll(async () => {
    dataDir = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    const options = { placement: "spread", shards: 1, dataDir, vars: LOG_EVERY_WRITE } as const;
    cluster = await startRegionCluster({ ...options, token: newToken() });
  });

  afterAll(async () => {
    await cluster?.stop();
    await rm(dataDir, { recursive: true, force: true });
  });

  test("has a workerd of its own for every region and for the edge", () => {
    const workerds = cluster.pids().map(({ workerd }) => workerd);
    expect(new Set(workerds).size).toBe(4);
    expect(workerds.every(isAlive)).toBe(true);
  });

  test("keeps a leader's killed region down until it is restarted with its data, and the log says why a write waited", async () => {
    const written = await apiOf(cluster).call("PUT", "/v1/kv/before", { body: "the kill" });
    // The edge sends its next write to this replica, even if a pause of the machine has caused an election since.
    const leader = cluster.machines[parseServedBy(written.headers.get("Halo-Served-By") ?? "")?.replica ?? -1];
    if (leader === undefined) throw new Error(`expected a write that names its replica, but got ${written.status}`);
    const victim = cluster.pids().find(({ name }) => name.endsWith(leader));
    await cluster.kill(leader);
    expect(cluster.isUp(leader)).toBe(false);
    expect([victim?.node, victim?.workerd].map((pid) => isAlive(pid ?? 0))).toEqual([false, false]);

    await clientOf(cluster).delete("before");
    const edgeLog = path.join(cluster.runDir, "logs", `${cluster.processName("edge")}.log`);
    const { shard, causes } = await firstSlowRequest(edgeLog, "deleteValue");
    expect(shard).toBe(0);
    // Whether the write also meets the election depends on the speed of the machine.
    expect(causes).toContain("failed_calls");
    const whileDown = await readStatus(cluster);
    expect(answeringReplicas(whileDown).map((replica) => replica.region)).not.toContain(leader);

    await cluster.restart(leader);
    const after = await untilAllAnswer(cluster, REACHABLE_TIMEOUT_MS);
    const replica = answeringReplicas(after).find(({ region }) => region === leader);
    expect(cluster.isUp(leader)).toBe(true);
    expect(replica?.lastIndex).toBeGreaterThan(0);
  });

  test("has a workerd that was killed alone back by itself", async () => {
    const workerdOf = () => cluster.pids().find(({ name }) => name.endsWith("enam"))?.workerd;
    const before = workerdOf();
    await cluster.killWorkerdOnly("enam");
    expect(workerdOf()).not.toBe(before);
    await untilAllAnswer(cluster, REACHABLE_TIMEOUT_MS);
    expect(cluster.isUp("enam")).toBe(true);
  });

  test("answers for the others while a region is frozen, and for all of them after the thaw", async () => {
    cluster.freeze("eeur");
    expect(cluster.isUp("eeur")).toBe(false);
    const frozen = await until("the frozen region is missed", () => missing("eeur"), {
      timeoutMs: REACHABLE_TIMEOUT_MS,
    });
    expect(frozen).toEqual(["enam", "weur"]);
    cluster.thaw("eeur");
    await untilAllAnswer(cluster, REACHABLE_TIMEOUT_MS);
    expect(cluster.isUp("eeur")).toBe(true);
  });

  // This test comes last, because it leaves only one machine running.
  test("race: an object that was killed and is never called again does not count as in memory", async () => {
    const isInMemory = async () => (await readStatus(cluster)) && cluster.objectsInMemory("weur").length > 0;
    await until("a replica is in memory", isInMemory, { timeoutMs: REACHABLE_TIMEOUT_MS });
    await Promise.all((["edge", ...cluster.machines] as const).map((place) => cluster.kill(place)));
    await cluster.restart("weur");
    expect(cluster.objectsInMemory("weur")).toEqual([]);
  });

  async function missing(region: string): Promise<readonly string[] | undefined> {
    const answering = answeringReplicas(await readStatus(cluster)).map((replica) => replica.region);
    // On a busy machine, another region may miss the deadline of one status too.
    return answering.includes(region) || answering.length < 2 ? undefined : answering.sort();
  }
});

describe("a cluster whose program was killed with -9", () => {
  let dataDir: string;
  let program: Command | undefined;
  let pids: readonly number[] = [];

  afterEach(async () => {
    await program?.dispose();
    for (const pid of pids) killNow(pid);
    await rm(dataDir, { recursive: true, force: true });
  });

  for (const kind of ["local", "regions"]) {
    test(`leaves no process behind (${kind})`, async () => {
      dataDir = await mkdtemp(path.join(tmpdir(), "halo-test-"));
      const fixture = fileURLToPath(new URL("support/hold-cluster.ts", import.meta.url));
      program = new Command(process.execPath, [fixture, kind, dataDir]);
      const [line] = await program.untilOutput(/^\{.*\}$/m);
      ({ pids } = JSON.parse(line) as { pids: readonly number[] });
      expect(pids.every(isAlive)).toBe(true);
      process.kill(program.pid, "SIGKILL");
      await until(`processes ${pids.join(", ")} gone`, () => !pids.some(isAlive), { timeoutMs: TIMEOUT_MS });
      expect(pids.filter(isAlive)).toEqual([]);
    });
  }
});
