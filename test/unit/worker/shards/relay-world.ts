// A relay whose calls to the shard the test answers, and the answers that the tests of relays share.

import type {
  BatchItem,
  BatchOk,
  BatchRequest,
  FillOk,
  FillState,
  ReadEntry,
  ReadHints,
} from "../../../../durable/wire/protocol.ts";
import { buildTopology, type Topology } from "../../../../routing/topology/topology.ts";
import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import type { ShardRequests } from "../../../../worker/shards/client/shard-requests.ts";
import type { ClientRead, FillOptions, ShardCallOptions } from "../../../../worker/shards/operations.ts";
import { Relay } from "../../../../worker/shards/relay/relay.ts";
import {
  RELAY_VERSION,
  RELAYS,
  type RelayAnswer,
  type RelayCall,
  type RelayedFill,
  type RelayedOperation,
  type RelayedRead,
  type RelayHeader,
  type RelayReply,
  type RelayRequest,
  type Target,
} from "../../../../worker/shards/relay-protocol.ts";
import type { ManualClock } from "../../../support/manual-clock.ts";
import { CLUSTER, createWorld, from } from "../fake-world.ts";

export const TOPOLOGY = buildTopology({ ...CLUSTER, shards: 2 });
export const NEWER: Topology = { ...TOPOLOGY, epoch: TOPOLOGY.epoch + 1 };
export const KEY = { slot: TOPOLOGY.slots.indexOf(0), key: "k" };
export const MOVED = { slot: KEY.slot, shard: 1, epoch: NEWER.epoch };
export const MISSING: FillOk = { status: "ok", level: "strong", clockMs: 0, from: from(0) };

export function found(version: number, more: Partial<ReadEntry> = {}): FillOk {
  const { value = new Uint8Array(10) } = more;
  return {
    ...MISSING,
    entry: { version, contentType: "text/plain", value, size: value.length, modifiedMs: 0, ...more },
  };
}

export const targets = (...keys: readonly string[]): Target[] => keys.map((key) => ({ ...KEY, key }));
export const itemOf = ({ entry }: FillOk): BatchItem => ({ kind: "entry", entry });
export const batchOf = (...items: readonly BatchItem[]): BatchOk => ({ ...MISSING, items });
export const SET_APART: BatchItem = { kind: "not_done", reason: "set apart" };
export const OVERLOADED = { status: "overloaded", retryAfterMs: times.overloadedRetryAfterMs } as const;

/** Turns the result of a single read into that of a batch in which every key has this entry. */
export function forEachKey<Result extends object>(result: Result, keys = 1): Result | BatchOk {
  if (!("clockMs" in result) || "items" in result) return result;
  const { entry: _, ...rest } = result as object as FillOk;
  return { ...rest, items: Array(keys).fill(itemOf(result as object as FillOk)) };
}

const missWith = (fill: FillState): FillOk => ({ ...MISSING, fill });
export const GRANTED = missWith({ state: "granted", token: 1, untilMs: 9_000 });
export const FREE = missWith({ state: "free", untilMs: 0 });
export const heldBy = (holder: string) => missWith({ state: "held", untilMs: 9_000, holder });

export interface ShardCall {
  readonly request: Partial<ClientRead & FillOptions & ShardCallOptions & ReadHints & Pick<BatchRequest, "merged">> & {
    /** These two are only in a batch. */
    readonly keys?: readonly string[];
    readonly shard?: number;
  };
  readonly deadlineMs: number;
  /** An Error is thrown. */
  end(result: object): void;
}

/** Stands for `ShardRequests`, and adds each call to `calls`. */
export function scriptedRequests(calls: ShardCall[], deadlineMs = times.deadlineMs) {
  const send = (request: ShardCall["request"]) =>
    new Promise<never>((resolve, reject) => {
      const end = (result: object) => {
        if (result instanceof Error) reject(result);
        else resolve((request.keys === undefined ? result : forEachKey(result, request.keys.length)) as never);
      };
      calls.push({ request, deadlineMs, end });
    });
  const batch: ShardRequests["batch"] = (shard, _view, operations, options) => {
    const keys = operations.map(({ key }) => key);
    return send({ ...options, shard, keys, nearCache: options.nearCacheOf?.(shard) });
  };
  return { read: send, fill: send, batch };
}

/** A request to the relay. `reply` is undefined while it waits. */
export interface Asked {
  reply?: (RelayReply & Omit<RelayAnswer, "replies">) | undefined;
}

type Header = Partial<RelayHeader & Omit<RelayCall, "requests">>;

/** With `real`, the relay makes its calls with those requests, and `calls` stays empty. */
export function createRelay(
  topology = createWorld(TOPOLOGY).topology,
  real?: { readonly clock: ManualClock; readonly requests: ShardRequests },
) {
  const { clock } = real ?? createWorld(TOPOLOGY);
  /** The calls that have no answer yet. */
  const calls: ShardCall[] = [];
  const errors: unknown[] = [];
  const counts = new CallCounts();
  /** A jump of `skewMs` ahead is a freeze whose timers have not run yet. */
  const world = { skewMs: 0, findTopology: async (): Promise<unknown> => undefined };
  const now = () => clock.nowMs + world.skewMs;
  const relay = new Relay({
    requests: real?.requests ?? { ...scriptedRequests(calls), withDeadline: (ms) => scriptedRequests(calls, ms) },
    context: { timers: clock, now, times, counts, maybeInstall: (document) => topology.maybeInstall(document) },
    topology,
    order: { policyFor: (own, namespace) => own ?? (namespace === "near" ? "nearest" : undefined) },
    findTopology: () => world.findTopology(),
    isolate: "relay",
    onError: (error) => errors.push(error),
  });
  let serial = 0;
  const requestOf = (operation: RelayedOperation): RelayRequest => {
    return { serial: ++serial, epoch: TOPOLOGY.epoch, sentMs: now(), deadlineMs: times.deadlineMs, ...operation };
  };
  const readOf = (more: Partial<RelayedRead> = {}) =>
    requestOf({ read: { shard: 0, keys: [KEY], level: "strong", ...more } });
  /** Makes one call to the relay. Default: it comes from a new isolate. */
  const call = (requests: readonly RelayRequest[], more: Partial<RelayCall> = {}, bytes = 100) => {
    const asked = requests.map((): Asked => ({}));
    const usual = { v: RELAY_VERSION, isolate: `${serial}`, width: RELAYS, requests };
    void relay.ask({ ...usual, ...more }, bytes).then(({ replies, ...rest }) => {
      for (const [at, one] of asked.entries()) one.reply = { ...rest, ...replies?.[at] };
    });
    return asked;
  };
  const ask = (request: RelayRequest, header: Header, bytes?: number): Asked => {
    const { v = RELAY_VERSION, isolate = `${serial}`, width = RELAYS, hitCounts, ...own } = header;
    return call([{ ...request, ...own }], { v, isolate, width, hitCounts }, bytes)[0] as Asked;
  };
  const read = (more: Partial<RelayedRead> = {}, header: Header = {}, bytes?: number) =>
    ask(readOf(more), header, bytes);
  const fill = (holder: string, more: Partial<RelayedFill> = {}, header: Header = {}) =>
    ask(requestOf({ fill: { ...KEY, leaseMs: 9_000, waitMs: 2_000, holder, ...more } }), header);
  /** Waits for a call, and returns the oldest. */
  const next = async () => {
    await clock.when(() => calls.length > 0);
    return calls[0] as ShardCall;
  };
  /** Answers the oldest call, and returns its request. */
  const answer = async (result: object) => {
    const { request, end } = await next();
    calls.shift();
    end(result);
    await clock.pass(0);
    return request;
  };
  /** Lets one call end, so that the requests that follow at once share the next. */
  const pace = async (start: () => unknown = read) => {
    start();
    await answer(found(0));
    counts.unreported.take();
  };
  return { relay, clock, topology, calls, errors, counts, world, now, readOf, call, read, fill, next, answer, pace };
}

/** What each request has got: a result, "declined", "pending" or "waits". A batch of one entry is shown as a single read. */
export function outcomes(...requests: readonly Asked[]) {
  return requests.map(({ reply }) => {
    if (reply === undefined) return "waits";
    if (reply.result === undefined) return reply.isPending ? "pending" : "declined";
    if (!("items" in reply.result)) return reply.result;
    const { items, ...rest } = reply.result;
    return items.length === 1 && items[0]?.kind === "entry" ? { ...rest, entry: items[0].entry } : reply.result;
  });
}
