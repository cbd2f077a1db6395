// The Directory: one object per cluster that stores the topology document and changes it one epoch at a time. Reads and
// writes never pass through it. Every replica stores the topology, so the cluster keeps serving while the Directory is
// down. The variables count only once, when the Directory stores the first topology.
//
// The document lives in an itty-durable object, which loads, routes and persists it. That library's object answers any
// method call and any property write that reaches its `fetch`, including `destroy`. So it is not exported: it runs
// inside `Directory`, whose `fetch` refuses every request and whose methods can only be called through the binding. No
// HTTP request can reach the inner object.

import { DurableObject } from "cloudflare:workers";
import { createDurable } from "itty-durable";
import { ExpectedError } from "../../common/expected-error.ts";
import { invariant } from "../../common/invariant.ts";
import { logIfUnexpected, reported } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import { createTimers } from "../../common/time/timers.ts";
import type { Demand } from "../../routing/autopilot/demand.ts";
import type { Bounds, Memory } from "../../routing/autopilot/memory.ts";
import { THRESHOLDS } from "../../routing/autopilot/thresholds.ts";
import type { Home } from "../../routing/regions/homes.ts";
import type { Region } from "../../routing/regions/region.ts";
import { guessedView } from "../../routing/topology/bootstrap-topology.ts";
import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import type { Incarnation } from "../../routing/topology/incarnation.ts";
import { mayBeWrongRegion, recoveredTopology } from "../../routing/topology/recovery.ts";
import { restoredTopology } from "../../routing/topology/restoration.ts";
import { parseWiped, type RetiredReplica, withWiped } from "../../routing/topology/retired-shards.ts";
import { type CancelCause, withCancelled, withCompleted, withSettled } from "../../routing/topology/slot-moves.ts";
import { buildTopology, type SlotMove, type Topology } from "../../routing/topology/topology.ts";
import { successorProblem } from "../../routing/topology/topology-change.ts";
import { parseMoves, parseTopology, type TopologyResult } from "../../routing/topology/topology-parser.ts";
import { boundsOf, clusterOf, shardsOnPlan } from "../../settings/cluster.ts";
import { settingsOfHome } from "../../settings/homes.ts";
import { type ObjectSettings, objectSettings, type Variables } from "../../settings/read.ts";
import { FormatGate } from "../persistence/format-gate.ts";
import { tryWrite } from "../persistence/port/storage-limit.ts";
import { putWithFormat, storeFormat } from "../persistence/stored-format.ts";
import type { DemandReply } from "../wire/autopilot-protocol.ts";
import { type Decision, type LoggedDecision, withDecision } from "../wire/decision-log.ts";
import type { ClusterStart, HealthCheckRecord, HealthView, RefusedWrite } from "../wire/health-protocol.ts";
import { directoryName, exchangeClusterName, homeOfDirectory } from "../wire/stubs/directory-client.ts";
import type { DirectoryRpc } from "../wire/stubs/directory-rpc.ts";
import { assertInJurisdiction } from "../wire/stubs/namespaces.ts";
import { readStandbys } from "../wire/stubs/standbys.ts";
import { placementSearchPortsOn, statusOn, tellOn } from "../wire/stubs/topology-admin.ts";
import { TopologySearch } from "../wire/stubs/topology-search.ts";
import type { MovesReply, PublishReply } from "../wire/topology-replies.ts";
import type { RegistrationAnswer, VoterIdentity } from "../wire/voter-registration.ts";
import { Autopilot, type AutopilotPorts } from "./autopilot.ts";
import { reserveCompactionRows } from "./compaction-budget.ts";
import { markStandbysUnknown, registeredStandbys, updateStandbys } from "./standby-registry.ts";
import { TopologySurvey } from "./topology-survey.ts";
import { markVotersUnknown, recordVoter } from "./voter-registry.ts";

/** Keys in the object's key-value storage. itty-durable stores the document under a key of its own. */
const HEALTH_CHECK_KEY = "healthCheck";
const EMPTY_STANDBYS_KEY = "hadEmptyStandbys";
/** Key in the object's key-value storage: the last refused write of each shard, oldest first. */
const REFUSED_WRITES_KEY = "refused_writes";
/** Maximum number of reports, one for each shard of the largest cluster. Older reports belong to removed shards. */
const REFUSED_WRITES_MAX = 256;
const AUTOPILOT_KEY = "autopilot";
const DECISIONS_KEY = "decisions";
const STARTED_KEY = "started";
/** How long the log line of a new cluster waits for the name of the former one. A lost call may never end. */
const FORMER_NAME_WAIT_MS = 30_000;
const NEWEST_CLUSTER_KEY = "newest_cluster";
const PAUSED_KEY = "paused_until";
/** Present once the Directory has stored its first topology. */
const BEGUN_KEY = "begun";

/** How long a new Directory waits for a standby. The next call asks again. */
const STANDBY_MS_MAX = 30_000;

/**
 * The `state` for itty-durable's constructor. The constructor gets no `env`, because it would copy the bindings over
 * these fields.
 */
interface IttyState {
  readonly storage: DurableObjectStorage;
}

/** By default, itty-durable turns an error into a response, and its stack is lost. */
function rethrow(error: unknown): never {
  throw error;
}

class DirectoryDocument extends createDurable({ onError: rethrow }) {
  declare state: IttyState;
  /** The last published document. itty-durable persists all fields except `state` under one key. */
  topology: Topology | null = null;

  read(): Topology {
    invariant(this.topology !== null, "the Directory begins before it answers");
    return this.topology;
  }

  /** Stores the first topology of an incarnation, unless there is one already. */
  async begin(document: unknown): Promise<MovesReply> {
    const parsed = parseTopology(document);
    return this.#replace(this.topology === null ? parsed : { ok: true, topology: this.topology });
  }

  /** Compare and set: replaces the topology only if its epoch is still `expectedEpoch`. */
  async publish(document: unknown, expectedEpoch: unknown): Promise<PublishReply> {
    const current = this.read();
    const parsed = parseTopology(document);
    if (!parsed.ok) return { status: "invalid", problem: parsed.problem };
    const { topology } = parsed;
    // Refuses a document with an unknown field, which an edge of another release may send. Storing only the known
    // fields would silently undo a part of that edge's change.
    const dropped = droppedField(document, topology);
    if (dropped !== undefined) throw new ExpectedError(`the topology has the unknown field ${dropped}`);
    if (topology.cluster !== current.cluster) {
      return { status: "invalid", problem: `cluster: this is the Directory of ${current.cluster}` };
    }
    if (expectedEpoch !== current.epoch) return { status: "epoch_conflict", current };
    const problem = successorProblem(current, topology);
    if (problem !== undefined) return { status: "invalid", problem };
    return this.#replace({ ok: true, topology });
  }

  /**
   * Records moves that the logs of their source shards have decided. The logs are the authority and their reports
   * arrive in any order, so the current epoch does not matter.
   */
  completeMoves(moves: unknown): Promise<MovesReply> {
    const parsed = parseMoves(moves);
    return this.#replace(parsed.ok ? withCompleted(this.read(), parsed.moves) : parsed);
  }

  cancelMoves(moves: unknown): Promise<MovesReply> {
    const parsed = parseMoves(moves);
    return this.#replace(parsed.ok ? withCancelled(this.read(), parsed.moves) : parsed);
  }

  settleCancelled(moves: unknown): Promise<MovesReply> {
    const parsed = parseMoves(moves);
    return this.#replace(parsed.ok ? withSettled(this.read(), parsed.moves) : parsed);
  }

  /** Removes former replicas and objects of removed shards from the document: they hold no data any more. */
  settleWiped(report: unknown): Promise<MovesReply> {
    const wiped = parseWiped(report);
    if (wiped === undefined) return this.#replace({ ok: false, problem: "expected a list of objects" });
    return this.#replace({ ok: true, topology: withWiped(this.read(), wiped) });
  }

  /**
   * Replaces the current document by `next` and stores it. The caller must not await between reading the current
   * document and this call, or it would overwrite a concurrent change.
   */
  async #replace(next: TopologyResult): Promise<MovesReply> {
    if (!next.ok) return { status: "invalid", problem: next.problem };
    const { topology } = next;
    if (topology !== this.topology) {
      const stored = this.topology;
      this.topology = topology;
      try {
        storeFormat(this.state.storage);
        await this.persist();
      } catch (error) {
        // Restores the old topology. The object survives a storage limit, and must not serve an epoch that is not
        // stored.
        this.topology = stored;
        throw error;
      }
    }
    return { status: "ok", topology };
  }
}

type DirectoryMethod =
  | "read"
  | "begin"
  | "publish"
  | "completeMoves"
  | "cancelMoves"
  | "settleCancelled"
  | "settleWiped";

export class Directory extends DurableObject<Variables> implements DirectoryRpc {
  readonly #gate: FormatGate<DirectoryDocument>;
  readonly #timers = createTimers((error) => reported(error, { operation: "directory.timer" }));
  readonly #config: ClusterConfig;
  /** The home of this Directory. Undefined for the main home. */
  readonly #home: Home | undefined;
  /** The settings of the deployment, which are those of the main home. */
  readonly #deployment: ObjectSettings;
  readonly #incarnation: Incarnation;
  readonly #autopilot: Autopilot;
  /** The search for a topology that replicas still have. All first calls share it. */
  #survey: TopologySurvey | undefined;

  constructor(ctx: DurableObjectState, env: Variables) {
    super(ctx, env);
    assertInJurisdiction(env, ctx.id);
    this.#deployment = objectSettings(env);
    this.#home = homeOfDirectory(env, this.#deployment.HALO_CLUSTER, ctx.id);
    const settings = settingsOfHome(this.#deployment, this.#home);
    this.#config = clusterOf(settings);
    this.#incarnation = settings.HALO_INCARNATION;
    this.#autopilot = new Autopilot(this.#autopilotPorts(), {
      bounds: boundsOf(settings),
      thresholds: THRESHOLDS,
      shardsOnPlan: (replicas) => shardsOnPlan({ ...this.#deployment, HALO_REPLICAS: replicas }),
      regions: this.#config.regions,
      jurisdiction: settings.HALO_JURISDICTION,
    });
    this.#gate = new FormatGate(ctx, () => new DirectoryDocument({ storage: ctx.storage } satisfies IttyState));
  }

  /** The object's storage. Throws if this release does not support the stored format. */
  get #storage(): DurableObjectStorage {
    this.#gate.enter();
    return this.ctx.storage;
  }

  async read(): Promise<Topology> {
    return (await this.#call("read", [])) as Topology;
  }

  /** Like `read`, but returns null instead of beginning. A later incarnation asks this, and has other variables. */
  async storedTopology(): Promise<Topology | null> {
    return this.#storage.kv.get(BEGUN_KEY) === undefined ? null : this.read();
  }

  /**
   * Logs that an empty cluster starts. Otherwise an edit of the cluster's name or jurisdiction would make every key
   * disappear without a warning.
   */
  async #noteStart(): Promise<void> {
    const { cluster } = this.#config;
    const atMs = this.#timers.now();
    const newest = await inTime(exchangeClusterName(this.env, cluster), FORMER_NAME_WAIT_MS, this.#timers, () => null);
    const formerCluster = newest === null || newest === cluster ? undefined : newest;
    const message =
      "an empty cluster starts; if you expected data, undo the last edit of HALO_CLUSTER or HALO_JURISDICTION";
    log.warn("cluster_started", { cluster, formerCluster, message });
    putWithFormat(this.#storage, STARTED_KEY, { atMs, formerCluster } satisfies ClusterStart);
  }

  /** See `exchangeClusterName` in directory-client.ts. */
  async exchangeClusterName(cluster: string): Promise<string | null> {
    const former = this.#storage.kv.get<string>(NEWEST_CLUSTER_KEY) ?? null;
    putWithFormat(this.#storage, NEWEST_CLUSTER_KEY, cluster);
    return former;
  }

  async publish(document: unknown, expectedEpoch: number): Promise<PublishReply> {
    const before = await this.read();
    const reply = await this.#publish(document, expectedEpoch);
    if (reply.status === "ok") tryWrite(() => this.#autopilot.notePublished(before, reply.topology));
    return reply;
  }

  async #publish(document: unknown, expectedEpoch: number): Promise<PublishReply> {
    return (await this.#call("publish", [document, expectedEpoch])) as PublishReply;
  }

  /** Records the storage ID of a voter that starts for the first time. */
  async registerVoter(voter: VoterIdentity): Promise<RegistrationAnswer> {
    await this.read();
    // Reads the document again, because another epoch may have been published during the call above.
    return recordVoter(this.#storage, this.#gate.enter().read(), voter);
  }

  /** See `Autopilot.report`. */
  async reportDemand(demand: Demand): Promise<DemandReply> {
    return this.#autopilot.report(demand);
  }

  /** See `Autopilot.review`. */
  async reviewSize(callers: Bounds): Promise<void> {
    return this.#autopilot.review(callers);
  }

  #autopilotPorts(): AutopilotPorts {
    return {
      read: () => this.read(),
      publish: (topology, expectedEpoch) => this.#publish(topology, expectedEpoch),
      tell: tellOn(this.env, this.#timers),
      status: statusOn(this.env, this.#timers, { wantsUsage: true }),
      placementSearch: placementSearchPortsOn(this.env, this.#timers),
      now: () => this.#timers.now(),
      isPaused: () => (this.#storage.kv.get<number>(PAUSED_KEY) ?? 0) > this.#timers.now(),
      load: () => this.#storage.kv.get<Memory>(AUTOPILOT_KEY),
      store: (memory) => putWithFormat(this.#storage, AUTOPILOT_KEY, memory),
      log: (decision) => this.#logDecision(decision),
      inBackground: (work) => this.ctx.waitUntil(work),
    };
  }

  async health(): Promise<HealthView> {
    const healthCheck = this.#storage.kv.get<HealthCheckRecord>(HEALTH_CHECK_KEY);
    const refusedWrites = this.#storage.kv.get<RefusedWrite[]>(REFUSED_WRITES_KEY);
    const nowMs = this.#timers.now();
    const pausedUntilMs = this.#storage.kv.get<number>(PAUSED_KEY) ?? 0;
    const started = this.#storage.kv.get<ClusterStart>(STARTED_KEY);
    const decisions = this.#storage.kv.get<LoggedDecision[]>(DECISIONS_KEY);
    const standbys = registeredStandbys(this.#storage);
    return {
      ...(standbys.length === 0 ? {} : { standbys }),
      ...(this.#storage.kv.get(EMPTY_STANDBYS_KEY) === undefined ? {} : { hadEmptyStandbys: true }),
      ...(decisions === undefined ? {} : { decisions }),
      ...(started === undefined ? {} : { started }),
      ...(healthCheck === undefined ? {} : { healthCheck }),
      ...(refusedWrites === undefined ? {} : { refusedWrites }),
      ...(pausedUntilMs > nowMs ? { pausedUntilMs } : {}),
    };
  }

  /**
   * Records that background work is paused for `forMs`, and returns the time at which the pause ends. Does not tell the
   * replicas: the caller does.
   */
  async pauseBackground(forMs: number): Promise<number> {
    const untilMs = this.#timers.now() + forMs;
    putWithFormat(this.#storage, PAUSED_KEY, untilMs);
    return untilMs;
  }

  /**
   * Stores the result of a health check. It must outlast this object's memory, because the next health check continues
   * from it, perhaps an hour later.
   */
  async noteHealthCheck(record: HealthCheckRecord): Promise<void> {
    // Keeps the newer record, because health checks may overlap, and the one that began first may finish last.
    const known = this.#storage.kv.get<HealthCheckRecord>(HEALTH_CHECK_KEY);
    if (known === undefined || known.atMs <= record.atMs) putWithFormat(this.#storage, HEALTH_CHECK_KEY, record);
  }

  /** Returns whether a step of periodic compaction may write `rows` on the free plan (compaction-budget.ts). */
  async reserveCompactionRows(rows: number): Promise<boolean> {
    return reserveCompactionRows(this.#storage, rows, this.#timers.now());
  }

  /** Records a decision that the cluster has made by itself, and writes it to the Worker's log. */
  async noteDecision(decision: Decision): Promise<void> {
    this.#logDecision(decision);
  }

  #logDecision({ action, reason }: Decision): void {
    const earlier = this.#storage.kv.get<LoggedDecision[]>(DECISIONS_KEY) ?? [];
    const decisions = withDecision(earlier, { decidedAt: this.#timers.now(), action, reason });
    if (decisions === earlier) return;
    log.info("autopilot_decision", { cluster: this.#config.cluster, action, reason });
    putWithFormat(this.#storage, DECISIONS_KEY, decisions);
  }

  /** Records that a replica of the shard could not write, so that the next health check tests the shard's writes. */
  async noteRefusedWrite(shard: number): Promise<void> {
    const { kv } = this.#storage;
    const others = (kv.get<RefusedWrite[]>(REFUSED_WRITES_KEY) ?? []).filter((refused) => refused.shard !== shard);
    putWithFormat(
      this.#storage,
      REFUSED_WRITES_KEY,
      [...others, { shard, atMs: this.#timers.now() }].slice(-REFUSED_WRITES_MAX),
    );
  }

  async completeMoves(moves: readonly SlotMove[]): Promise<MovesReply> {
    return (await this.#call("completeMoves", [moves])) as MovesReply;
  }

  async cancelMoves(moves: readonly SlotMove[], cause: CancelCause): Promise<MovesReply> {
    const reply = (await this.#call("cancelMoves", [moves])) as MovesReply;
    if (reply.status === "ok") tryWrite(() => this.#autopilot.noteCancelled(reply.topology, moves, cause));
    return reply;
  }

  async settleCancelled(moves: readonly SlotMove[]): Promise<MovesReply> {
    return (await this.#call("settleCancelled", [moves])) as MovesReply;
  }

  async settleWiped(wiped: readonly RetiredReplica[]): Promise<MovesReply> {
    return (await this.#call("settleWiped", [wiped])) as MovesReply;
  }

  async updateStandbys(added: readonly string[], removed: readonly string[]): Promise<boolean> {
    return updateStandbys(this.#storage, added, removed);
  }

  override async fetch(): Promise<Response> {
    return new Response("The Directory answers no HTTP requests.\n", { status: 404 });
  }

  /**
   * Stores the first topology. If replicas already have one, this object has lost its storage. It then continues with
   * their topology, because the variables might give slots a second owner. If two calls run at once, the topology that
   * is stored first stays.
   */
  async #begin(): Promise<void> {
    const { number, from } = this.#incarnation;
    const { kv } = this.#storage;
    if (kv.get(BEGUN_KEY) !== undefined) return;
    // Refuses to begin with the variables of another cluster or incarnation, which this object may have during a
    // gradual deployment.
    const { name } = this.ctx.id;
    if (name !== undefined && name !== directoryName(this.#config.cluster, number)) {
      throw new ExpectedError(`${name} cannot begin with the variables of another cluster or incarnation`);
    }
    const first = buildTopology(this.#config);
    this.#survey ??= new TopologySurvey(this.env, settingsOfHome(this.#deployment, this.#home), this.#timers, first);
    const surviving = await this.#survey.find();
    if (surviving !== undefined) markVotersUnknown(this.#storage, surviving);
    if (surviving !== undefined && this.#home === undefined) markStandbysUnknown(this.#storage, surviving);
    await this.#call("begin", [
      surviving === undefined ? await this.#firstTopology(first) : restoredTopology(surviving),
    ]);
    if (kv.get(BEGUN_KEY) !== undefined) return;
    putWithFormat(this.#storage, BEGUN_KEY, true);
    if (surviving !== undefined) {
      const action = `restored the topology of epoch ${surviving.epoch} from the replicas`;
      this.#logDecision({ action, reason: "the Directory had lost its storage" });
    } else if (from === undefined && this.#home === undefined) {
      this.ctx.waitUntil(
        this.#noteStart().catch((error) => logIfUnexpected(error, { operation: "directory.background" })),
      );
    }
    await this.#survey.distribute(this.#gate.enter().read());
  }

  async #firstTopology(first: Topology): Promise<Topology> {
    if (this.#home !== undefined) return { ...first, mainHome: await this.#readMainHome() };
    const { from } = this.#incarnation;
    const topology = from === undefined ? first : await this.#recovered(from);
    return { ...topology, mainHome: topology.mainHome ?? this.#deployment.HALO_HOME[0].home };
  }

  /**
   * Asks the main home for its name. Rejects if the main home is silent, or has the same name as this home. HALO_HOME
   * cannot be trusted for this, because a reordered list would give the main home's name to a second, empty cluster.
   */
  async #readMainHome(): Promise<Home | undefined> {
    const guess = guessedView(buildTopology(clusterOf(this.#deployment)), this.#deployment.HALO_HOME[0].home);
    const { mainHome } = await new TopologySearch(this.env, this.#deployment, this.#timers).find(guess);
    if (mainHome === this.#home) throw new ExpectedError(`${mainHome} is the main home, and has no second cluster`);
    return mainHome;
  }

  /**
   * Asks the standbys for the last topology of the lost home. Rejects until each has answered or is abandoned: a silent
   * one may own any slot, and know of more shards.
   */
  async #recovered(from: Region): Promise<Topology> {
    const { number, abandoned } = this.#incarnation;
    const known = buildTopology({ ...this.#config, incarnation: number - 1 });
    const request = { known, region: from, abandoned, waitMs: STANDBY_MS_MAX };
    const { topology, standbys, silent } = await readStandbys(this.env, this.#timers, request);
    if (silent.length > 0) {
      log.error("recovery_blocked", { from, shards: silent });
      throw new ExpectedError(`the recovery waits for the standbys of these shards in ${from}: ${silent.join(", ")}`);
    }
    if (mayBeWrongRegion(from, this.#deployment.HALO_STANDBY, topology, standbys))
      putWithFormat(this.#storage, EMPTY_STANDBYS_KEY, true);
    return recoveredTopology(topology, buildTopology(this.#config), standbys, abandoned);
  }

  /**
   * Makes one call in itty-durable's own format. The request never leaves this object, so no header limit applies to
   * it.
   */
  async #call(method: DirectoryMethod, args: readonly unknown[]): Promise<unknown> {
    if (method !== "begin") await this.#begin();
    const headers = { "do-content": JSON.stringify(args) };
    const response: Response = await this.#gate
      .enter()
      .fetch(new Request(`https://directory.invalid/do/call/${method}`, { headers }));
    if (!response.ok) throw new Error(`the Directory failed to ${method}: ${await response.text()}`);
    return response.json();
  }
}

/** The first field of `given`, at any depth, that `parsed` lacks. */
function droppedField(given: unknown, parsed: unknown): string | undefined {
  if (typeof given !== "object" || given === null) return undefined;
  const kept: Record<string, unknown> = Object(parsed);
  return Object.entries(given)
    .map(([name, value]) => (name in kept ? droppedField(value, kept[name]) : name))
    .find(Boolean);
}
