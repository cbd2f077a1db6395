// Pure. Rate limits. An allowed request takes a part of the budget. The two window algorithms store the time and the
// cost of each allowed request (a `Take`), and add up the costs in the window.
//
//   fixed_window     at most `limit` in each window. Windows are aligned to the epoch.
//   sliding_window   at most `limit` in any span of `windowMs` less the slack below. This is the "sliding log"
//                    (Guanlan Dai, "How to Design a Scalable Rate Limiting Algorithm", Kong, 2017). To bound the log,
//                    takes of a limit above BUCKETS_MAX are summed in time buckets (Nikrad Mahdi, "An
//                    alternative approach to rate limiting", Figma, 2017).
//   token_bucket     a burst of at most `limit`, and then `limit` in each `windowMs`, evenly (token-bucket.ts).
//
// A caller that stays within the limit is never denied. Requests reach the log with varying delay. So two requests that
// were sent a window apart may arrive closer together, and the slack of the sliding window allows for that.
//
// A refund removes the most recent costs, because it does not say which request it is for. A reset refunds all of them.
//
// Each combination of name, limit, window and algorithm has its own row, and is counted separately.
//
// Under load, the leader reserves an allowance for the next second in the log, and grants requests from it without
// further log entries. A later entry settles the allowance: it lists what was taken, and releases the rest. If the
// leader fails before that, the whole allowance counts as taken, at the latest possible time. So after a failover, a
// request may be refused early, but the limit is not exceeded. The exception is a token bucket's refund before that time,
// which can also return the tokens that would arrive until then. A cure would change what stored log entries do.

import { limitKey } from "../../../common/keys/keyspace.ts";
import { LIMIT_MAX, LIMIT_WINDOW_MS_MAX } from "../../../common/keys/limits.ts";
import type { Entry, EntryHead } from "../model/entry.ts";
import { accountedBytes } from "../model/sizes.ts";
import { bytes, count, oneOf, optional, row } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { type Command, type KeyedMutation, NEVER, NONE, type Result } from "./command.ts";
import { capacityRefusal, targetOf } from "./target.ts";
import { missingTokens, refilledMs, type Take, withTake } from "./token-bucket.ts";

export type { Take };

/** How long an allowance is valid. */
export const ALLOWANCE_MS = 1_000;

/**
 * Maximum number of takes stored for one limit. The window of a higher limit is divided into this many buckets, and the
 * costs in one bucket are added up. So a row stays within about 2 kB.
 */
export const BUCKETS_MAX = 256;
/** A take stops counting this long before its window ends, or a tenth of the window if that is shorter. */
const SLACK_MS = 50;

/** The decoded row of a rate limit. */
interface Counted {
  readonly takes: Take[];
  /** Size of the allowance: the cost that the leader may grant before `untilMs` without a log entry. */
  readonly ahead: number;
  readonly untilMs: number;
}

export interface LimitDecision {
  readonly isAllowed: boolean;
  readonly remaining: number;
  readonly resetMs: number;
  /** The costs of the allowed requests in the window, this request included if it is allowed. */
  readonly takes: readonly Take[];
  /** How much of the allowance in the row is left. 0 if it is not known what was taken from it. */
  readonly left: number;
}

type Limit = Pick<LimitMutation, "limit" | "windowMs" | "cost" | "algorithm" | "refund">;

// Format of a row:
// 1. The time of the first take, as a double.
// 2. The size of the allowance, and its end in milliseconds since the first take.
// 3. For each take, its time in milliseconds since the first take, and its cost.
//
// The numbers in 2 and 3 have 32 bits. That is enough: a window has fewer than 2³² milliseconds, and twice a limit is
// below 2³².
const START_BYTES = 16;
const TAKE_BYTES = 8;
/** One take for each bucket of the window, plus the two partial buckets at its ends. */
const SPENT_BYTES_MAX = START_BYTES + TAKE_BYTES * (BUCKETS_MAX + 2);

const fields = {
  limit: count(1, LIMIT_MAX),
  windowMs: count(1, LIMIT_WINDOW_MS_MAX),
  cost: count(0, LIMIT_MAX),
  algorithm: oneOf("fixed_window", "sliding_window", "token_bucket"),
  /** The allowance that the leader requests: what it may grant within ALLOWANCE_MS without a log entry. */
  ahead: optional(count(1, LIMIT_MAX)),
  /**
   * Settles the row's allowance, even if the request is denied or costs nothing. `takes` lists what the leader has
   * granted from the allowance (`encodeTakes`). If this field is absent, or the row has another `version`, the whole
   * allowance counts as used.
   */
  spent: optional(row({ version: count(), takes: bytes(SPENT_BYTES_MAX) })),
  /** A cost to give back to the budget before the request is decided. At most the cost that was taken is given back. */
  refund: optional(count()),
};

/** Takes `cost` from a budget of `limit` per window, if enough is left. */
export type LimitMutation = KeyedMutation<"limit", typeof fields>;

export const limit: Command<LimitMutation, "limited"> = {
  kind: "limit",
  fields,
  outcome: "limited",
  keys: ["limit"],
  checksConditions: false,
  growthsOf(mutation) {
    const { slot, key, cost } = mutation;
    if (cost === 0) return [];
    const rowKey = limitKey(mutation);
    const rowBytes = accountedBytes({ key: rowKey, size: 0, contentType: "" } as EntryHead);
    return [{ slot, key, rowKey, rowBytes, valueBytes: 0 }];
  },
  wakes: NONE,
  reads: (mutation) => [{ slot: mutation.slot, key: limitKey(mutation) }],
  returnsValues: NEVER,
  isCumulative: ({ cost, refund = 0 }) => cost + refund > 0,
  apply,
};

function apply(work: Workspace, mutation: LimitMutation): Result<"limited"> {
  const { slot, cost, spent, refund } = mutation;
  const key = limitKey(mutation);
  const { present, current } = targetOf(work, { slot, key });
  const nowMs = work.clockMs;
  const taken = spent !== undefined && spent.version === current?.version ? decodeTakes(spent.takes).takes : undefined;
  const { isAllowed, remaining, resetMs, takes } = decideLimit(mutation, current && work.load(current), nowMs, taken);
  const outcome: Result<"limited"> = { kind: "limited", isAllowed, remaining, resetMs };
  const hasTaken = isAllowed && cost > 0;
  const hasRefunded = refund !== undefined && current !== undefined;
  if (!hasTaken && !hasRefunded && taken === undefined) return outcome;
  const noCapacity = capacityRefusal(work, key, present);
  if (noCapacity !== undefined) return noCapacity;
  const { spanMs } = measuresOf(mutation);
  const ahead = hasTaken ? Math.min(mutation.ahead ?? 0, remaining) : 0;
  const untilMs = ahead === 0 ? 0 : allowanceEndMs(mutation, nowMs);
  const entry: Entry = {
    slot,
    key,
    version: work.nextVersion(),
    value: encodeTakes(takes, ahead, untilMs),
    contentType: "",
    createdMs: current?.createdMs ?? nowMs,
    modifiedMs: nowMs,
    // The row can be deleted after this time: the whole budget is then available, as without a row.
    expiresMs: Math.max(freedMs(takes, mutation, 0, nowMs), ahead === 0 ? 0 : untilMs + spanMs),
  };
  work.put(entry, present);
  return outcome;
}

/** Whether the row of a limit has an allowance that is not settled. */
export function hasAllowance(entry: Entry): boolean {
  return decodeTakes(entry.value).ahead > 0;
}

/** When a new allowance expires. It never outlasts the current fixed window. */
function allowanceEndMs({ windowMs, algorithm }: LimitMutation, nowMs: number): number {
  const endMs = nowMs + ALLOWANCE_MS;
  return algorithm === "fixed_window" ? Math.min(endMs, (Math.floor(nowMs / windowMs) + 1) * windowMs) : endMs;
}

/**
 * Returns the times by which takes are counted. Takes within one bucket of `bucketMs` are merged, and a take counts
 * against the limit for `spanMs`.
 */
export function measuresOf({ limit, windowMs, algorithm }: Omit<Limit, "cost">): {
  readonly bucketMs: number;
  readonly spanMs: number;
} {
  if (algorithm === "fixed_window") return { bucketMs: windowMs, spanMs: windowMs };
  // A token bucket keeps a list of takes only while an allowance lasts, so its time buckets divide ALLOWANCE_MS. The
  // tokens of any take are refilled within one window.
  if (algorithm === "token_bucket") return { bucketMs: Math.ceil(ALLOWANCE_MS / BUCKETS_MAX), spanMs: windowMs };
  const bucketMs = limit <= BUCKETS_MAX ? 1 : Math.ceil(windowMs / BUCKETS_MAX);
  // All takes in one bucket count from the time of the last of them. So the slack is at least as long as a bucket (less
  // 1 ms). Otherwise a take could count for longer than the window.
  const slackMs = Math.max(bucketMs - 1, Math.min(SLACK_MS, Math.floor(windowMs / 10)));
  return { bucketMs, spanMs: windowMs - slackMs };
}

/**
 * Decides whether a request is allowed, without changing anything. The leader also calls this for requests that need no
 * log entry. `current` is the row at `limitKey`. `spent` lists what was taken from the row's allowance. Without
 * `spent`, the whole allowance counts as taken.
 */
export function decideLimit(
  mutation: Limit,
  current: Entry | undefined,
  nowMs: number,
  spent?: readonly Take[],
): LimitDecision {
  const { limit, cost, refund = 0 } = mutation;
  const { takes: all, ahead, untilMs } = decodeTakes(current?.value ?? encodeTakes([]));
  const foreign = ahead === 0 ? [] : [{ atMs: untilMs - 1, cost: ahead }];
  for (const take of spent ?? foreign) record(all, mutation, take);
  removeNewest(all, refund);
  const takes = countingAt(all, mutation, nowMs);
  const left = spent === undefined || nowMs >= untilMs ? 0 : ahead - sumOf(spent);
  let used = mutation.algorithm === "token_bucket" ? missingTokens(mutation, takes[0], nowMs) : sumOf(takes);
  const isAllowed = used + cost <= limit;
  if (isAllowed && cost > 0) {
    record(takes, mutation, { atMs: nowMs, cost });
    used += cost;
  }
  // A denied request can be allowed later only if its cost is within the limit, and `resetMs` is then the time at which
  // it fits. Every other caller is told when the whole budget is available.
  const isWaiting = !isAllowed && cost <= limit;
  const resetMs = freedMs(takes, mutation, isWaiting ? limit - cost : 0, nowMs);
  return { isAllowed, remaining: Math.max(0, limit - used), resetMs, takes, left };
}

function sumOf(takes: readonly Take[]): number {
  return takes.reduce((sum, { cost }) => sum + cost, 0);
}

/** The takes that still count at `nowMs`. */
function countingAt(takes: readonly Take[], mutation: Limit, nowMs: number): Take[] {
  if (mutation.algorithm === "token_bucket") return takes.filter((state) => missingTokens(mutation, state, nowMs) > 0);
  const { spanMs } = measuresOf(mutation);
  return takes.filter(({ atMs }) => atMs > nowMs - spanMs);
}

/** The first time at which no more than `usedMax` of the budget is in use. `takes`: those that count at `nowMs`. */
function freedMs(takes: readonly Take[], mutation: Limit, usedMax: number, nowMs: number): number {
  if (mutation.algorithm === "token_bucket") return takes[0] ? refilledMs(mutation, takes[0], usedMax) : nowMs;
  let later = 0;
  const lastToLeave = takes.findLast(({ cost }) => {
    later += cost;
    return later > usedMax;
  });
  return lastToLeave === undefined ? nowMs : lastToLeave.atMs + measuresOf(mutation).spanMs;
}

/** Adds a take to the row's list. A token bucket merges the take into its single state instead. */
function record(takes: Take[], mutation: Limit, take: Take): void {
  if (mutation.algorithm === "token_bucket") takes[0] = withTake(mutation, takes[0], take);
  else add(takes, mutation, take);
}

function removeNewest(takes: Take[], cost: number): void {
  for (let left = cost; left > 0; ) {
    const last = takes.pop();
    if (last === undefined) return;
    if (last.cost > left) takes.push({ atMs: last.atMs, cost: last.cost - left });
    left -= last.cost;
  }
}

/**
 * Appends a take, keeping the times in order. After a failover, the last take may be up to ALLOWANCE_MS in the future,
 * because the previous leader's allowance counts as used at its expiry.
 */
export function add(takes: Take[], mutation: Omit<Limit, "cost">, { atMs, cost }: Take): void {
  const { bucketMs } = measuresOf(mutation);
  const last = takes.at(-1);
  const timeMs = Math.max(atMs, last?.atMs ?? 0);
  const bucket = Math.floor(timeMs / bucketMs);
  const countsAtMs = mutation.algorithm === "fixed_window" ? bucket * bucketMs : timeMs;
  if (last === undefined || Math.floor(last.atMs / bucketMs) < bucket) takes.push({ atMs: countsAtMs, cost });
  else takes[takes.length - 1] = { atMs: countsAtMs, cost: last.cost + cost };
}

export function encodeTakes(takes: readonly Take[], ahead = 0, untilMs = 0): Uint8Array {
  const startMs = takes[0]?.atMs ?? 0;
  const encoded = new Uint8Array(START_BYTES + takes.length * TAKE_BYTES);
  const view = new DataView(encoded.buffer);
  view.setFloat64(0, startMs);
  view.setUint32(8, ahead);
  view.setUint32(12, ahead === 0 ? 0 : untilMs - startMs);
  let at = START_BYTES;
  for (const { atMs, cost } of takes) {
    view.setUint32(at, atMs - startMs);
    view.setUint32(at + 4, cost);
    at += TAKE_BYTES;
  }
  return encoded;
}

function decodeTakes(encoded: Uint8Array): Counted {
  const view = new DataView(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const startMs = view.getFloat64(0);
  const takes: Take[] = [];
  for (let at = START_BYTES; at < encoded.byteLength; at += TAKE_BYTES) {
    takes.push({ atMs: startMs + view.getUint32(at), cost: view.getUint32(at + 4) });
  }
  return { takes, ahead: view.getUint32(8), untilMs: startMs + view.getUint32(12) };
}
