// The judgement of the data model's workload at the end of a run: each object by the checkers of its kind, and every read
// against the log.

import { CLOCK_SKEW_MS_MAX } from "../../../common/time/replica-timing.ts";
import { slotOf } from "../../../routing/slots.ts";
import { checkLinearizability, type Model } from "../../../verification/checkers/wing-gong-lowe.ts";
import { CELLS_MODEL, type CellCommand, type CellOperation, evictingModel } from "../checkers/cells-model.ts";
import { checkFills } from "../checkers/fills.ts";
import { EVICTING_NAMESPACE } from "../checkers/kept-values.ts";
import { checkLargeValues } from "../checkers/large-values.ts";
import { checkLifetimes } from "../checkers/lifetimes.ts";
import { checkLock } from "../checkers/locks.ts";
import { checkRateLimit } from "../checkers/rate-limits.ts";
import { GAVE_UP, type Report } from "../checkers/report.ts";
import { checkScan } from "../checkers/scans.ts";
import type { World } from "../world.ts";
import type { WorkloadObject } from "./actor.ts";
import { Cache } from "./cache.ts";
import { Cells } from "./cells.ts";
import { Evictable } from "./evictable.ts";
import { type CommandOperation, describeCommand, type WorkloadHistory } from "./history.ts";
import { BRIEF_TTL_MS, Lifetimes } from "./lifetimes.ts";
import { RateLimit } from "./limits.ts";
import { Lock } from "./locks.ts";
import { Repeats } from "./repeats.ts";
import { Scans } from "./scans.ts";
import { Tagged } from "./tagged.ts";
import { Uploads } from "./uploads.ts";

/** Steps of the search for an order; a history that takes more is a mistake of the workload, which is to draw shorter ones. */
const STEPS_MAX = 200_000;

interface Judged extends CellOperation {
  readonly operation: CommandOperation;
}

export function judge(
  history: WorkloadHistory,
  objects: readonly WorkloadObject[],
  world: World,
  reportOf: (checker: string) => Report,
): void {
  for (const object of objects) judgeObject(object, history, world, reportOf);
  if (world.config.reshards) return;
  for (const operation of history.commands)
    checkAgainstLog(operation, world, reportOf("answers are what the log says"));
  checkExpiredStaysGone(history.commands, world, reportOf("an expired value stays gone"));
}

/**
 * Once a strong read has missed a value because it had expired, no later strong read shows it. This holds within one term:
 * the next leader's clock may be behind. Another replica may show it in a quorum read, but only while the expiry is more than
 * CLOCK_SKEW_MS_MAX ahead of its clock, and no committed entry has a later stamp (docs/reference/edge-cases.md).
 */
function checkExpiredStaysGone(commands: readonly CommandOperation[], { checks }: World, report: Report): void {
  const reads = commands.filter(({ command, met }) => command.kind === "get" && met === "strong");
  for (const { command, entry, from, clockMs = 0, returnedMs } of reads) {
    if (entry !== undefined || from === undefined) continue;
    const truth = checks.truthOf(from.shard);
    const expired = truth.model.expiredAt(command.key, from.index, clockMs);
    if (expired === undefined) continue;
    const { version, expiresMs } = expired;
    const isExcused = (read: CommandOperation) =>
      (read.clockMs ?? clockMs) + CLOCK_SKEW_MS_MAX < expiresMs && truth.stampAt(from.index) < expiresMs;
    const later = reads.filter((read) => read.invokedMs > returnedMs && read.from?.term === from.term);
    const isShown = (read: CommandOperation) => read.command.key === command.key && read.entry?.version === version;
    if (later.some((read) => isShown(read) && !isExcused(read)))
      report(`version ${version} of ${command.key} had expired at ${returnedMs.toFixed(1)}, and was read afterwards`);
  }
}

function judgeObject(
  object: WorkloadObject,
  history: WorkloadHistory,
  world: World,
  reportOf: (checker: string) => Report,
): void {
  object.check?.(reportOf);
  const { keys } = object;
  const shardOf = (key: string): number => world.view.ownerOf(slotOf(key)).shard;
  const linearizability = { report: reportOf("linearizability of commands"), gaveUp: reportOf(GAVE_UP) };
  if (object instanceof Cells) judgeCells(object.name, history.of(object.name), CELLS_MODEL, world, linearizability);
  else if (object instanceof Evictable) {
    const byKey = Map.groupBy(history.of(object.name), ({ command }) => command.key);
    const model = evictingModel(object.name === EVICTING_NAMESPACE);
    for (const ofKey of byKey.values()) judgeCells(object.name, ofKey, model, world, linearizability);
  } else if (object instanceof Tagged) object.judge(reportOf("purge never undone"));
  else if (object instanceof Repeats) object.judge(reportOf("applied once"));
  else if (object instanceof Lock) {
    checkLock(object.name, history.of(object.name), reportOf("fencing"), !world.config.reshards);
  } else if (object instanceof RateLimit) checkRateLimit(object.name, history.of(object.name), reportOf("rate limit"));
  else if (object instanceof Cache) {
    const { grants, purges } = history;
    const commands = history.of(object.name);
    checkFills({ commands, grants, purges, shardOf }, reportOf("fills and purges"));
  } else if (object instanceof Lifetimes) {
    const stampAt = (shard: number, index: number): number => world.checks.truthOf(shard).stampAt(index);
    const lived = { commands: history.of(object.name), defaultTtlMs: BRIEF_TTL_MS, stampAt };
    checkLifetimes(lived, reportOf("lifetimes"));
  } else if (object instanceof Uploads) {
    const { uploads, largeReads } = history;
    checkLargeValues({ commands: history.of(object.name), uploads, largeReads }, reportOf("large values whole"));
  } else if (object instanceof Scans) {
    const versionAt = (key: string, index: number): number | undefined =>
      world.checks.truthOf(shardOf(key)).model.versionAt(key, index, 0);
    const scanned = { commands: history.of(object.name), keys, shardOf, versionAt };
    for (const scan of history.scans) checkScan(scan, scanned, reportOf("scans complete"));
  }
}

/** The commands are all about keys of one slot. */
function judgeCells<State>(
  name: string,
  commands: readonly CommandOperation[],
  model: Model<State, CellOperation>,
  world: World,
  { report, gaveUp }: { readonly report: Report; readonly gaveUp: Report },
): void {
  const [first] = commands;
  if (first === undefined) return;
  const { checks } = world;
  const timed = commands.flatMap((operation) => {
    const { command, told, outcome, met, from, entry, invokedMs, returnedMs } = operation;
    const isRead = command.kind === "get";
    const isPart = outcome === "ok" ? !isRead || met === "strong" : outcome === "unknown" && !isRead;
    // What never got into the log need not be tried at every place. If it was seen all the same, nothing will explain it.
    if (!isPart || (outcome === "unknown" && !checks.mayBeLogged(command))) return [];
    // An access that nobody heard of leaves every cell as it was.
    if (outcome === "unknown" && command.kind === "touch") return [];
    // Where slots move, the log names no place. Unknown outcomes then come last, or the search would try all their subsets.
    const answeredAt = outcome === "unknown" ? Number.MAX_SAFE_INTEGER : from?.index;
    const likelyAt = checks.placeOf(command) ?? (isRead ? behind(answeredAt) : answeredAt);
    const showsEvictable = entry && entry.extras?.isEvictable === true;
    return [
      { op: { command: command as CellCommand, told, showsEvictable, operation }, invokedMs, returnedMs, likelyAt },
    ];
  });
  const result = checkLinearizability<State, Judged>(timed, model, STEPS_MAX);
  if (result.kind === "undecided") gaveUp(`the history of ${name} is too long to be judged`);
  if (result.kind !== "violation") return;
  const next = result.blocked.map(({ operation }) => describeCommand(operation)).join("\n");
  report(`the history of ${name} is not linearizable; next must be one of\n${next}`);
}

/** A read has seen all of the entry that it names. */
function behind(index: number | undefined): number | undefined {
  return index === undefined ? undefined : index + 1;
}

/** Whatever the level: an answer shows what the log says at the position that it names. */
function checkAgainstLog(
  { command, told, from, clockMs = 0, met }: CommandOperation,
  world: World,
  report: Report,
): void {
  if (command.kind !== "get" || told?.kind !== "value" || from === undefined) return;
  const { model } = world.checks.truthOf(from.shard);
  const expected = model.versionAt(command.key, from.index, clockMs);
  const version = told.found?.version;
  if (version === expected) return;
  if (met === "eventual" && version === model.versionAt(command.key, from.index, clockMs, true)) return;
  report(
    `a ${met} read of ${command.key} at ${from.index} returned version ${version ?? "none"}, ` +
      `the log has ${expected ?? "none"}`,
  );
}
