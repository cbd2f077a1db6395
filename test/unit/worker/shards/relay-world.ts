// A relay whose calls to the shard the test answers, and the answers that the tests of relays share.

import type { FillOk, FillState, ReadEntry } from "../../../../durable/wire/protocol.ts";
import { buildTopology, type Topology } from "../../../../routing/topology/topology.ts";
import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import type { ShardRequests } from "../../../../worker/shards/client/shard-requests.ts";
import type { ClientRead, FillOptions } from "../../../../worker/shards/operations.ts";
import { Relay } from "../../../../worker/shards/relay/relay.ts";
import {
  RELAY_VERSION,
  type RelayedFill,
  type RelayedOperation,
  type RelayedRead,
  type RelayHeader,
  type RelayReply,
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

const missWith = (fill: FillState): FillOk => ({ ...MISSING, fill });
export const GRANTED = missWith({ state: "granted", token: 1, untilMs: 9_000 });
export const FREE = missWith({ state: "free", untilMs: 0 });
export const heldBy = (holder: string) => missWith({ state: "held", untilMs: 9_000, holder });

export interface ShardCall {
  readonly request: Partial<ClientRead & FillOptions>;
  readonly deadlineMs: number;
  /** An Error is thrown. */
  end(result: object): void;
}

/** Stands for `ShardRequests`, and adds each call to `calls`. */
export function scriptedRequests(calls: ShardCall[], deadlineMs = times.deadlineMs) {
  const send = (request: ShardCall["request"]) =>
    new Promise<never>((resolve, reject) => {
      const end = (result: object) => (result instanceof Error ? reject(result) : resolve(result as never));
      calls.push({ request, deadlineMs, end });
    });
  return { read: send, fill: send };
}

/** A request to the relay. `reply` is undefined while it waits. */
export interface Asked {
  reply?: RelayReply;
}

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
    requests: real?.requests ?? { withDeadline: (deadlineMs) => scriptedRequests(calls, deadlineMs) },
    context: { timers: clock, now, times, counts, maybeInstall: (document) => topology.maybeInstall(document) },
    topology,
    findTopology: () => world.findTopology(),
    isolate: "relay",
    onError: (error) => errors.push(error),
  });
  let requests = 0;
  const ask = (operation: RelayedOperation, header: Partial<RelayHeader>, bytes = 100): Asked => {
    const { deadlineMs } = times;
    const usual = { v: RELAY_VERSION, isolate: `${requests++}`, epoch: TOPOLOGY.epoch, sentMs: now(), deadlineMs };
    const asked: Asked = {};
    void relay.ask({ ...usual, ...header, ...operation }, bytes).then((reply) => Object.assign(asked, { reply }));
    return asked;
  };
  const read = (more: Partial<RelayedRead> = {}, header: Partial<RelayHeader> = {}, bytes?: number) =>
    ask({ read: { ...KEY, level: "strong", ...more } }, header, bytes);
  const fill = (holder: string, more: Partial<RelayedFill> = {}, header: Partial<RelayHeader> = {}) =>
    ask({ fill: { ...KEY, leaseMs: 9_000, waitMs: 2_000, holder, ...more } }, header);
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
  return { relay, clock, topology, calls, errors, counts, world, now, read, fill, next, answer, pace };
}

/** What each request has got: a result, "declined" or "waits". */
export function outcomes(...requests: readonly Asked[]) {
  return requests.map(({ reply }) => (reply === undefined ? "waits" : (reply.result ?? "declined")));
}
