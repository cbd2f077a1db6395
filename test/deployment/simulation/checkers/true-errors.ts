// True errors: each error that a caller gets, and each one in the log, has the cause that it names. The workloads check
// that a refused call has changed nothing.

import { LOG_EVENTS, type LogEventName, SLOW_CAUSES } from "../../../../common/telemetry/log-events.ts";
import { parseReplicaName } from "../../../../routing/topology/replica-name.ts";
import { type Call, FAILURES, failureOf } from "../call.ts";
import { type Disturbance, LOST_DATA, REFUSED_WRITES } from "../health.ts";
import type { World } from "../world.ts";

type Kinds = readonly Disturbance["kind"][];

const DAMAGE: Kinds = ["damage", "lost_copy", "repair"];

/** The disturbances after which each error may be logged. `outage`: during an outage that is not confined to other shards. */
const CAUSES: Readonly<
  Record<LogEventName<"error"> | "unsupported_message" | "uncaught", Kinds | "outage" | undefined>
> = {
  uncaught: [],
  unexpected_error: ["broken_storage"],
  replica_restart: ["broken_storage"],
  invalid_configuration: [],
  replica_damaged: [...DAMAGE, ...REFUSED_WRITES],
  replica_recovers: [...DAMAGE, ...REFUSED_WRITES],
  replica_erased: ["lost_voter"],
  block_damaged: DAMAGE,
  replica_diverged: [],
  replicas_diverged: [],
  unsupported_format: [],
  unsupported_message: [],
  replica_read_only: REFUSED_WRITES,
  health_check_failed: "outage",
  replica_faulty: "outage",
  shard_cannot_commit: "outage",
  replacement_refused: "outage",
  recovery_blocked: "outage",
  kv_backfill_missing: [],
  // It needs no fault, because overlapping writes of a migration cause it too.
  kv_writes_missed: undefined,
  crashed: [],
  failed: [],
};

/** The events that a deployment on Cloudflare can log. */
export const EVENT_NAMES = Object.values({ ...LOG_EVENTS, Container: {} }).flatMap((events) => Object.keys(events));

export function checkErrors(world: World): void {
  for (const call of world.calls) checkCall(world, call);
  for (const { atMs, ...entry } of world.log) {
    if (entry.event === "slow_request" && !namesCauses(entry.causes))
      world.violation("true errors", "slow_request has no valid causes", JSON.stringify(entry), { atMs });
    const causes: Kinds | "outage" | undefined = Reflect.get(CAUSES, entry.event);
    if (causes === undefined) continue;
    const fromMs = causes.includes("broken_storage") ? atMs : 0;
    const hasHad = (kinds: Kinds) => world.health.during(fromMs, atMs).some(({ kind }) => kinds.includes(kind));
    const shard =
      entry.event === "shard_cannot_commit" ? Number(entry.shard) : parseReplicaName(`${entry.replica}`)?.shard;
    // A health check logs at its end what it has found at its start.
    const isExplained =
      causes === "outage"
        ? world.health.hasOutage(atMs - 60_000, atMs, shard) || (entry.event === "replica_faulty" && hasHad(LOST_DATA))
        : hasHad(causes);
    if (!isExplained) world.violation("true errors", `logs ${entry.event}`, JSON.stringify(entry), { atMs });
  }
}

/** Whether this is a list of distinct known causes, or `unknown` alone. */
function namesCauses(causes: unknown): boolean {
  if (!Array.isArray(causes) || causes.length === 0 || new Set(causes).size < causes.length) return false;
  return `${causes}` === "unknown" || causes.every((cause) => Object.hasOwn(SLOW_CAUSES, cause));
}

function checkCall(world: World, call: Call): void {
  const { error, hidden, expects, label, startMs, endMs } = call;
  const report = (kind: string, { name, message }: Error) =>
    world.violation("true errors", kind, `${label}: ${name}: ${message}`, { call });
  for (const one of error === undefined ? hidden : [error, ...hidden]) {
    if (!(one.name in FAILURES || expects?.includes(one.name))) report("unexpected error", one);
  }
  const failure = failureOf(call);
  if (failure === undefined) return;
  const active = world.health.during(startMs, endMs);
  const isFull = active.some(({ kind }) => REFUSED_WRITES.includes(kind));
  const isLimited =
    (call.exhausted !== undefined && /subrequest/.test(failure.message)) ||
    (active.some(({ kind }) => kind === "spending_limit") && /spending/.test(failure.message));
  if (failure.name === "HaloFullError" && !isFull && !isLimited && world.filledWith !== "kept data")
    report("full without a limit", failure);
  if (call.role === "impatient" || failure !== error || failure.name === "HaloBatchError") return;
  // If a limit of the platform is all that is wrong, no call reaches an object, and the error must say why.
  const outages = active.filter(({ effect, machines }) => effect === "outage" && machines.length > 0);
  if (outages.some(({ kind }) => kind !== "daily_limit" && kind !== "spending_limit")) return;
  const isAtLimit = outages.some(({ fromMs, untilMs }) => fromMs <= startMs && endMs <= untilMs);
  if (call.exhausted === "before" && outages.length === 0 && !/subrequest/i.test(failure.message))
    report("subrequest limit is not named", failure);
  if (call.exhausted === undefined && isAtLimit && !/quota|spending/.test(failure.message))
    report("account limit is not named", failure);
}
