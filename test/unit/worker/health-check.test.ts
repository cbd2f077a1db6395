// The sweep over a scripted cluster: what it records, and when it replaces a replica.

import fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { ERASURE_DEADLINE_MS } from "../../../durable/wire/compaction-protocol.ts";
import type { Decision } from "../../../durable/wire/decision-log.ts";
import type { HealthCheckRecord } from "../../../durable/wire/health-protocol.ts";
import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { memberId } from "../../../routing/topology/replica-name.ts";
import { withWiped } from "../../../routing/topology/retired-shards.ts";
import { withCompleted } from "../../../routing/topology/slot-moves.ts";
import { buildTopology, slotsOfShard, type Topology } from "../../../routing/topology/topology.ts";
import { changedTopology } from "../../../routing/topology/topology-change.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";
import { HEALTH_CHECK_SHARDS_MAX } from "../../../worker/health-check/budget.ts";
import { REPLACE_AFTER_MS, successorRegion } from "../../../worker/health-check/failed-replicas.ts";
import {
  type HealthCheckPorts,
  type HealthCheckResult,
  healthCheck,
  WIPES_MAX,
} from "../../../worker/health-check/health-check.ts";
import { REPLACING_MS_MAX, type Replacement } from "../../../worker/health-check/replacement.ts";
import { withChosenMoves } from "../../support/chosen-moves.ts";
import { ShardGroup, T } from "../durable/shard-group.ts";

const EXAMINED_MAX = HEALTH_CHECK_SHARDS_MAX.paid.examined;
const MINUTE_MS = 60_000;
const REGIONS = ["weur", "enam", "apac"] as const;

class Cluster implements HealthCheckPorts {
  nowMs = 1_700_000_000_000;
  document: Topology;
  kept: HealthCheckRecord | undefined;
  /** Names of replicas that answer no call, and of those that only the sweep cannot reach. */
  readonly down = new Set<string>();
  readonly hidden = new Set<string>();
  /** Names of replicas whose state differs from the others'. */
  readonly differing = new Set<string>();
  /** Voters of shard 0, by its log. Undefined: all listed replicas that are not learners. */
  voters: readonly string[] | undefined;
  /** By shard: member ids that do not vote yet. */
  readonly learners = new Map<number, Set<string>>();
  readonly asked: string[] = [];
  readonly replaced: Replacement[] = [];
  readonly decisions: Decision[] = [];
  pausedUntilMs: number | undefined;
  /** Further fields of a replica's status, by name. */
  reports: (name: string) => Partial<ReplicaStatus> = () => ({});
  refusesChanges = false;

  constructor(shards = 2, regions: readonly Region[] = REGIONS) {
    this.document = buildTopology({
      cluster: "test",
      replicas: 3,
      regions,
      shards,
    });
  }

  names(shard: number): readonly string[] {
    return (new TopologyView(this.document).shard(shard)?.replicas ?? []).map(({ name }) => name);
  }

  async healthCheck(replaceAfterMs = REPLACE_AFTER_MS, afterMs = 0): Promise<HealthCheckResult> {
    this.nowMs += afterMs;
    return healthCheck(this, { replaceAfterMs });
  }

  now = () => this.nowMs;
  topology = async () => this.document;
  health = async () => ({ healthCheck: this.kept, pausedUntilMs: this.pausedUntilMs });
  probe = async () => undefined;
  expireStandby = async () => true;
  supersede = async () => null;
  topologyOfIncarnation = async () => null;
  compact = async () => undefined;
  reserveRows = async () => true;
  updateStandbys = async () => undefined;
  sleep = async () => undefined;
  noteDecision = async (decision: Decision) => void this.decisions.push(decision);
  record = async (record: HealthCheckRecord) => {
    this.kept = record;
  };

  status: HealthCheckPorts["status"] = async ({ name }) => {
    this.asked.push(name);
    if (this.down.has(name) || this.hidden.has(name)) return undefined;
    const view = new TopologyView(this.document).shards.find(({ replicas }) =>
      replicas.some((one) => one.name === name),
    );
    const learners = this.learners.get(view?.shard ?? -1);
    const listed = (view?.replicas ?? []).map(memberId).filter((member) => learners?.has(member) !== true);
    const voters = this.voters ?? listed;
    const states = [{ index: 7, hash: this.differing.has(name) ? 1 : 0, hashVersion: 1, ranges: [] }];
    const role = name.includes(":r0:") ? "leader" : "follower";
    const compaction = { lastTerm: 0, compactedIndex: 0, rewriteRows: 0 };
    const status = { name, role, term: 0, lastIndex: 0, commitIndex: 7, voters, states, compaction };
    return { ...status, epoch: this.document.epoch, ...this.reports(name) } as unknown as ReplicaStatus;
  };

  reaches: HealthCheckPorts["reaches"] = async (pinger, member) => {
    const shard = new TopologyView(this.document).shards.find(({ replicas }) =>
      replicas.some(({ name }) => name === pinger.name),
    );
    const name = shard?.replicas.find((replica) => memberId(replica) === member)?.name ?? "";
    return !this.down.has(name);
  };

  /** Names of the objects that were wiped, one for each call. */
  readonly wiped = new Set<string>();
  readonly wipeCalls: string[] = [];
  isDirectoryDown = false;

  wipe: HealthCheckPorts["wipe"] = async ({ name }, epoch) => {
    expect(epoch).toBeLessThanOrEqual(this.document.epoch);
    this.wipeCalls.push(name);
    if (this.down.has(name)) return false;
    this.wiped.add(name);
    return true;
  };

  settleWiped: HealthCheckPorts["settleWiped"] = async (wiped) => {
    if (this.isDirectoryDown) throw new Error("no way to the Directory");
    this.document = withWiped(this.document, wiped);
  };

  /** For each wake-up call: the moving slots in its topology. */
  readonly wokenSources: number[][] = [];

  tell = async () => true;

  wakeUp: HealthCheckPorts["wakeUp"] = async ({ moves = [], cancelled = [] }) => {
    this.wokenSources.push([...moves, ...cancelled].map(({ slot }) => slot));
  };

  replace: HealthCheckPorts["replace"] = async (lost, epoch) => {
    const changed = changedTopology(this.document, { kind: "replace_replica", ...lost });
    if (epoch !== this.document.epoch) return "conflict";
    if (this.refusesChanges || !changed.ok) return undefined;
    this.replaced.push(lost);
    this.document = changed.topology;
    return this.document.epoch;
  };
}

describe("a health check", () => {
  test("wakes the shards that have slots to give away, and none if no slot moves", async () => {
    const cluster = new Cluster();
    await cluster.healthCheck();
    expect(cluster.wokenSources).toEqual([]);
    const slot = cluster.document.slots.indexOf(1);
    cluster.document = { ...cluster.document, moves: [{ slot, from: 1, to: 0, epoch: 0 }] };
    await cluster.healthCheck();
    expect(cluster.wokenSources).toEqual([[slot]]);
    cluster.document = { ...cluster.document, moves: undefined, cancelled: [{ slot, from: 1, to: 0, epoch: 0 }] };
    await cluster.healthCheck();
    expect(cluster.wokenSources).toEqual([[slot], [slot]]);
  });

  test("wakes a shard that has an intent", async () => {
    const cluster = new Cluster();
    const { status } = cluster;
    const woken: number[] = [];
    cluster.status = async (replica) => {
      const told = await status(replica);
      return (
        told && { ...told, transactions: { intents: Number(cluster.names(1).includes(replica.name)), records: 0 } }
      );
    };
    cluster.wakeUp = async (_, others) => void woken.push(...others);
    await cluster.healthCheck();
    expect(woken).toEqual([1]);
  });

  test("names the replicas whose state differs from the others' in their shard", async () => {
    const cluster = new Cluster();
    const [name = ""] = cluster.names(1);
    cluster.differing.add(name);
    expect((await cluster.healthCheck()).diverged).toEqual([{ shard: 1, index: 7, differing: [name] }]);
    cluster.differing.clear();
    expect((await cluster.healthCheck()).diverged).toEqual([]);
  });

  test("finds nothing if all replicas answer and vote, and records that", async () => {
    const cluster = new Cluster();
    expect(await cluster.healthCheck()).toEqual({
      atMs: cluster.nowMs,
      compaction: {
        shards: [0, 1].map((shard) => ({ shard, index: 0, pending: [] })),
        unwiped: [],
        importsSinceMs: cluster.nowMs - ERASURE_DEADLINE_MS / 2,
      },
      epoch: 0,
      nextShard: 0,
      unreachable: [],
      faulty: [],
      underReplicated: [],
      cannotCommit: [],
      diverged: [],
      activity: [0, 1].map((shard) => ({ shard, sum: 0 })),
    });
    expect(cluster.asked.toSorted()).toEqual([...cluster.names(0), ...cluster.names(1)].toSorted());
  });

  test("names the replicas that do not answer, and since which health check they have not", async () => {
    const cluster = new Cluster();
    const [, name = ""] = cluster.names(1);
    cluster.down.add(name);
    const { atMs } = await cluster.healthCheck();
    const again = await cluster.healthCheck(REPLACE_AFTER_MS, MINUTE_MS);
    expect(again.unreachable).toEqual([{ shard: 1, name, sinceMs: atMs }]);
    expect(again.underReplicated).toEqual([{ shard: 1, missing: [name] }]);
    cluster.down.clear();
    expect((await cluster.healthCheck(REPLACE_AFTER_MS, MINUTE_MS)).unreachable).toEqual([]);
    cluster.down.add(name);
    const later = await cluster.healthCheck(REPLACE_AFTER_MS, MINUTE_MS);
    expect(later.unreachable).toEqual([{ shard: 1, name, sinceMs: later.atMs }]);
  });

  test("finds no fault if a single ping or write test is lost", async () => {
    const cluster = new Cluster(1);
    const { status } = cluster;
    const calls = { pings: 0, writeTests: 0 };
    cluster.down.add(cluster.names(0)[2] ?? "");
    cluster.reports = () => ({ lastIndex: 1 });
    cluster.reaches = async () => calls.pings++ > 0;
    cluster.status = async (replica, options) =>
      options?.testsWrite === true && calls.writeTests++ === 0 ? undefined : status(replica);
    expect(await cluster.healthCheck()).toMatchObject({ faulty: [], cannotCommit: [] });
    expect(calls).toEqual({ pings: 4, writeTests: 3 });
  });

  test("finds that a shard cannot commit if only replicas that have lost entries had the newest one", async () => {
    const cluster = new Cluster(1);
    const [intact] = cluster.names(0);
    cluster.reports = (name) => (name === intact ? { role: "follower", lastIndex: 8 } : { lostIndex: 8 });
    expect((await cluster.healthCheck()).cannotCommit).toEqual([]);
    cluster.reports = (name) => (name === intact ? { role: "follower", lastIndex: 8 } : { lostIndex: 9 });
    expect((await cluster.healthCheck()).cannotCommit).toMatchObject([{ shard: 0 }]);
  });

  test("counts a shard as under-replicated until its new replica votes", async () => {
    const cluster = new Cluster();
    cluster.learners.set(0, new Set(["2.1"]));
    expect(await cluster.healthCheck()).toMatchObject({
      unreachable: [],
      underReplicated: [{ shard: 0, missing: [cluster.names(0)[2]] }],
    });
  });

  test("checks a limited number of shards, continues after the last one, and keeps the earlier findings", async () => {
    const shards = EXAMINED_MAX + 30;
    const cluster = new Cluster(shards);
    const [name = ""] = cluster.names(3);
    cluster.down.add(name);
    expect(await cluster.healthCheck()).toMatchObject({
      nextShard: EXAMINED_MAX,
      underReplicated: [{ shard: 3 }],
    });
    expect(cluster.asked).toHaveLength(3 * EXAMINED_MAX);
    cluster.asked.length = 0;
    const second = await cluster.healthCheck();
    expect(second).toMatchObject({
      nextShard: (2 * EXAMINED_MAX) % shards,
      underReplicated: [{ shard: 3 }],
    });
    expect(new Set(cluster.asked).size).toBe(3 * EXAMINED_MAX);
    // Two sweeps together have checked every shard.
    expect(cluster.asked).toContain(cluster.names(shards - 1)[0]);
  });
});

describe("replacement", () => {
  const AFTER_MS = 10 * MINUTE_MS;

  /** A cluster in which the last replica of each shard is due at the next health check. */
  async function withLosses(shards: number): Promise<Cluster> {
    const cluster = new Cluster(shards);
    for (let shard = 0; shard < shards; shard++) cluster.down.add(cluster.names(shard)[2] ?? "");
    await cluster.healthCheck();
    cluster.nowMs += REPLACE_AFTER_MS;
    return cluster;
  }

  test("is on by default, replaces replicas of all shards in one health check, and logs each reason", async () => {
    const cluster = await withLosses(EXAMINED_MAX);
    expect((await healthCheck(cluster)).replaced).toEqual([...cluster.down]);
    expect(cluster.decisions).toHaveLength(EXAMINED_MAX);
    expect(cluster.decisions[0]).toEqual({
      action: "replaced replica 2 of shard 0 by one in apac",
      reason: "it did not answer for 15 minutes",
    });
  });

  test("stops with a pause, even one that begins during the health check", async () => {
    const cluster = await withLosses(3);
    cluster.noteDecision = async () => {
      cluster.pausedUntilMs = cluster.nowMs + MINUTE_MS;
    };
    await cluster.healthCheck();
    await cluster.healthCheck();
    expect(cluster.replaced).toHaveLength(1);
    cluster.pausedUntilMs = undefined;
    await cluster.healthCheck();
    expect(cluster.replaced).toHaveLength(2);
  });

  test("leaves the remaining shards to the next health check when its time is over", async () => {
    const cluster = await withLosses(3);
    cluster.noteDecision = async () => {
      cluster.nowMs += REPLACING_MS_MAX / 2;
    };
    expect((await cluster.healthCheck()).replaced).toHaveLength(2);
    expect((await cluster.healthCheck()).replaced).toHaveLength(1);
  });

  test("happens once if two health checks overlap", async () => {
    const cluster = await withLosses(2);
    await Promise.all([cluster.healthCheck(), cluster.healthCheck()]);
    expect(cluster.replaced.map(({ shard }) => shard)).toEqual([0, 1]);
  });

  test("is repeated if a slot move has taken its epoch", async () => {
    const cluster = await withLosses(1);
    const { replace } = cluster;
    cluster.replace = (...args) => {
      cluster.document = { ...cluster.document, epoch: 1 };
      return replace(...args);
    };
    expect((await cluster.healthCheck()).replaced).toHaveLength(1);
  });

  test("race: of an unreachable replica is conditional on its silence, because it may answer again", async () => {
    const cluster = await withLosses(1);
    const replace = vi.spyOn(cluster, "replace");
    await cluster.healthCheck();
    expect(replace).toHaveBeenCalledExactlyOnceWith(expect.anything(), 0, { onlyIfUnreachable: true });
  });

  test("does not happen if the health check's own calls to the witnesses fail, and these are not blamed", async () => {
    const cluster = await withLosses(1);
    cluster.reaches = async () => undefined;
    expect((await cluster.healthCheck()).faulty).toEqual([]);
    expect(cluster.replaced).toEqual([]);
  });

  test("comes after the configured time, and the successor starts with a count of zero", async () => {
    const cluster = new Cluster();
    const [, name = ""] = cluster.names(0);
    cluster.down.add(name);
    await cluster.healthCheck(AFTER_MS);
    await cluster.healthCheck(AFTER_MS, AFTER_MS - 1);
    expect(cluster.replaced).toEqual([]);
    const record = await cluster.healthCheck(AFTER_MS, 1);
    expect(cluster.replaced).toEqual([{ shard: 0, replica: 1, region: expect.any(String) }]);
    expect(record.replaced).toEqual([name]);
    expect(cluster.names(0)).not.toContain(name);
    cluster.learners.set(0, new Set(["1.2"]));
    expect((await cluster.healthCheck(AFTER_MS, MINUTE_MS)).underReplicated).toHaveLength(1);
    cluster.learners.clear();
    expect(await cluster.healthCheck(AFTER_MS, MINUTE_MS)).toMatchObject({ underReplicated: [], unreachable: [] });
  });

  test("of a full replica happens only if the same data does not fill another one", async () => {
    const cluster = new Cluster(1);
    const [full] = cluster.names(0);
    cluster.reports = (name) => (name === full ? { limit: "full" } : { isFull: true });
    await cluster.healthCheck(AFTER_MS);
    await cluster.healthCheck(AFTER_MS, AFTER_MS);
    expect(cluster.replaced).toEqual([]);
    cluster.reports = (name) => (name === full ? { limit: "full" } : {});
    expect((await cluster.healthCheck(AFTER_MS, MINUTE_MS)).replaced).toEqual([full]);
  });

  test("never happens for the daily quota, whose time does not count towards a later failure", async () => {
    const cluster = new Cluster(1);
    const [limited = ""] = cluster.names(0);
    cluster.reports = (name) => (name === limited ? { limit: "quota" } : {});
    await cluster.healthCheck(AFTER_MS);
    await cluster.healthCheck(AFTER_MS, AFTER_MS);
    cluster.down.add(limited);
    await cluster.healthCheck(AFTER_MS, AFTER_MS);
    expect(cluster.replaced).toEqual([]);
  });

  test("happens if a replica is unreachable and faulty in turn", async () => {
    const cluster = new Cluster(1);
    const [failing = ""] = cluster.names(0);
    cluster.down.add(failing);
    await cluster.healthCheck(AFTER_MS);
    cluster.down.clear();
    cluster.reports = (name) => (name === failing ? { lostIndex: 9 } : {});
    expect((await cluster.healthCheck(AFTER_MS, AFTER_MS)).replaced).toEqual([failing]);
  });

  test("does not rely on the opinion of a replica whose own calls fail", async () => {
    const cluster = new Cluster(1);
    const [mute, , hidden = ""] = cluster.names(0);
    const { reaches } = cluster;
    cluster.reaches = async (pinger, member) => pinger.name !== mute && reaches(pinger, member);
    cluster.hidden.add(hidden);
    await cluster.healthCheck(AFTER_MS);
    const { faulty, cannotCommit } = await cluster.healthCheck(AFTER_MS, AFTER_MS);
    expect([faulty, cannotCommit, cluster.replaced]).toMatchObject([[{ name: mute, fault: "outbound" }], [], []]);
  });

  test("does not happen if only a minority answers or votes", async () => {
    const cluster = new Cluster(1);
    const [first = "", second = ""] = cluster.names(0);
    cluster.down.add(first).add(second);
    await cluster.healthCheck(AFTER_MS);
    await cluster.healthCheck(AFTER_MS, 2 * AFTER_MS);
    expect(cluster.replaced).toEqual([]);
    cluster.down.delete(second);
    cluster.learners.set(0, new Set(["1.1"]));
    await cluster.healthCheck(AFTER_MS, 2 * AFTER_MS);
    // Two replicas answer, but only one of them is among the two voters.
    expect(cluster.replaced).toEqual([]);
    cluster.learners.clear();
    await cluster.healthCheck(AFTER_MS, MINUTE_MS);
    expect(cluster.replaced).toHaveLength(1);
  });

  test("happens if too few listed replicas answer but enough voters do, and of the next only when the successor votes", async () => {
    const cluster = new Cluster(1);
    const grown = changedTopology(cluster.document, { kind: "set_replicas", replicas: 5, regions: ["oc", "wnam"] });
    if (!grown.ok) throw new Error(grown.problem);
    const shrunk = changedTopology(grown.topology, { kind: "set_replicas", replicas: 3 });
    if (!shrunk.ok) throw new Error(shrunk.problem);
    cluster.document = shrunk.topology;
    const [, , , fourth = ""] = (new TopologyView(grown.topology).shards[0]?.replicas ?? []).map(({ name }) => name);
    cluster.voters = (grown.topology.shards[0]?.replicas ?? []).map(memberId);
    for (const name of cluster.names(0).slice(0, 2)) cluster.down.add(name);
    await cluster.healthCheck(MINUTE_MS);
    cluster.down.add(fourth);
    await cluster.healthCheck(MINUTE_MS, MINUTE_MS);
    expect(cluster.replaced).toEqual([]);
    cluster.down.delete(fourth);
    await cluster.healthCheck(MINUTE_MS, MINUTE_MS);
    expect(cluster.replaced.map(({ replica }) => replica)).toEqual([0]);
    await cluster.healthCheck(MINUTE_MS, MINUTE_MS);
    expect([cluster.replaced.length, cluster.wokenSources.length]).toEqual([1, 1]);
    cluster.voters = undefined;
    await cluster.healthCheck(MINUTE_MS, MINUTE_MS);
    expect(cluster.replaced.map(({ replica }) => replica)).toEqual([0, 1]);
  });

  test("does not happen to a replica that its own group reaches: then the health check is cut off, not the replica", async () => {
    const cluster = new Cluster();
    const [name = ""] = cluster.names(0);
    cluster.hidden.add(name);
    await cluster.healthCheck(AFTER_MS);
    const record = await cluster.healthCheck(AFTER_MS, 2 * AFTER_MS);
    expect(cluster.replaced).toEqual([]);
    expect(record.unreachable).toHaveLength(1);
  });

  test("is tried again if it is refused, and not counted", async () => {
    const cluster = new Cluster();
    cluster.down.add(cluster.names(0)[1] ?? "");
    cluster.refusesChanges = true;
    await cluster.healthCheck(AFTER_MS);
    expect((await cluster.healthCheck(AFTER_MS, AFTER_MS)).replaced).toBeUndefined();
    cluster.refusesChanges = false;
    expect((await cluster.healthCheck(AFTER_MS, MINUTE_MS)).replaced).toBeDefined();
  });

  test("never flaps: each successor gets the full time before it may be replaced", () => {
    const step = fc.record({ toggled: fc.nat(5), afterMs: fc.integer({ min: 0, max: 3 * AFTER_MS }) });
    return fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 25 }), async (steps) => {
        const cluster = new Cluster();
        for (const { toggled, afterMs } of steps) {
          const name = cluster.names(toggled % 2)[Math.floor(toggled / 2)] ?? "";
          if (!cluster.down.delete(name)) cluster.down.add(name);
          const known = cluster.kept?.unreachable ?? [];
          const { replaced = [] } = await cluster.healthCheck(AFTER_MS, afterMs);
          expect(new Set(replaced.map((one) => one.split(":")[2])).size).toBe(replaced.length);
          for (const one of replaced) {
            const since = known.find((lost) => lost.name === one)?.sinceMs ?? Number.POSITIVE_INFINITY;
            expect(cluster.nowMs - since).toBeGreaterThanOrEqual(AFTER_MS);
          }
        }
      }),
    );
  });
});

describe("the successor's region", () => {
  const [shard] = new TopologyView(new Cluster().document).shards;
  if (shard === undefined) throw new Error("a cluster has shards");
  const [lost] = shard.replicas;
  if (lost === undefined) throw new Error("a shard has replicas");

  test("is the same if any replica there answers", () => {
    expect(successorRegion(lost, shard, [{ shard, answers: new Map([[lost.name, 1]]) }])).toBe("weur");
  });

  test("is the nearest one without a replica of the shard, if the whole region is silent", () => {
    expect(successorRegion(lost, shard, [{ shard, answers: new Map() }])).toBe("eeur");
  });

  test("is the home of the shard, even for a replica that was elsewhere", () => {
    const { replicas } = shard;
    const atHome = { ...shard, replicas: replicas.map((one, at) => ({ ...one, region: at === 0 ? "eeur" : "weur" })) };
    const [stray, other] = atHome.replicas as typeof replicas;
    if (stray === undefined || other === undefined) throw new Error("a shard has replicas");
    const heard = { shard: atHome as typeof shard, answers: new Map([[other.name, 1]]) };
    expect(successorRegion(stray, heard.shard, [heard])).toBe("weur");
    expect(successorRegion(stray, heard.shard, [{ ...heard, answers: new Map() }])).toBe("enam");
  });
});

test("asking a restarted, quiescent replica for its status leaves it quiescent and without a timer", async () => {
  const group = new ShardGroup();
  await group.lead(0);
  await group.clock.pass(2 * T.quiesceAfterMs);
  for (const host of group.hosts) {
    host.crash();
    host.restart();
  }
  const before = group.hosts.map((host) => host.disk.appended.length);
  const statuses = group.hosts.map((host) => host.replica.status());
  for (const host of group.hosts) host.replica.ping();
  expect(statuses.map(({ quiesced }) => quiesced)).toEqual([true, true, true]);
  expect(group.clock.pending).toBe(0);
  await group.clock.pass(60 * MINUTE_MS);
  expect(group.hosts.map((host) => host.replica.status().term)).toEqual(statuses.map(({ term }) => term));
  expect(group.hosts.map((host) => host.disk.appended.length)).toEqual(before);
});

describe("objects of a shard that was removed", () => {
  const named = (shard: number) => [0, 1, 2].map((replica) => `halo:test:s${shard}:r${replica}:g1`);

  function without(shards: number, ...removed: number[]): Cluster {
    const cluster = new Cluster(shards);
    const slots = removed.flatMap((shard) => slotsOfShard(cluster.document, shard));
    const planned = withChosenMoves(cluster.document, slots, 0);
    const done = withCompleted(planned, planned.moves ?? []);
    if (!done.ok) throw new Error(done.problem);
    cluster.document = done.topology;
    return cluster;
  }

  test("are wiped once and taken off the list", async () => {
    const cluster = without(3, 2);
    const { epoch } = cluster.document;
    expect((await cluster.healthCheck()).unwiped).toBeUndefined();
    expect([...cluster.wiped]).toEqual(named(2));
    expect(cluster.document).toMatchObject({ epoch: epoch + 1 });
    expect(cluster.document.retired).toBeUndefined();
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toHaveLength(3);
  });

  test("stay on the list until a later health check reaches them", async () => {
    const cluster = without(3, 2);
    const [, lost = ""] = named(2);
    cluster.down.add(lost);
    expect((await cluster.healthCheck()).unwiped).toBe(1);
    expect(cluster.document.retired?.[0]?.replicas.map(({ replica }) => replica)).toEqual([1]);
    cluster.down.clear();
    expect((await cluster.healthCheck()).unwiped).toBeUndefined();
    expect(cluster.wiped.has(lost)).toBe(true);
  });

  test("are wiped again if the Directory died before it learned of it", async () => {
    const cluster = without(3, 2);
    cluster.isDirectoryDown = true;
    await cluster.healthCheck();
    expect(cluster.document.retired?.[0]?.replicas).toHaveLength(3);
    cluster.isDirectoryDown = false;
    await cluster.healthCheck();
    expect(cluster.document.retired).toBeUndefined();
    expect(cluster.wipeCalls).toEqual([...named(2), ...named(2)]);
  });

  test("take turns, so that unreachable objects do not keep others from being wiped", async () => {
    const cluster = without(9, 1, 2, 3, 4, 5, 6, 7);
    for (const shard of [1, 2, 3, 4, 5, 6]) for (const name of named(shard)) cluster.down.add(name);
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toHaveLength(WIPES_MAX);
    await cluster.healthCheck();
    expect([...cluster.wiped].sort()).toEqual(named(7));
    for (let sweeps = 0; sweeps < 3; sweeps++) await cluster.healthCheck();
    expect(new Set(cluster.wipeCalls)).toEqual(new Set([1, 2, 3, 4, 5, 6, 7].flatMap(named)));
  });
});

describe("a replaced replica", () => {
  function replaced() {
    const cluster = new Cluster();
    const [old = "", kept = ""] = cluster.names(0);
    void cluster.replace({ shard: 0, replica: 0, region: "oc" }, 0, {});
    cluster.reports = () => ({ isSettled: true });
    return { cluster, old, kept };
  }

  test("is wiped once and leaves the topology", async () => {
    const { cluster, old } = replaced();
    await cluster.healthCheck();
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([old]);
    expect(cluster.document.shards[0]).toMatchObject({ since: 1 });
    expect(cluster.document.shards[0]).not.toHaveProperty("former");
  });

  test.each<[string, Partial<ReplicaStatus>]>([
    ["is not settled, and has an entry beyond every commit index", { isSettled: false, lastIndex: 8 }],
    ["lacks one of the listed voters", { isSettled: false, voters: ["1.1", "2.1"] }],
    ["judges by an older topology", { epoch: 0 }],
    ["has other voters than the listed ones", { voters: ["0.1", "1.1", "2.1"] }],
  ])("stays while one listed replica %s", async (_, report) => {
    const { cluster, kept } = replaced();
    cluster.reports = (name) => ({ isSettled: true, ...(name === kept ? report : {}) });
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([]);
  });

  test("stays while only replicas that are not settled have a commit index as high as their last index", async () => {
    const { cluster, kept } = replaced();
    const behind = { isSettled: true, lastIndex: 3, commitIndex: 3 };
    cluster.reports = (name) => (name === kept ? behind : { isSettled: false, lastIndex: 7 });
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([]);
  });

  test("stays while only the last index of a settled replica, and not its commit index, reaches another's last index", async () => {
    const { cluster, kept } = replaced();
    cluster.reports = (name) => ({ isSettled: name !== kept, lastIndex: 8, commitIndex: 7 });
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([]);
  });

  test("is wiped if a follower has forgotten that the removal is committed, and another replica knows it", async () => {
    const { cluster, old, kept } = replaced();
    cluster.reports = (name) => ({ lastIndex: 7, isSettled: name !== kept, commitIndex: name === kept ? 6 : 7 });
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([old]);
  });

  test("stays while a listed replica does not answer, and is listed until it answers itself", async () => {
    const { cluster, old, kept } = replaced();
    cluster.down.add(kept).add(old);
    await cluster.healthCheck();
    expect(cluster.wipeCalls).toEqual([]);
    cluster.down.delete(kept);
    expect((await cluster.healthCheck()).unwiped).toBe(1);
    expect(cluster.document.shards[0]?.former).toHaveLength(1);
  });
});

describe("a shard whose members change", () => {
  function replacing(): Cluster {
    const cluster = new Cluster(1);
    const changed = changedTopology(cluster.document, {
      kind: "replace_replica",
      shard: 0,
      replica: 1,
      region: "enam",
    });
    if (!changed.ok) throw new Error("the replacement is valid");
    cluster.document = changed.topology;
    return cluster;
  }

  test.for([
    [{ isSettled: false }, [0]],
    [{ isSettled: true, epoch: 0 }, [0]],
    [{ isSettled: true }, []],
  ] as const)("with the status %o, these shards are woken: %o", async ([status, expected]) => {
    const cluster = replacing();
    cluster.reports = () => status;
    const woken: number[] = [];
    await healthCheck({ ...cluster, wakeUp: async (_, shards) => void woken.push(...shards) });
    expect(woken).toEqual(expected);
  });

  test.for([
    ["only the other is reported", (changed: Topology) => Promise.resolve(changed), [1]],
    [
      "both are reported if the Directory no longer answers",
      () => Promise.reject(new Error("no way to the Directory")),
      [0, 1],
    ],
  ] as const)(
    "race: of two shards that seem unable to commit, one changes, and %s",
    async ([, readAgain, reported]) => {
      const cluster = new Cluster();
      for (const shard of [0, 1]) for (const name of cluster.names(shard).slice(1)) cluster.down.add(name);
      const changed = changedTopology(cluster.document, {
        kind: "replace_replica",
        shard: 0,
        replica: 1,
        region: "oc",
      });
      if (!changed.ok) throw new Error("the replacement is valid");
      const first = [cluster.topology()];
      const { cannotCommit } = await healthCheck({
        ...cluster,
        topology: () => first.pop() ?? readAgain(changed.topology),
      });
      expect(cannotCommit.map(({ shard }) => shard)).toEqual(reported);
    },
  );

  test("is examined again before it counts as unable to commit", async () => {
    const cluster = replacing();
    const starting = new Set(cluster.names(0).slice(1));
    const status: Cluster["status"] = async (one) => (starting.delete(one.name) ? undefined : cluster.status(one));
    expect((await healthCheck({ ...cluster, status })).cannotCommit).toEqual([]);
  });
});
