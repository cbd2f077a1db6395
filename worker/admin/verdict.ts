// Pure. Says whether a cluster is healthy, and otherwise what is wrong and what to do. The command line and the console
// both show this verdict. The texts speak of keys and replicas only, so that they need no knowledge of Raft. `doctor`
// and `status --verbose` have the details.

import { plural } from "../../common/plural.ts";
import { formatDuration } from "../../common/time/duration-text.ts";
import type { ClusterView, ReplicaView, ShardView } from "./admin-schemas.ts";
import { platformLimitAt, problemOf } from "./faults.ts";
import { isOnlyLimited, limitAdvice, replicasOf } from "./limit-advice.ts";
import { hasMajority, shardStatus } from "./shard-status.ts";
import { storageProblemsOf } from "./storage-problems.ts";

export interface Verdict {
  readonly state: keyof typeof SUMMARIES;
  readonly summary: string;
  /** The reasons for the state, with the worst first. */
  readonly problems: readonly Problem[];
  /** The shards that own slots, but cannot serve all requests. */
  readonly unavailable: readonly ShardView[];
}

interface Problem {
  readonly text: string;
  /** What to do. Commands stand between backticks. */
  readonly advice: string;
}

/** The lag that counts as a problem, in log entries. Even under load, a healthy follower lags by less. */
export const LAG_WARN = 1_000;

const SUMMARIES = { healthy: "healthy", degraded: "degraded, but all keys are available", failing: "failing" } as const;

const DOCTOR = "run `npx halo-cache doctor`, which says how to fix it";
const RETRY = "check again in a few seconds; if this persists, run `npx halo-cache doctor`";
const REPLACEMENT =
  "if this lasts, run `npx halo-cache doctor`; the health check replaces a replica that fails for 15 minutes";

export function verdictOf(view: ClusterView): Verdict {
  const { outages, unavailable } = outagesOf(view);
  const problems = [...outages, ...replicaProblemsOf(view), ...storageProblemsOf(view), ...delaysOf(view)];
  const state = outages.length > 0 ? "failing" : problems.length > 0 ? "degraded" : "healthy";
  return { state, summary: SUMMARIES[state], problems, unavailable };
}

/** The shards that own slots, and whose majority does not answer. */
export function shardsDown({ shards }: ClusterView): readonly ShardView[] {
  return shards.filter((shard) => shard.slots > 0 && !hasMajority(shard));
}

/** The regions with standbys. */
export function standbyRegions(shards: readonly Pick<ShardView, "standby">[]): readonly string[] {
  return [...new Set(shards.flatMap(({ standby }) => standby?.region ?? []))];
}

/** The standbys that are further behind than they may be. */
export function lateStandbys(shards: readonly Pick<ShardView, "shard" | "standby">[]) {
  return shards.flatMap(({ shard, standby }) =>
    standby !== undefined && standby.behindMs > standby.behindMsMax ? [{ shard, ...standby }] : [],
  );
}

/** Returns the problems that make requests fail. A shard with several problems counts only towards the first. */
function outagesOf(view: ClusterView): { outages: Problem[]; unavailable: ShardView[] } {
  const owners = view.shards.filter(({ slots }) => slots > 0);
  const keysOf = (shards: readonly ShardView[]) => (shards.length === owners.length ? "all keys" : "some keys");
  const down = shardsDown(view);
  const blocked = owners.filter((shard) => !down.includes(shard) && isBlocked(shard));
  const electing = owners.filter(
    (shard) => !down.includes(shard) && !blocked.includes(shard) && shardStatus(shard) === "no leader",
  );
  const outages: Problem[] = [];
  if (down.length > 0) {
    const text = `writes and strong reads of ${keysOf(down)} fail, because too few of their replicas answer`;
    outages.push({ text, advice: adviceFor(down, DOCTOR) });
  }
  if (blocked.length > 0) {
    const text = "requests may fail, because too few replicas passed the last check";
    outages.push({ text, advice: adviceFor(blocked, DOCTOR) });
  }
  if (electing.length > 0)
    outages.push({ text: `writes to ${keysOf(electing)} wait until their replicas elect a leader`, advice: RETRY });
  if (view.ownership !== undefined)
    outages.push({ text: "the replicas disagree about where some keys are stored", advice: RETRY });
  return { outages, unavailable: [...down, ...blocked, ...electing] };
}

/** Returns how to lift a limit of the platform if that is the only fault of these shards, and otherwise `usual`. */
function adviceFor(shards: readonly ShardView[], usual: string): string {
  return (shards.every(isOnlyLimited) ? limitAdvice(replicasOf(shards)) : undefined) ?? usual;
}

function isBlocked({ cannotCommit, replicas }: ShardView): boolean {
  const working = replicas.filter((replica) => problemOf(replica) === undefined || replica.fault === "diverged");
  return cannotCommit !== undefined || working.length <= replicas.length / 2;
}

function replicaProblemsOf({ shards, underReplicated }: ClusterView): Problem[] {
  const replicas = replicasOf(shards);
  const missing = new Set(underReplicated.flatMap((shard) => shard.missing));
  const problems: Problem[] = [];
  const add = (found: readonly ReplicaView[], [one, many]: readonly [string, string], advice: string) => {
    if (found.length > 0) problems.push({ text: plural(found.length, `replica ${one}`, `replicas ${many}`), advice });
  };
  const silent = replicas.filter(({ error }) => error !== null);
  const lost = silent.filter((replica) => platformLimitAt(replica) === undefined);
  add(lost, ["does not answer", "do not answer"], REPLACEMENT);
  const limited = silent.filter((replica) => !lost.includes(replica));
  for (const [limit, found] of Map.groupBy(limited, problemOf))
    add(found, [`cannot be called (${limit})`, `cannot be called (${limit})`], limitAdvice(found) ?? DOCTOR);
  const answering = replicas.filter(({ error }) => error === null);
  // Passes no `damagedSlots` to `problemOf`, so that the description names no slots.
  for (const [fault, found] of Map.groupBy(answering, ({ fault }) => problemOf({ error: null, fault }))) {
    if (fault !== undefined)
      add(found, [`is faulty (${fault})`, `are faulty (${fault})`], limitAdvice(found) ?? DOCTOR);
  }
  const behind = answering.filter(
    ({ name, fault, lag }) => fault === undefined && (missing.has(name) || (lag ?? 0) > LAG_WARN),
  );
  add(behind, ["has not caught up yet", "have not caught up yet"], RETRY);
  return problems;
}

function delaysOf({ decisions, moves, shards }: ClusterView): Problem[] {
  const problems: Problem[] = [];
  // The Directory stores the decisions together with the faults that the last health check has found. So if the
  // decisions are missing, those faults are unknown too.
  if (decisions === undefined) {
    const advice = limitAdvice(replicasOf(shards)) ?? RETRY;
    problems.push({ text: "the results of the last health check cannot be read", advice });
  }
  if ((moves.waiting ?? []).length > 0)
    problems.push({ text: "some keys cannot move until damaged data is repaired", advice: DOCTOR });
  const late = lateStandbys(shards);
  if (late.length > 0) {
    const behind = formatDuration(Math.max(...late.map(({ behindMs }) => behindMs)));
    const text = `the standby copy in ${standbyRegions(shards).join(", ")} is ${behind} behind`;
    problems.push({
      text,
      advice: "it should catch up by itself within a few minutes; if not, run `npx halo-cache doctor`",
    });
  }
  return problems;
}
