// Relays in workerd, with three machines and two edges as processes. The relays of both edges run in the process of the
// first, so one edge calls them within its isolate, and the other across processes. The tests share the cluster, and run
// in order: a process that is killed stays down.

import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { machineOf } from "../../tools/local/machines.ts";
import { leaderOf, readStatus } from "../../tools/local/status.ts";
import { type EdgeEndpoint, type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { pause, until } from "../../tools/local/until.ts";
import { judge } from "../../verification/checkers/judge.ts";
import { ChaosClient, ROLES } from "../chaos/client.ts";
import { Dice } from "../chaos/dice.ts";
import { Recorder } from "../chaos/recorder.ts";
import { tellViolations } from "../chaos/report.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { apiOf, clientOf } from "./support/cluster.ts";
import { isFollowerLeft } from "./support/runtime-log.ts";

/** The highest limit at which two isolates are a crowd (durable/wire/hot-flows.ts). A key is then hot after 14 calls. */
const REQUESTS_PER_SECOND = 66;
const HOMES = ["weur", "enam"] as const;
/** The mean pause of a client in each role. Together, the clients stay near the replicas' limit. */
const PAUSES_MS = { strong: 100, bounded: 300, write: 150 };
/** What each edge must answer before a fault, and again after it, and how many reads of both must be relayed. */
const PHASE = { strongReads: 20, writes: 5, relayedReads: 30 };
const CALLERS_OF_EDGE = 15;

type Home = (typeof HOMES)[number];
type Role = keyof typeof PAUSES_MS;

let cluster: RegionCluster;
let first: EdgeEndpoint;
let second: EdgeEndpoint;

beforeAll(async () => {
  const vars = {
    HALO_HOME: HOMES.join(","),
    HALO_REPLICA_REQUESTS_PER_SECOND: `${REQUESTS_PER_SECOND}`,
    HALO_STANDBY: "off",
  };
  cluster = await startRegionCluster({ placement: "home", edges: HOMES, shards: 1, token: newToken(), vars });
  [first, second] = cluster.edges as [EdgeEndpoint, EdgeEndpoint];
});

afterAll(async () => {
  await cluster?.stop();
});

function eventually<T>(what: string, condition: () => T | undefined | false | Promise<T | undefined | false>) {
  return until(what, condition, { timeoutMs: TIMEOUT_MS, everyMs: 50 });
}

/** Returns the number of relayed reads that the living replicas of a home have served. */
async function relayedReads(home: Home = "weur"): Promise<number> {
  const response = await apiOf(second).call("GET", "/metrics", { headers: { "Halo-Home": home } });
  const text = await response.text();
  const samples = [...text.matchAll(/^halo_replica_relayed_reads_total\{.*\} (\d+)$/gm)];
  if (samples.length === 0) throw new Error(`no replica reports relayed reads: ${response.status} ${text}`);
  return samples.reduce((sum, [, count]) => sum + Number(count), 0);
}

/** Reads the key at both edges, until a single read at each of them is relayed. Nothing else may read meanwhile. */
async function crowd(key: string, home: Home = "weur"): Promise<void> {
  const read = (edge: EdgeEndpoint) => apiOf(edge).read(key, { "Halo-Consistency": "strong", "Halo-Home": home });
  const isRelayed = async (edge: EdgeEndpoint) => {
    const before = await relayedReads(home);
    await read(edge);
    return (await relayedReads(home)) > before;
  };
  await eventually(`both edges relay the reads of ${key}`, async () => {
    for (let round = 0; round < 10; round++) await Promise.all([read(first), read(second)]);
    return (await isRelayed(first)) && (await isRelayed(second));
  });
}

/** Starts a client for each of these roles at both edges, and records the history of the key. */
async function startClients(key: string, roles: readonly Role[]) {
  const recorder = await Recorder.open(undefined);
  const dice = new Dice(1);
  let isStopped = false;
  const clients = [first, second]
    .flatMap((edge) => roles.map((role) => ({ edge, role })))
    // The numbers select clients with the usual timeout.
    .map(({ edge, role }, at) => ({
      edge,
      role,
      client: new ChaosClient(at * ROLES.length, edge, [key], recorder, dice),
    }));
  const runs = clients.map(async ({ client, role }) => {
    while (!isStopped) {
      if (role === "write") await client.write(key);
      else await client.perform({ op: "read", key, level: role, ...(role === "bounded" && { bound_ms: 50 }) });
      await pause(dice.exponential(PAUSES_MS[role]));
    }
    client.close();
  });
  const stop = async () => {
    isStopped = true;
    await Promise.all(runs);
  };
  onTestFinished(stop);

  /** Resolves when each of these edges has answered enough reads and writes that were called from now on. */
  async function untilServedBy(...serving: readonly EdgeEndpoint[]): Promise<void> {
    const sinceNs = recorder.nowNs();
    const answered = (at: EdgeEndpoint, wanted: Role) => {
      const names = clients.filter(({ edge, role }) => edge === at && role === wanted).map(({ client }) => client.name);
      return recorder.operations.filter(
        ({ client, call_ns, outcome }) => names.includes(`${client}`) && call_ns > sinceNs && outcome === "ok",
      ).length;
    };
    await eventually("the edges answer reads and writes", () =>
      serving.every((edge) => answered(edge, "strong") >= PHASE.strongReads && answered(edge, "write") >= PHASE.writes),
    );
  }

  /** Resolves when both edges are served, and relays have carried many of their reads. */
  async function untilRelayed(): Promise<void> {
    const before = await relayedReads();
    await untilServedBy(first, second);
    await eventually("reads are relayed", async () => (await relayedReads()) >= before + PHASE.relayedReads);
  }

  async function expectGoodHistory(): Promise<void> {
    await stop();
    const judgement = judge(recorder.operations);
    expect(judgement, tellViolations(judgement)).toMatchObject({ isGood: true });
    expect([...recorder.unexpected]).toEqual([]);
  }

  return { untilServedBy, untilRelayed, expectGoodHistory };
}

function logLines(): string[] {
  const folder = path.join(cluster.runDir, "logs");
  return readdirSync(folder).flatMap((file) => readFileSync(path.join(folder, file), "utf8").split("\n"));
}

test.each(HOMES)("simultaneous misses of a crowded key in the home %s wait in relays for one load", async (home) => {
  await crowd("missing", home);
  const before = await relayedReads(home);
  let loads = 0;
  const load = async () => {
    const number = ++loads;
    // The callers of an edge share their calls. So the least is the call for the lease, and a waiting one of each edge.
    await eventually("callers wait in relays", async () => (await relayedReads(home)) >= before + 3);
    return `load ${number}`;
  };
  // Each caller has a client of its own, because one client would join their loads by itself.
  const callers = [first, second].flatMap((edge) => Array.from({ length: CALLERS_OF_EDGE }, () => clientOf(edge)));
  const options = { consistency: "strong", onWaitTimeout: "throw" } as const;
  const values = await Promise.all(callers.map((halo) => halo.at(home).getOrSet("missing", load, options)));
  expect({ loads, values }).toEqual({ loads: 1, values: callers.map(() => "load 1") });
});

test("reads are relayed before and after the leader is killed, and the history is linearizable", async () => {
  await crowd("failover");
  // All reads are strong, so the metric counts no others.
  const { untilRelayed, expectGoodHistory } = await startClients("failover", ["strong", "strong", "write"]);
  await untilRelayed();
  const machine = await eventually("the shard has a leader", async () => {
    const leader = leaderOf(await readStatus(second), 0);
    return leader && machineOf(cluster.machines, leader);
  });
  await cluster.kill(machine);
  await untilRelayed();
  await expectGoodHistory();
});

test("an edge reads directly once the process of the relays is killed, and the history is linearizable", async () => {
  await crowd("orphaned");
  const roles = ["strong", "strong", "bounded", "write"] as const;
  const { untilServedBy, untilRelayed, expectGoodHistory } = await startClients("orphaned", roles);
  await untilRelayed();
  await cluster.kill(first.place);
  await untilServedBy(second);
  await expectGoodHistory();
});

test("workerd has logged no undocumented warning, and no relay an error", () => {
  // Halo's other events report the start and the faults. A fault or a slow machine makes requests leave shared calls.
  // Every other line of workerd counts, such as the stack of code that has resolved another request's promise.
  const isOtherEvent = (line: string) => line.startsWith('{"event":') && !line.includes('"unexpected_error"');
  expect(logLines().filter((line) => line !== "" && !isOtherEvent(line) && !isFollowerLeft(line))).toEqual([]);
});
