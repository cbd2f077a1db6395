// Relays in workerd, with three machines and two edges as processes. The relays of both edges run in the process of the
// first, so one edge calls them within its isolate, and the other across processes. The tests share the cluster, and run
// in order: a process that is killed stays down.

import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { BATCH_OPERATIONS_MAX } from "../../durable/wire/protocol.ts";
import { machineOf } from "../../tools/local/machines.ts";
import { leaderOf, readStatus } from "../../tools/local/status.ts";
import { type EdgeEndpoint, type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { pause, until } from "../../tools/local/until.ts";
import { judge } from "../../verification/checkers/judge.ts";
import { TURN_MS_MAX } from "../../worker/shards/relay/width.ts";
import { ChaosClient, ROLES } from "../chaos/client.ts";
import { Dice } from "../chaos/dice.ts";
import { Recorder } from "../chaos/recorder.ts";
import { tellViolations } from "../chaos/report.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { apiOf, clientOf } from "./support/cluster.ts";
import { isFollowerLeft } from "./support/runtime-log.ts";

/** The highest limit at which two isolates are a crowd (durable/wire/pressure.ts). One long batch from each then marks a shard. */
const REQUESTS_PER_SECOND = 66;
const SHARDS = 2;
const HOMES = ["weur", "enam"] as const;
/** The mean pause of a client in each role. Together, the clients stay near the replicas' limit. */
const PAUSES_MS = { strong: 100, bounded: 300, write: 150 };
/** What each edge must answer before a fault, and again after it, and how many reads of both must be relayed. */
const PHASE = { strongReads: 20, writes: 5, relayedReads: 30 };
const CALLERS_OF_EDGE = 15;
const LONG_BATCH = Array.from({ length: BATCH_OPERATIONS_MAX }, (_, at) => ({ op: "get", key: `absent:${at}` }));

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
  cluster = await startRegionCluster({ placement: "home", edges: HOMES, shards: SHARDS, token: newToken(), vars });
  [first, second] = cluster.edges as [EdgeEndpoint, EdgeEndpoint];
});

afterAll(async () => {
  await cluster?.stop();
});

function eventually<T>(what: string, condition: () => T | undefined | false | Promise<T | undefined | false>) {
  return until(what, condition, { timeoutMs: TIMEOUT_MS, everyMs: 50 });
}

/** Returns the sums of two counters over the living replicas of a home: the keys of relayed reads, and all calls for data. */
async function counts(home: Home = "weur") {
  const response = await apiOf(second).call("GET", "/metrics", { headers: { "Halo-Home": home } });
  const text = await response.text();
  const sumOf = (name: string) => {
    const samples = [...text.matchAll(new RegExp(`^halo_replica_${name}_total\\{.*\\} (\\d+)$`, "gm"))];
    if (samples.length === 0) throw new Error(`no replica reports ${name}: ${response.status} ${text}`);
    return samples.reduce((sum, [, count]) => sum + Number(count), 0);
  };
  return { relayed: sumOf("relayed_reads"), calls: sumOf("client_requests") };
}

const relayedReads = async (home?: Home) => (await counts(home)).relayed;

/** Reads the key, and returns its shard and whether the reply has come through a relay. */
async function routeOf(edge: EdgeEndpoint, key: string, home: Home = "weur") {
  const headers = { "Halo-Consistency": "strong", "Halo-Home": home };
  const response = await apiOf(edge).call("GET", `/v1/kv/${key}`, { headers });
  await response.text();
  const servedBy = response.headers.get("Halo-Served-By") ?? "";
  return { shard: Number(/shard=(\d+)/.exec(servedBy)?.[1]), isRelayed: servedBy.includes("via=relay") };
}

/** Sends long batches to both edges, which renews their marks, until each of them relays the reads of these keys. */
async function crowd(keys: readonly string[], home: Home = "weur"): Promise<void> {
  const headers = { "Halo-Consistency": "strong", "Halo-Home": home };
  await eventually(`both edges relay the reads of ${keys}`, async () => {
    for (let round = 0; round < 2; round++)
      await Promise.all([first, second].map((edge) => apiOf(edge).batch(LONG_BATCH, headers)));
    const routes = await Promise.all([first, second].flatMap((edge) => keys.map((key) => routeOf(edge, key, home))));
    return routes.every(({ isRelayed }) => isRelayed);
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
    await untilServedBy(first, second);
    // On a slow machine, the clients alone are too few to renew the marks.
    await crowd([key]);
    const before = await relayedReads();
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

test("concurrent reads, batches and fills of different keys share one call to a relay, and one to each shard", async () => {
  // The hash tags put three keys on each shard.
  const tags = [..."abcdefgh"];
  const shards = await Promise.all(tags.map(async (tag) => (await routeOf(first, tag)).shard));
  const keys = [0, 1].flatMap((shard) => [0, 1, 2].map((at) => `{${tags[shards.indexOf(shard)]}}${at}`));
  await clientOf(first).setMany(keys.map((key) => [key, key]));
  const strong = { consistency: "strong" } as const;
  const [a = "", b = "", c = "", d = "", e = "", f = ""] = keys;
  for (const edge of [first, second]) {
    const halo = clientOf(edge);
    await eventually("all requests reach the edge within a moment", async () => {
      await crowd([a, d]);
      // An idle lane calls at once. So reads that came in separate calls would not share the call to their shard.
      await pause(TURN_MS_MAX);
      const before = await counts();
      const values = await Promise.all([
        halo.get(a, strong),
        halo.getMany([b, e], strong),
        halo.getOrSet(c, () => "loaded", strong),
        halo.get(d, strong),
        halo.getOrSet(f, () => "loaded", strong),
      ]);
      expect(values).toEqual([a, [b, e], c, d, f]);
      const { relayed, calls } = await counts();
      return relayed - before.relayed === keys.length && calls - before.calls === SHARDS;
    });
  }
});

test.each(HOMES)("simultaneous misses on a crowded shard in the home %s wait in relays for one load", async (home) => {
  await crowd(["missing"], home);
  const before = await relayedReads(home);
  let loads = 0;
  const load = async () => {
    const number = ++loads;
    // The callers of an edge share their calls. So the least is a read and a waiting call of each edge, and the call for the lease.
    await eventually("callers wait in relays", async () => (await relayedReads(home)) >= before + 5);
    return `load ${number}`;
  };
  // Each caller has a client of its own, because one client would join their loads by itself.
  const callers = [first, second].flatMap((edge) => Array.from({ length: CALLERS_OF_EDGE }, () => clientOf(edge)));
  const options = { consistency: "strong", onWaitTimeout: "throw" } as const;
  const values = await Promise.all(callers.map((halo) => halo.at(home).getOrSet("missing", load, options)));
  expect({ loads, values }).toEqual({ loads: 1, values: callers.map(() => "load 1") });
});

test("reads are relayed before and after the leader is killed, and the history is linearizable", async () => {
  await crowd(["failover"]);
  // All reads are strong, so the metric counts no others.
  const { untilRelayed, expectGoodHistory } = await startClients("failover", ["strong", "strong", "write"]);
  await untilRelayed();
  const { shard } = await routeOf(second, "failover");
  const machine = await eventually("the shard has a leader", async () => {
    const leader = leaderOf(await readStatus(second), shard);
    return leader && machineOf(cluster.machines, leader);
  });
  await cluster.kill(machine);
  await untilRelayed();
  await expectGoodHistory();
});

test("an edge reads directly once the process of the relays is killed, and the history is linearizable", async () => {
  await crowd(["orphaned"]);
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
