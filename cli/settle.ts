// Waits until a topology change is complete, by following the cluster's events. If the command stops waiting, the
// change continues.

import type { ClusterView, ReplicaView } from "../worker/admin/admin-schemas.ts";
import { afterPartialWork, CliError, EXIT } from "./exit.ts";
import type { Session } from "./session.ts";
import { printable } from "./terminal/escape.ts";
import { Progress } from "./terminal/progress.ts";
import { slotsOf, waitingText } from "./view.ts";
import type { WatchEvent } from "./watch.ts";

const INTERVAL_MS = 500;
/** How long a successor may answer without voting before the command wakes its group. */
const WAKE_AFTER_MS = 3_000;
const SILENT_MS_MAX = 60_000;
/** How long the command waits for a successor's vote before it names `doctor`. A large shard may take longer to copy. */
const HINT_AFTER_MS = 60_000;

/**
 * Pure. Returns how many slots have to move and how many replicas are to be added before the change of `epoch` is
 * complete. Returns undefined if the view is older than the change. `Wait` explains `only`.
 */
export function remainingWork(
  view: ClusterView,
  epoch: number,
  only?: Wait["only"],
): { slots: number; replicas: number } | undefined {
  if (view.epoch < epoch) return undefined;
  const { moves, underReplicated } = view;
  const missing = underReplicated.flatMap((shard) => shard.missing);
  const successor = successorIn(view, only)?.name;
  const replicas = missing.filter((name) => only === undefined || name === successor).length;
  return { slots: slotsOf(moves.pending) + slotsOf(moves.cancelled), replicas };
}

/** Returns the replica that is listed now. A successor that never voted may have been replaced in turn. */
function successorIn({ shards }: ClusterView, only: Wait["only"]): ReplicaView | undefined {
  return shards.find(({ shard }) => shard === only?.shard)?.replicas.find(({ replica }) => replica === only?.replica);
}

/**
 * Returns a function that is called with each view of a successor that does not vote, and wakes the group once after
 * that successor has begun to answer. A group quiesces while its new member is silent. Without requests, only the next
 * health check would wake it.
 */
function groupWaker(session: Session): (successor: ReplicaView | undefined) => Promise<void> {
  let answering: { readonly name: string; dueMs: number } | undefined;
  return async (successor) => {
    if (successor?.error !== null) answering = undefined;
    else if (answering?.name !== successor.name)
      answering = { name: successor.name, dueMs: Date.now() + WAKE_AFTER_MS };
    if (answering === undefined || Date.now() < answering.dueMs) return;
    answering.dueMs = Number.POSITIVE_INFINITY;
    const { clusterViewSchema } = await import("../worker/admin/admin-schemas.ts");
    const admin = await session.admin();
    // The check's test write wakes the group. A failure is ignored, because it only makes the wait longer.
    await admin.post("/admin/v1/check", {}, clusterViewSchema, { signal: session.signal }).catch(() => undefined);
  };
}

/** Returns a function that is called with each view of a successor that does not vote, and names `doctor` once. */
function doctorHint(progress: Progress): (successor: ReplicaView | undefined) => void {
  let dueMs = Date.now() + HINT_AFTER_MS;
  return (successor) => {
    if (successor === undefined || Date.now() <= dueMs) return;
    dueMs = Number.POSITIVE_INFINITY;
    progress.note(`${printable(successor.name)} does not vote yet: if this lasts, run \`npx halo-cache doctor\``);
  };
}

export interface Wait {
  /** The epoch that the change has published. */
  readonly epoch: number;
  /** What to wait for. "slots": until all slots have moved. "replicas": until all listed replicas vote. */
  readonly until: "slots" | "replicas";
  /** The number of slots or replicas that this change concerns. Absent: no progress bar is shown. */
  readonly total?: number;
  /**
   * The replaced replica. If it is set, the wait covers only its successor, because other replicas may stay missing.
   * Otherwise the wait covers all replicas.
   */
  readonly only?: { readonly shard: number; readonly replica: number };
  /** Ends the wait with this error once the successor has not answered for `SILENT_MS_MAX`. Absent: it waits on. */
  readonly ifSilent?: CliError | undefined;
}

export async function waitUntilSettled(session: Session, wait: Wait): Promise<ClusterView> {
  const { epoch, until, total, only, ifSilent } = wait;
  const { watchCluster } = await import("./watch.ts");
  const progress = new Progress(session.out, until);
  const events = watchCluster(await session.admin(), { intervalMs: INTERVAL_MS, signal: session.signal });
  // The total of the progress bar. It grows if other changes add slots or replicas, so that the bar never shows less
  // than 0 %.
  let most = total ?? 0;
  let told: string | undefined;
  const wakeFor = groupWaker(session);
  let answeredMs = Date.now();
  const hintFor = doctorHint(progress);
  try {
    for await (const event of events) {
      if (event.kind !== "view") {
        note(progress, event);
        continue;
      }
      const left = remainingWork(event.view, epoch, only)?.[until];
      if (left === undefined) continue;
      const waiting = waitingText(event.view.moves);
      if (waiting !== undefined && waiting !== told) progress.note(printable(`waiting: ${waiting}`));
      told = waiting;
      most = Math.max(most, left);
      if (total !== undefined) progress.at(most - left, most);
      if (left === 0) return event.view;
      const successor = successorIn(event.view, only);
      if (successor?.error === null) answeredMs = Date.now();
      if (ifSilent !== undefined && Date.now() - answeredMs > SILENT_MS_MAX) break;
      hintFor(successor);
      await wakeFor(successor);
    }
  } catch (error) {
    if (!session.signal.aborted)
      throw afterPartialWork(error, `the change is published as epoch ${epoch}, and continues`);
    throw new CliError(
      EXIT.interrupted,
      "stopped waiting, but the change continues: `npx halo-cache status --verbose` shows its progress",
    );
  } finally {
    progress.end();
  }
  throw ifSilent ?? new Error("a watch does not end by itself");
}

function note(progress: Progress, event: Exclude<WatchEvent, { kind: "view" }>): void {
  if (event.kind === "stale") progress.note(`reconnecting: ${printable(event.reason)}`);
  else if (event.change.kind !== "move" && event.change.kind !== "epoch") {
    const where = event.change.shard === undefined ? "" : `shard ${event.change.shard}: `;
    progress.note(printable(`${where}${event.change.text}`));
  }
}
