// One simulated deployment, as its seed has drawn it, with the record of everything that has happened to it.

import { isDeepStrictEqual } from "node:util";
import { STORAGE_BYTES_MIN } from "../../../common/keys/budget.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import { incarnationStartOf } from "../../../routing/topology/incarnation.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import type { NamespaceSettings } from "../../../settings/namespace-settings.ts";
import { readSettings, type Settings } from "../../../settings/read.ts";
import { profileNamed } from "../../../tools/platform/profiles.ts";
import { DataCentres } from "../../support/platform/data-centres.ts";
import { Deployment, edgeMachine, type ObjectCall, ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { Invocation } from "../../support/platform/edge-isolate.ts";
import { Infrastructure } from "../../support/platform/infrastructure.ts";
import { Scope } from "../../support/platform/isolate.ts";
import type { Commit, CrashPoint, ObjectHost } from "../../support/platform/object-host.ts";
import type { VirtualTime } from "../../support/platform/virtual-time.ts";
import { SeededRandom } from "../../support/random.ts";
import type { Call, Space } from "./call.ts";
import { drawVariant } from "./draw.ts";
import { type Disturbance, HealthRecord } from "./health.ts";
import { releaseOf } from "./releases.ts";
import type { Rule } from "./rules.ts";
import { drawVariables } from "./settings.ts";
import { Timeline } from "./timeline.ts";
import { Topologies } from "./topologies.ts";
import type { Checker, Violation } from "./violation.ts";
import { type Edge, Visit } from "./visit.ts";

/** A start that takes longer may make a cache fall back, because a call can wait for several starts in turn. */
const QUICK_START_MS = 150;

export type LogEntry = { readonly atMs: number; readonly event: string } & Readonly<Record<string, unknown>>;

type NamespaceRule = Omit<NamespaceSettings, "spareBytesMax">;

export class World {
  readonly random: SeededRandom;
  readonly time: VirtualTime;
  readonly deployment: Deployment;
  /** The main home comes first. */
  readonly homes: readonly [Region, ...Region[]];
  /** The first edge is in the main home, and uses `embedded`. */
  readonly edges: [Edge, ...Edge[]];
  /** See releases.ts. */
  readonly isScaledDown: boolean;
  /** Whether a few calls send the reads of a shard to relays. See releases.ts. */
  readonly hasSmallCrowds: boolean;
  /** Whether large values and the reserves of a budget are scaled down too. See releases.ts. A workload may set this. */
  hasSmallValues = false;
  /** Each machine's clock is ahead of `nowMs` by up to this much. */
  skewMs: number;
  readonly topologies: Topologies;
  readonly health: HealthRecord;
  readonly timeline: Timeline;
  /** The objects of incarnations that a recovery has ended. They may have the only copy of its last writes. */
  readonly abandoned: ObjectHost[] = [];
  /** The requests of imports. Each may invalidate the fill leases of its home. */
  readonly imports: Pick<Call, "space" | "startMs" | "endMs">[] = [];
  readonly calls: Call[] = [];
  readonly log: LogEntry[] = [];
  readonly violations: Violation[] = [];
  /** How often each fault and each noteworthy result has occurred. */
  readonly counts: Record<string, number> = {};
  /** Each may throw, to fail a call as it arrives at its object, or return a promise, to delay it. */
  readonly onCall = new Set<(call: ObjectCall) => unknown>();
  readonly onCommit = new Set<(commit: Commit) => CrashPoint | undefined>();
  /** Each is called before the handler of a visit that is part of the traffic. */
  readonly onVisit = new Set<(visit: Visit) => void>();
  /** Each is called at the end of the run, for example to close another deployment. */
  readonly onClose = new Set<() => void>();
  /** What a workload stores in a lowered storage budget. Undefined: the budget is ample. */
  filledWith: "a cache" | "kept data" | undefined;
  /** Whether a workload fills a namespace up to a quota, or with kept values. Nothing else may prevent shrinking. */
  hasLimitedData = false;
  #visits = 0;

  constructor(seed: number, time: VirtualTime, onLine?: (line: string) => void) {
    const random = new SeededRandom(seed, "deployment");
    const variables = drawVariables(random.fork("settings"));
    this.random = random;
    this.time = time;
    this.timeline = new Timeline(time.nowMs, onLine);
    this.isScaledDown = random.chance(0.7);
    this.hasSmallCrowds = random.fork("crowds").chance(0.75);
    this.skewMs = random.pick([0, 0, 20, 200]);
    const profile = variables.HALO_PLAN === "free" ? "free" : drawVariant(random, { paid: 9, worst: 1 });
    const infrastructure = new Infrastructure(time, {
      profile: profileNamed(profile),
      network: drawNetwork(random),
      random: random.fork("infrastructure"),
      skewMs: this.skewMs,
    });
    infrastructure.network.isCalm = true;
    if (random.fork("lost calls").chance(0.5)) infrastructure.hangMs = Number.POSITIVE_INFINITY;
    this.deployment = new Deployment(time, variables, infrastructure);
    this.deployment.releaseOf = () => releaseOf(this, false);
    this.deployment.servers.set(new URL(ORIGIN).host, (request, from) => from.fetch(request, Scope.running));
    if (random.chance(0.3)) new DataCentres(this.deployment, seed);
    this.homes = this.settings.HALO_HOME.map(({ home }) => home) as [Region];
    this.edges = drawEdges(random, this.homes, profile === "free");
    this.topologies = new Topologies(this.homes[0]);
    this.health = new HealthRecord(this.topologies, this.homes);
    this.onCommit.add(({ object, changes }) => {
      if (changes.includes("registration")) this.health.registeredAtMs.set(object.name, this.nowMs);
      return undefined;
    });
    this.#observe();
  }

  /** The true time, in milliseconds since the Unix epoch. */
  get nowMs(): number {
    return this.time.nowMs;
  }

  /** The current settings, with the smallest real storage budget in place of one that is scaled down. */
  get settings(): Settings {
    const { variables } = this.deployment;
    const isScaled = Number(variables.HALO_STORAGE_BYTES_MAX) < STORAGE_BYTES_MIN;
    const read = readSettings({ ...variables, ...(isScaled && { HALO_STORAGE_BYTES_MAX: `${STORAGE_BYTES_MIN}` }) });
    if (!read.ok) throw new Error(read.problems.join("; "));
    return read.settings;
  }

  /** Every object that was ever called. */
  get objects(): readonly ObjectHost[] {
    return [...this.deployment.objects.values()];
  }

  /** Like `addSpace`, but in half of the runs, only a pattern has the settings. No other namespace may begin with this name. */
  addTenant(namespace: string, settings: NamespaceRule): Space {
    const isPattern = this.random.fork(`pattern of ${namespace}`).chance(0.5);
    return this.addSpace(namespace, settings, isPattern ? `${namespace}*` : namespace);
  }

  /** Gives a workload its namespace, in a drawn home. Call this before the first visit. */
  addSpace(namespace: string, settings: NamespaceRule = {}, ruleName: string = namespace): Space {
    const others = JSON.parse(this.deployment.variables.HALO_NAMESPACES ?? "{}");
    const HALO_NAMESPACES = JSON.stringify({ ...others, [ruleName]: settings });
    if (Object.keys(settings).length > 0) this.deployment.setVariables({ HALO_NAMESPACES });
    return { namespace, home: this.random.fork(namespace).pick(this.homes) };
  }

  /** Returns `count` edges that share a data centre, and adds those that are missing. Call this before the first visit. */
  isolatesIn(region: Region, count: number): readonly Edge[] {
    const found = () => this.edges.filter((edge) => edge.region === region);
    for (let isolate = this.edges.length; found().length < count; isolate++)
      this.edges.push({ region, isolate, connection: "embedded", machine: edgeMachine(region, isolate) });
    return found().slice(-count);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.after(ms, resolve));
  }

  /** Runs a handler of the application. Resolves when its invocation has ended, with its work in `waitUntil`. */
  visit(handler: (visit: Visit) => Promise<unknown>, edge: Edge = this.edges[0]): Promise<void> {
    const invocation = new Invocation(this.deployment.edge(edge.region, edge.isolate));
    const visit = new Visit(this, edge, invocation, this.random.fork(`visit ${this.#visits++}`));
    invocation
      .run(() => handler(visit))
      .catch((error) => this.violation("simulation", "handler threw", String(error?.stack ?? error)))
      .finally(() => invocation.finish());
    return new Promise((resolve) => {
      invocation.onEnd = resolve;
    });
  }

  /** Sends an operator's request, which is a POST if it has a body. `path` follows `/admin/v1/`. */
  async admin(home: Region, path: string, body?: object): Promise<{ readonly status: number; readonly text: string }> {
    const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json", "Halo-Home": home };
    const init = { method: body === undefined ? "GET" : "POST", headers, body: body && JSON.stringify(body) };
    const response = await this.deployment.fetch(`${ORIGIN}/admin/v1/${path}`, init, this.homes[0]);
    const [{ status }, text] = [response, await response.text()];
    if (body !== undefined || status !== 200)
      this.note("operator", `${init.method} ${path} ${init.body ?? ""} in ${home}: ${status}`);
    if (status === 500) this.violation("true errors", "internal error", `${path}: ${text}`);
    return { status, text };
  }

  /** Records a disturbance that begins now. Without `lastsMs`, the caller sets its end. */
  disturb(what: Pick<Disturbance, "kind" | "machines" | "effect">, lastsMs = Number.POSITIVE_INFINITY): Disturbance {
    const disturbance = { ...what, fromMs: this.nowMs, untilMs: this.nowMs + lastsMs };
    this.health.disturbances.push(disturbance);
    return disturbance;
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  /** Counts a call that `rule` could have refused. A call that the rule exempts does not count. */
  judged(rule: Rule): void {
    this.count(`judged ${rule}`);
  }

  /** Adds a line to the timeline. */
  note(who: string, text: string): void {
    this.timeline.note(this.nowMs, who, text);
  }

  noteCall(call: Call): void {
    this.count(`call ${call.outcome}`);
    this.timeline.noteCall(call);
  }

  /** `kind`: a short name that is the same for all violations of one rule. `call`: the one that shows the violation. */
  violation(checker: Checker, kind: string, message: string, where: { call?: Call; atMs?: number } = {}): void {
    const { call } = where;
    const atMs = where.atMs ?? Math.min(this.nowMs, call?.endMs ?? this.nowMs);
    this.violations.push({ checker, kind, message, atMs, call });
  }

  #noteTopology(topology: Topology): void {
    const { cluster, epoch } = topology;
    this.timeline.noteTopology(this.nowMs, topology);
    const earlier = this.topologies.all.map((one) => one.topology).filter((one) => one.cluster === cluster);
    if (earlier.some((one) => one.epoch === epoch && !isDeepStrictEqual(one, topology)))
      this.violation("safety", "topology forks", `${cluster} has two topologies with epoch ${epoch}`);
    if (earlier.some((one) => one.epoch > epoch && incarnationStartOf(one.epoch) <= epoch))
      this.violation("safety", "topology forks", `${cluster} returns to epoch ${epoch}`);
  }

  #observe(): void {
    const { deployment } = this;
    deployment.onCall = (call) => {
      this.timeline.noteMessage(this.nowMs, call);
      return [...this.onCall].map((observer) => observer(call)).find((result) => result instanceof Promise);
    };
    deployment.onCommit = (commit) => {
      const crashPoint = [...this.onCommit].map((observer) => observer(commit)).find(Boolean);
      const topology = crashPoint === "before" ? undefined : this.topologies.observe(commit, this.nowMs);
      if (topology !== undefined) this.#noteTopology(topology);
      return crashPoint;
    };
    deployment.onStart = (name, ms) => {
      if (ms > QUICK_START_MS) this.disturb({ kind: "slow_start", machines: [name], effect: "delay" }, ms);
    };
    deployment.onLog = (line) => {
      const fields = line.startsWith("{") ? JSON.parse(line) : { event: "uncaught", line };
      this.log.push({ ...fields, atMs: this.nowMs });
      this.timeline.noteLog(this.nowMs, fields);
    };
  }
}

/** The losses and delays apply only during the fault `lossy`. */
function drawNetwork(random: SeededRandom) {
  return {
    delayMs: [1, 50] as const,
    jitterMs: random.pick([0, 1, 5]),
    lossProbability: random.logarithmic(0.005, 0.15),
    lossIsNoticedProbability: random.pick([0.5, 0.9, 1]),
    repeatProbability: random.pick([0, 0.05]),
    stragglerProbability: random.pick([0, 0.02, 0.1]),
    stragglerMsMax: random.logarithmic(100, 8_000),
  };
}

/** On the free plan, a Worker has too few subrequests to reach Halo over HTTP. */
function drawEdges(random: SeededRandom, homes: World["homes"], isFree: boolean): World["edges"] {
  const regions = [...homes, random.pick(REGIONS)];
  const edge = (region: Region, isolate: number, connection: Edge["connection"]): Edge => {
    return { region, isolate, connection, machine: edgeMachine(region, isolate) };
  };
  const others = Array.from({ length: random.below(4) }, (_, at) =>
    edge(random.pick(regions), at + 1, drawVariant(random, { embedded: 2, service: 1, http: isFree ? 0 : 2 })),
  );
  return [edge(homes[0], 0, "embedded"), ...others];
}
