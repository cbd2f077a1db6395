// `halo-cache status`: shows the health, keys, size and hit ratios of the cluster, or of each home. With --verbose, it
// also shows the shards, the replicas and the autopilot's decisions.

import type { Command } from "commander";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import type { Home } from "../../routing/regions/homes.ts";
import type { ClusterView, NamespacesView, ReplicaView, ShardView } from "../../worker/admin/admin-schemas.ts";
import { problemOf } from "../../worker/admin/faults.ts";
import { hasMajority, isSilent, shardStatus } from "../../worker/admin/shard-status.ts";
import { keptShareOf, mostKept, percentText } from "../../worker/admin/storage-problems.ts";
import { atMost, totalAtMost } from "../../worker/admin/upper-bound.ts";
import { EXIT, endingOf } from "../exit.ts";
import { healthOf } from "../health.ts";
import { type HomeRow, readHomes, titleOf } from "../homes.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { formatsText } from "../shared/formats.ts";
import type { Output, Pair } from "../terminal/output.ts";
import type { Cell, Paint } from "../terminal/table.ts";
import { formatBytes, formatCount, formatDuration, plural } from "../terminal/units.ts";
import { lateStandbys, placeOf, shardNames, shardsDown, slotsOf, standbyRegions, waitingText } from "../view.ts";

export function addStatus(program: Command, start: Start): void {
  program.command("status").description("show health, keys and size").action(start(status));
}

async function status(session: Session): Promise<void> {
  const { out } = session;
  const homes = session.home === undefined ? await readHomes(session) : [];
  if (homes.length > 1) return await statusOfHomes(session, homes);
  const view = await readView(session, session.home);
  if (out.isJson) return out.json(view);
  await printHome(session, session.home, view);
}

/** Reads the view of a home, and makes the command fail if a shard is down. */
async function readView(session: Session, home: Home | undefined): Promise<ClusterView> {
  const { signal } = session;
  const admin = await session.admin(home);
  const first = await admin.cluster({ signal });
  // Reads the view again if a shard seems down. A healthy replica that has hibernated may take longer to start than the
  // first request waits for it.
  const view = shardsDown(first).length === 0 ? first : await admin.cluster({ signal });
  if (shardsDown(view).length > 0 && session.exitCode === EXIT.ok) session.exitCode = EXIT.unavailable;
  return view;
}

/** Prints the status of each home, even if another home fails. The first failure decides the exit code. */
async function statusOfHomes(session: Session, homes: readonly HomeRow[]): Promise<void> {
  const { out, signal } = session;
  const failed = (error: unknown): string => {
    signal.throwIfAborted();
    const { exitCode, line } = endingOf(error, session.secrets);
    if (session.exitCode === EXIT.ok) session.exitCode = exitCode;
    return line.replace(/^halo-cache: /, "");
  };
  const read = async (row: HomeRow): Promise<HomeRow & { view?: ClusterView; error?: string }> => {
    const view = await readView(session, row.home).catch(failed);
    return typeof view === "string" ? { ...row, error: view } : { ...row, view };
  };
  const found = await Promise.all(homes.map(read));
  if (out.isJson) return out.json({ homes: found });
  for (const [at, { view, error, ...row }] of found.entries()) {
    if (at > 0) out.line();
    out.line(out.paint("bold")(titleOf(row)));
    const problem = view === undefined ? error : await printHome(session, row.home, view).catch(failed);
    if (typeof problem === "string") out.line(out.paint("red")(problem));
  }
}

async function printHome(session: Session, home: Home | undefined, view: ClusterView): Promise<void> {
  const { out, signal } = session;
  if (session.options.verbose === true) printDetails(out, view);
  else out.pairs(summaryOf(view));
  const { namespacesSchema } = await import("../../worker/admin/admin-schemas.ts");
  const admin = await session.admin(home);
  printNamespaces(out, await admin.read("/admin/v1/namespaces", namespacesSchema, { signal }), view);
}

function printDetails(out: Output, view: ClusterView): void {
  out.pairs(detailsOf(view));
  out.line();
  out.table(SHARD_COLUMNS, view.shards.map(shardRow(out)));
  out.line();
  out.table(REPLICA_COLUMNS, replicasOf(view).map(replicaRow(out)));
  printDecisions(out, view);
}

const DECISION_ROWS_MAX = 8;

function printDecisions(out: Output, { recordedAt, decisions = [] }: ClusterView): void {
  if (decisions.length === 0) return;
  const rows = decisions
    .slice(0, DECISION_ROWS_MAX)
    .map(({ decidedAt, action, reason }) => [
      `${formatDuration(Math.max(0, recordedAt - decidedAt))} ago`,
      action,
      reason,
    ]);
  out.line();
  out.table([{ title: "WHEN", align: "right" }, { title: "AUTOPILOT" }, { title: "REASON" }], rows);
}

const NAMESPACE_ROWS_MAX = 20;

const NAMESPACE_COLUMNS = [
  { title: "NAMESPACE" },
  { title: "KEYS", align: "right" },
  { title: "BYTES", align: "right" },
  { title: "HIT RATIO", align: "right" },
] as const;

function printNamespaces(out: Output, { namespaces: stored, shards }: NamespacesView, view: ClusterView): void {
  const read = view.hits.filter(({ reads }) => reads > 0);
  const ratios = new Map(read.map((one) => [one.namespace, `${((100 * one.hits) / one.reads).toFixed(1)} %`]));
  // A namespace without data gets a row if it has reads. The proxy's namespace is the exception, because `doctor` reads
  // it even in deployments without a proxy.
  const empty = [...ratios.keys()]
    .filter((name) => name !== PROXY_NAMESPACE && !stored.some(({ namespace }) => namespace === name))
    .map((namespace) => ({ namespace, keys: 0, bytes: 0 }));
  const namespaces: NamespacesView["namespaces"] = [...stored, ...empty];
  if (namespaces.length === 0) return;
  const rows = namespaces
    .slice(0, NAMESPACE_ROWS_MAX)
    .map((one) => [
      one.namespace || "(default)",
      atMost(one.keys, formatCount, one),
      atMost(one.bytes, formatBytes, one),
      ratios.get(one.namespace) ?? "-",
    ]);
  out.line();
  out.table(NAMESPACE_COLUMNS, rows);
  if (namespaces.length > rows.length) out.line(`and ${plural(namespaces.length - rows.length, "smaller namespace")}`);
  if (shards.length > 0) out.line(storageText(shards, view));
}

/** Gives the largest used share and the largest kept share of any shard. A nearly empty cluster needs only the first. */
function storageText(shards: NamespacesView["shards"], view: ClusterView): string {
  const shares = shards.map((shard) => ({ ...shard, share: shard.usedBytes / shard.budgetBytes }));
  const fullest = shares.reduce((one, other) => (other.share > one.share ? other : one));
  const used = fullest.share;
  const text = `storage is ${atMost(used, percentText, fullest)} full`;
  const kept = mostKept(view.shards);
  if (kept === undefined || Math.max(used, keptShareOf(kept)) < 0.01) return text;
  return `${text}, and kept data fills ${atMost(keptShareOf(kept), percentText, kept)}`;
}

function replicasOf({ shards }: ClusterView): readonly ReplicaView[] {
  return shards.flatMap(({ replicas }) => replicas);
}

function reachableText(view: ClusterView): string {
  const replicas = replicasOf(view);
  return `${replicas.filter(({ error }) => error === null).length} of ${replicas.length} reachable`;
}

/**
 * Describes the number and size of the keys. A shard reports no keys if none of its replicas answers, so the text says
 * when the count is incomplete. It would otherwise look like a loss of data.
 */
function dataText({ shards }: ClusterView): string {
  const silent = shards.filter(isSilent);
  if (silent.length === shards.length) return "unknown";
  const keys = totalAtMost(shards, "keys", (count) => plural(count, "key"));
  return `${keys}, ${totalAtMost(shards, "bytes", formatBytes)}${silent.length > 0 ? ", not counting unreachable keys" : ""}`;
}

/** The lines of the default output. They name no terms, epochs, slots or shards. */
export function summaryOf(view: ClusterView): readonly Pair[] {
  const { cluster, version, moves, background } = view;
  const pairs: Pair[] = [
    ...healthOf(view),
    ["data", dataText(view)],
    ["replicas", reachableText(view)],
    ["cluster", `${cluster}, version ${version}`],
  ];
  // Cloudflare's support needs the reference, and the fault may be over before the user asks again with --verbose.
  const referenced = replicasOf(view).find(({ error }) => error?.includes("; reference = "))?.error;
  if (referenced) pairs.push(["error", referenced]);
  if (slotsOf([...moves.pending, ...moves.cancelled]) > 0) pairs.push(["moving", "the keys are being redistributed"]);
  if (background.paused) pairs.push(["background", "paused"]);
  return pairs;
}

/** The lines that --verbose prints instead. */
export function detailsOf(view: ClusterView): readonly Pair[] {
  const { cluster, version, epoch, defaults, moves, underReplicated, background, shards } = view;
  const replicas = replicasOf(view);
  const pending = slotsOf(moves.pending);
  const cancelled = slotsOf(moves.cancelled);
  const pairs: Pair[] = [
    ...healthOf(view),
    ["data", dataText(view)],
    ["replicas", `${reachableText(view)}, ${plural(shards.length, "shard")}`],
    ["cluster", `${cluster}, version ${version}, epoch ${epoch}`],
    ["format", formatsText(replicas) ?? "unknown"],
    ["defaults", `${defaults.consistency}, ${defaults.balance}`],
  ];
  const { min = 0, max = 0 } = view.shardRange ?? {};
  if (min < max) pairs.push(["autopilot", `${min} to ${max} shards`]);
  const down = shardsDown(view);
  if (down.length > 0) pairs.push(["down", `${shardNames(down)}: a majority of the replicas does not answer`]);
  for (const { shard, cannotCommit } of shards) {
    if (cannotCommit !== undefined) pairs.push(["cannot commit", `shard ${shard}: ${cannotCommit}`]);
  }
  for (const replica of replicas) {
    if (replica.fault !== undefined) pairs.push(["faulty", `${replica.name} (${problemOf(replica)})`]);
  }
  if (pending + cancelled > 0) pairs.push(["moving", `${plural(pending, "slot")}, ${cancelled} being cancelled`]);
  const waiting = waitingText(moves);
  if (waiting !== undefined) pairs.push(["move waits", waiting]);
  if (underReplicated.length > 0) {
    pairs.push([
      "under-replicated",
      underReplicated.map(({ shard, missing }) => `${shard} (${missing.join(", ")})`).join("; "),
    ]);
  }
  const regions = standbyRegions(shards);
  const late = lateStandbys(shards).map(
    ({ shard, behindMs }) => `shard ${shard} is ${formatDuration(behindMs)} behind`,
  );
  if (regions.length > 0) pairs.push(["standby", `${regions.join(", ")}: ${late.join("; ") || "up to date"}`]);
  if (background.paused) pairs.push(["background", "paused"]);
  return pairs;
}

const SHARD_COLUMNS = [
  { title: "SHARD", align: "right" },
  { title: "STATE" },
  { title: "SLOTS", align: "right" },
  { title: "KEYS", align: "right" },
  { title: "BYTES", align: "right" },
  { title: "TERM", align: "right" },
  { title: "LEADER" },
] as const;

function shardRow(out: Output): (shard: ShardView) => Cell[] {
  return (shard) => [
    shard.shard,
    hasMajority(shard) ? shard.state : { text: "down", paint: out.paint("red") },
    shard.slots,
    atMost(shard.keys, formatCount, shard),
    atMost(shard.bytes, formatBytes, shard),
    shard.term ?? "-",
    leaderCell(out, shard),
  ];
}

function leaderCell(out: Output, shard: ShardView): Cell {
  const leader = shard.replicas.find(({ name }) => name === shard.leader);
  if (leader !== undefined) return placeOf(leader);
  const text = shardStatus(shard);
  return text === "quiescent" ? text : { text, paint: out.paint("yellow") };
}

const REPLICA_COLUMNS = [
  { title: "SHARD", align: "right" },
  { title: "REPLICA", align: "right" },
  { title: "LOCATION" },
  { title: "ROLE" },
  { title: "HEALTH" },
  { title: "TERM", align: "right" },
  { title: "COMMIT", align: "right" },
  { title: "APPLIED", align: "right" },
  { title: "LAG", align: "right" },
  { title: "KEYS", align: "right" },
  { title: "LOG", align: "right" },
  { title: "NAME" },
] as const;

function replicaRow(out: Output): (replica: ReplicaView) => Cell[] {
  return (replica) => [
    replica.shard,
    replica.replica,
    placeOf(replica),
    replica.role === null ? "-" : `${replica.role}${replica.quiesced === true ? ", quiescent" : ""}`,
    { text: healthText(replica), paint: healthPaint(out, replica) },
    replica.term ?? "-",
    replica.commitIndex ?? "-",
    replica.appliedIndex ?? "-",
    replica.lag ?? "-",
    replica.keys === null ? "-" : atMost(replica.keys, formatCount, replica),
    replica.logBytes === null ? "-" : formatBytes(replica.logBytes),
    replica.name,
  ];
}

function healthText(replica: ReplicaView): string {
  const problem = problemOf(replica);
  return problem === undefined ? replica.health : `${replica.health}: ${problem}`;
}

function healthPaint(out: Output, { health, error }: ReplicaView): Paint {
  if (health === "alive" && error === null) return out.paint("green");
  return out.paint(health === "dead" ? "red" : "yellow");
}
