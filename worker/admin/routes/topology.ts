// /admin/v1/topology: GET reads the topology, POST plans a change and publishes it unless it is a dry run. DELETE of
// /moves cancels pending moves. The changes themselves are in routing/.

import type { z } from "zod";
import { type Parsed, type ProblemSlug, parsed, problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { ChangeReply } from "../../../durable/wire/topology-replies.ts";
import type { MovePlan, MoveReason } from "../../../routing/topology/rebalance.ts";
import type { ChangeRefusalCode } from "../../../routing/topology/shard-change.ts";
import type { SlotMove, Topology } from "../../../routing/topology/topology.ts";
import { changedTopology, type TopologyChange } from "../../../routing/topology/topology-change.ts";
import type { AccessDeps } from "../../audit/audit.ts";
import { checkKey } from "../../http/key.ts";
import { targetIn } from "../../http/key-target.ts";
import { parseNamespace } from "../../http/namespace.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import type { Timers } from "../../shards/ports.ts";
import type { TopologyHolder } from "../../shards/topology-holder.ts";
import type { WaitUntil } from "../../v1/kv/kv-context.ts";
import { type BodyDeps, readJson, readQuery, SMALL_BODY_BYTES_MAX } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { changeQuerySchema, epochQuerySchema, topologyChangeSchema } from "../../v1/schemas/schemas.ts";
import type { ClusterView, MovePair } from "../admin-schemas.ts";

export const TOPOLOGY_PATH = "/admin/v1/topology";
export const MOVES_PATH = `${TOPOLOGY_PATH}/moves`;

/** Calls to the Directory. They reject if it is unreachable. */
export interface TopologyAdmin {
  read(): Promise<Topology>;
  change(change: TopologyChange, expectedEpoch: number): Promise<ChangeReply>;
  /** Records a pause of background work. Resolves with the end of the pause, in milliseconds since the Unix epoch. */
  pauseBackground(forMs: number): Promise<number>;
}

/** How long the edge waits for the Directory. After that, the Directory counts as unreachable. */
export const DIRECTORY_MS_MAX = 5_000;
/**
 * The longest change. The edge asks the replicas of every affected shard before it publishes the change, and informs
 * them afterwards.
 */
export const CHANGE_MS_MAX = 30_000;

export interface TopologyDeps extends BodyDeps, AccessDeps {
  readonly timers: Timers;
  readonly admin: TopologyAdmin;
  readonly topology: Pick<TopologyHolder, "maybeInstall">;
}

const SLUGS: Readonly<Record<ChangeRefusalCode, ProblemSlug>> = {
  invalid: "invalid-change",
  unknown_shard: "unknown-shard",
  unknown_region: "unknown-region",
  moves_pending: "moves-pending",
  last_shard: "last-shard",
  shard_not_empty: "shard-not-empty",
  shard_draining: "shard-draining",
  move_finished: "move-finished",
  nothing_to_change: "nothing-to-change",
};

export async function handleTopology({ admin, timers }: TopologyDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const topology = await reached(timers, DIRECTORY_MS_MAX, admin.read());
  return topology === undefined ? noDirectory() : jsonReply({ topology, progress: progressOf(topology) }, {});
}

export async function handleTopologyChange(
  deps: TopologyDeps,
  request: Request,
  waitUntil: WaitUntil,
): Promise<Response> {
  const query = readQuery(request.url, changeQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const body = await readJson(deps, request, topologyChangeSchema, SMALL_BODY_BYTES_MAX);
  if (!body.ok) return problemReply(body.problem);
  const { epoch, ...asked } = body.value;
  const change = changeOf(asked, request.headers);
  if (!change.ok) return problemReply(change.problem);
  if (query.value.dry_run === "true") return dryRun(deps, change.value, epoch);
  return published(deps, change.value, epoch, waitUntil);
}

/** Replaces a key in the request by its slot. The key belongs to the namespace that the request names. */
function changeOf(
  asked: Omit<z.infer<typeof topologyChangeSchema>, "epoch">,
  headers: Headers,
): Parsed<TopologyChange> {
  // The schema accepts any region. The topology change refuses unknown ones.
  const change = asked as TopologyChange | { readonly kind: "move_slots"; readonly to: number; readonly key: string };
  if (change.kind !== "move_slots" || !("key" in change)) return parsed(change);
  const namespace = parseNamespace(headers.get("Halo-Namespace"));
  if (!namespace.ok) return namespace;
  const key = checkKey(change.key);
  if (!key.ok) return key;
  return parsed({ kind: "move_slots", to: change.to, slots: [targetIn(namespace.value, key.value).slot] });
}

export async function handleMovesCancel(deps: TopologyDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const query = readQuery(request.url, epochQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  return published(deps, { kind: "cancel_moves" }, Number(query.value.epoch), waitUntil);
}

/** Plans the change on the current topology without publishing it. */
async function dryRun({ admin, timers }: TopologyDeps, change: TopologyChange, epoch: number): Promise<Response> {
  const current = await reached(timers, DIRECTORY_MS_MAX, admin.read());
  if (current === undefined) return noDirectory();
  if (current.epoch !== epoch) return epochConflict(current);
  const changed = changedTopology(current, change);
  if (!changed.ok) return problemReply(problem(SLUGS[changed.code], changed.problem));
  return jsonReply({ dryRun: true, epoch: changed.topology.epoch, plan: planOf(changed.plan) }, {});
}

export async function published(
  deps: TopologyDeps,
  change: TopologyChange,
  epoch: number,
  waitUntil: WaitUntil,
): Promise<Response> {
  const publishing = publish(deps, change, epoch);
  // The replicas must be told and the audit log written even if the client disconnects.
  waitUntil(publishing);
  const reply = await publishing;
  const { topology: holder } = deps;
  switch (reply?.status) {
    case undefined:
      return noDirectory();
    case "epoch_conflict":
      return epochConflict(reply.current);
    case "refused":
      return problemReply(problem(SLUGS[reply.code], reply.problem));
    case "invalid":
      return problemReply(problem("invalid-change", reply.problem));
    case "unavailable":
      return problemReply(problem("unavailable", `${reply.problem}; nothing was changed`), { "Retry-After": "1" });
    case "ok": {
      const { topology, plan, unreachable } = reply;
      holder.maybeInstall(topology);
      return jsonReply({ dryRun: false, epoch: topology.epoch, plan: planOf(plan), unreachable }, {});
    }
  }
}

async function publish(
  { admin, audit, principal, timers }: TopologyDeps,
  change: TopologyChange,
  epoch: number,
): Promise<ChangeReply | undefined> {
  const reply = await reached(timers, CHANGE_MS_MAX, admin.change(change, epoch));
  await audit(principal, "topology.change", change.kind, { ...change, epoch }, outcomeOf(reply));
  return reply;
}

/** Returns the outcome as the audit log names it. */
function outcomeOf(reply: ChangeReply | undefined): string {
  if (reply === undefined) return "unknown-outcome";
  if (reply.status === "refused") return SLUGS[reply.code];
  return reply.status.replaceAll("_", "-");
}

/** Returns the result of the call. Undefined: it has failed or takes too long. */
function reached<T>(timers: Timers, ms: number, call: Promise<T>): Promise<T | undefined> {
  return inTime(call, ms, timers);
}

function noDirectory(): Response {
  const detail = "the Directory cannot be reached; a change may have been published all the same: read the topology";
  return problemReply(problem("unavailable", detail), { "Retry-After": "1" });
}

function epochConflict({ epoch }: Topology): Response {
  const found = problem("epoch-conflict", `the epoch is ${epoch}; read the topology, and decide again`);
  return problemReply(found, {}, { epoch });
}

/** Groups the moves by source, target and reason, in that order. */
function planOf(plan: MovePlan | undefined) {
  const { moves = [], idealSlots = 0, loads = [] } = plan ?? {};
  const groups = new Map<string, { from: number; to: number; reason: MoveReason; slots: number[] }>();
  for (const { slot, from, to, reason } of moves) {
    const name = `${from} ${to} ${reason}`;
    const group = groups.get(name) ?? { from, to, reason, slots: [] };
    group.slots.push(slot);
    groups.set(name, group);
  }
  const ordered = [...groups.values()].sort(
    (one, other) => one.from - other.from || one.to - other.to || (one.reason < other.reason ? -1 : 1),
  );
  return { movedSlots: moves.length, idealSlots, moves: ordered, shards: loads };
}

/** Counts the slots that are still to move, by pair of shards. */
export function progressOf({ moves = [], cancelled = [] }: Topology): ClusterView["moves"] {
  return { pending: countPairs(moves), cancelled: countPairs(cancelled) };
}

function countPairs(moves: readonly SlotMove[]): MovePair[] {
  const pairs = new Map<string, MovePair>();
  for (const { from, to, epoch } of moves) {
    const name = `${from} ${to} ${epoch}`;
    const pair = pairs.get(name) ?? { from, to, epoch, slots: 0 };
    pair.slots += 1;
    pairs.set(name, pair);
  }
  return [...pairs.values()];
}
