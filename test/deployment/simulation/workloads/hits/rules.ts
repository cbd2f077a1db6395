// Judges the reads of one key by the rule in ../freshness.ts. It needs no search, so a run can have many reads.

import { stalenessLimitMs } from "../../../../../verification/checkers/staleness.ts";
import { LEADER_PATIENCE_MS } from "../../../../../worker/near-cache/leader-wait.ts";
import { type Call, settledMs } from "../../call.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { ageLimitMs, clockLagMs, countAgeLimit, isOwnEarlier, mustInclude } from "../freshness.ts";
import { valuesDuring } from "../visible-writes.ts";
import type { Seen } from "./reads.ts";

const NEVER = Number.POSITIVE_INFINITY;
/** An isolate reads its write with an unknown outcome if that has taken effect within this time of its start. */
const UNKNOWN_WRITE_MS = 3_500;
/** The edge cannot see that a caller has given up. For this long, it takes such a write for one in flight. */
export const IN_FLIGHT_MS = 2_500;
/** A purge that meets a moving slot may be applied again for this long. */
const LATE_PURGE_MS = 30_000;
/** How far a clock may be from the true time without any skew, because it advances only with events. */
const CLOCK_ERROR_MS = 50;

export interface Write {
  readonly keys: readonly string[];
  /** No other write has the same text. Null: a delete or a purge. */
  readonly text: string | null;
  readonly ttlMs: number | undefined;
  readonly isPurge: boolean;
  readonly visit: Visit;
  readonly call: Call;
}

export interface Read extends Seen {
  readonly isStrong: boolean;
  readonly boundMs: number;
  readonly visit: Visit;
  readonly call: Call;
}

interface Dated extends Write {
  /** It has no effect after this time. */
  readonly doneMs: number;
  /** When a strong read first returned its value. */
  readonly shownMs: number;
}

export function judgeKey(world: World, sent: readonly Write[], reads: readonly Read[]): void {
  // A purge that has failed may be partly applied.
  const possible = sent.filter(({ call, isPurge }) => isPurge || call.outcome !== "refused");
  const writes = possible.map((write) => dated(world, write, reads));
  for (const read of reads) {
    const { call, key, text, tier } = read;
    const kind = brokenRule(world, writes, read);
    if (kind !== undefined) world.violation("safety", kind, `${call.label}: ${key} is ${text} (${tier})`, { call });
    if (tier !== undefined) countHit(world, read, reads);
  }
}

function dated({ topologies }: World, write: Write, reads: readonly Read[]): Dated {
  const { call, text, isPurge } = write;
  const showing = reads.filter((read) => read.isStrong && text !== null && read.text === text);
  const shownMs = Math.min(...showing.map((read) => read.call.endMs));
  const isMoving = topologies
    .during(call.space.home, call.startMs, call.endMs + LATE_PURGE_MS)
    .some((one) => one.moves);
  const lateMs = isPurge && (isMoving || call.outcome !== "ok") ? LATE_PURGE_MS : 0;
  return { ...write, shownMs, doneMs: Math.min(shownMs, settledMs(call) + lateMs) };
}

function brokenRule(world: World, writes: readonly Dated[], read: Read): string | undefined {
  const { call, isStrong, text } = read;
  const slackMs = world.skewMs + CLOCK_ERROR_MS;
  const explains = (write: Dated | null) =>
    text === (write?.text ?? null) ||
    (text === null && write?.ttlMs !== undefined && write.call.startMs + write.ttlMs <= call.endMs + 2 * slackMs);
  const includes = (isOwed: (write: Dated) => boolean) => {
    const timed = writes.map((value) => {
      return { value, startMs: value.call.startMs, settledMs: value.doneMs, visibleMs: isOwed(value) ? 0 : NEVER };
    });
    return valuesDuring(timed, call.startMs, call.endMs).some(explains);
  };
  const limitMs = isStrong ? 0 : stalenessLimitMs(ageLimitMs(world, call, read.boundMs));
  countAgeLimit(world, call, read.boundMs);
  if (!includes((write) => isOwn(world, write, call))) return "own write is not read";
  if (!includes((write) => mustInclude(call, limitMs, write.call) || (isStrong && write.shownMs < call.startMs)))
    return isStrong ? "strong read is stale" : "read exceeds its bound";
  const { doneMs = NEVER, ttlMs = NEVER } = writes.find((write) => text !== null && write.text === text) ?? {};
  const lagMs = read.tier === undefined ? clockLagMs(world, call, read.boundMs) : 0;
  return call.startMs > doneMs + stalenessLimitMs(ttlMs) + slackMs + lagMs ? "value outlives its lifetime" : undefined;
}

/** Whether the reader's isolate has made the write, which has taken effect and has no waiting caller any more. */
function isOwn({ calls }: World, { call, visit, shownMs }: Dated, read: Call): boolean {
  if (call.outcome === "ok") return isOwnEarlier(call, read);
  if (call.isolate !== read.isolate || shownMs >= Math.min(read.startMs, call.startMs + UNKNOWN_WRITE_MS)) return false;
  // The read, or another one whose call it shares, may have waited for the leader in vain.
  const hasWaited = ({ isolate, kind, startMs, endMs }: Call) =>
    isolate === read.isolate &&
    kind === "read" &&
    endMs >= read.startMs &&
    stalenessLimitMs(read.endMs - startMs) >= LEADER_PATIENCE_MS;
  const isOver = Math.max(call.startMs + IN_FLIGHT_MS, Math.min(call.endMs, visit.leftMs ?? NEVER)) < read.startMs;
  return isOver && !calls.some(hasWaited);
}

/** If no read of the key has left the data centre within the bound, a list of changes has vouched for the hit. */
function countHit(world: World, { call, tier, boundMs, visit }: Read, reads: readonly Read[]): void {
  const isSource = (other: Read) =>
    other.tier === undefined &&
    other.visit.edge.region === visit.edge.region &&
    other.call.startMs <= call.endMs &&
    other.call.endMs >= call.startMs - boundMs;
  world.count(`hit in the ${tier}`);
  if (!reads.some(isSource)) world.count("hit by a list of changes");
  if (world.health.hasOutage(call.startMs, call.endMs)) world.count("hit during an outage");
  if (world.topologies.during(call.space.home, call.startMs, call.endMs).some(({ moves }) => moves))
    world.count("hit during a move");
}
