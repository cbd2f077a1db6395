// An edge whose calls to relays and to the shard the test answers.

import { GATHER_WAITS_MAX } from "../../../../worker/shards/call/request-batcher.ts";
import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import { GATHER_MS } from "../../../../worker/shards/client/relay-choice.ts";
import { RelayedRequests } from "../../../../worker/shards/client/relayed-requests.ts";
import { SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import type { ShardRequests } from "../../../../worker/shards/client/shard-requests.ts";
import { CrowdedShards } from "../../../../worker/shards/crowded-shards.ts";
import { HOT_KEY_WINDOW, Window } from "../../../../worker/shards/limit/window.ts";
import type { ClientRead, FillOptions } from "../../../../worker/shards/operations.ts";
import type {
  RelayAnswer,
  RelayCall,
  RelayedResult,
  RelayReply,
  RelayRequest,
} from "../../../../worker/shards/relay-protocol.ts";
import { createWorld } from "../fake-world.ts";
import { forEachKey, KEY, type ShardCall, scriptedRequests, TOPOLOGY } from "./relay-world.ts";

/** The longest time for which a read waits for others. */
export const GATHER_TOTAL_MS = GATHER_WAITS_MAX * GATHER_MS;

/** A relay's reply, with the fields of its call's answer. An Error is thrown. */
export type Reply = (RelayReply & Omit<RelayAnswer, "replies">) | Error;

export interface RelayAsked {
  readonly relay: number;
  readonly call: RelayCall;
  /** The first of the call. */
  readonly request: RelayRequest;
  isOpen: boolean;
  end(answer: RelayAnswer | Error): void;
}

/** Relays that add each call to `asked`. */
export function scriptedRelays(asked: RelayAsked[]) {
  const ask = (relay: number, call: RelayCall) =>
    new Promise<RelayAnswer>((resolve, reject) => {
      const end = (answer: RelayAnswer | Error) => {
        one.isOpen = false;
        return answer instanceof Error ? reject(answer) : resolve(answer);
      };
      const one = { relay, call, request: call.requests[0] as RelayRequest, isOpen: true, end };
      asked.push(one);
    });
  return { ask, isolate: () => "edge" };
}

/** Gives each request of the call this reply. */
export function replyTo({ call, end }: RelayAsked, reply: Reply): void {
  if (reply instanceof Error) {
    end(reply);
    return;
  }
  const { width, topology, result, ...rest } = reply;
  const resultOf = ({ read }: RelayRequest) => (result && read ? forEachKey(result, read.keys.length) : result);
  end({ width, topology, replies: call.requests.map((request) => ({ ...rest, result: resultOf(request) })) });
}

/** Shard 0, which has `KEY`, is crowded for this edge. */
export function createEdge(times = SHARD_CLIENT_DEFAULTS) {
  const { clock, topology } = createWorld(TOPOLOGY);
  const direct: ShardCall[] = [];
  const asked: RelayAsked[] = [];
  /** `skewMs` also lets time pass without the timers, as for requests that have ended early. */
  const world = { skewMs: 0, random: 0, hotFlow: "" };
  const [counts, crowded, now] = [new CallCounts(), new CrowdedShards(), () => clock.nowMs + world.skewMs];
  const maybeInstall = (document: unknown) => topology.maybeInstall(document);
  const withDeadline = (deadlineMs: number) => scriptedRequests(direct, deadlineMs);
  /** The leases that the edge has offered for release, each with the result of its fill. */
  const offered: unknown[] = [];
  const releaseIfUnused = async (_: unknown, token: number, result: unknown) => offered.push([token, await result]);
  const context = { timers: clock, now, random: () => world.random, times, counts, crowded, maybeInstall };
  const groupOf = () => ({
    hotWindow: (flow?: string) => (flow === world.hotFlow ? new Window(HOT_KEY_WINDOW, () => 0) : undefined),
  });
  const requests = new RelayedRequests({
    direct: { ...scriptedRequests(direct), withDeadline, releaseIfUnused } as unknown as ShardRequests,
    relays: scriptedRelays(asked),
    topology,
    context: { ...context, groupOf, groupOfShard: () => undefined },
  });
  crowded.note(0, now());
  return {
    ...{ clock, topology, requests, direct, asked, offered, world, counts, crowded, now },
    read: (more: Partial<ClientRead> = {}) => requests.read({ ...KEY, level: "strong", ...more }),
    fill: (more: Partial<FillOptions> = {}, expectsMiss = true) =>
      requests.fill({ ...KEY, leaseMs: 9_000, waitMs: 3_000, isEarly: false, holder: "me", ...more }, expectsMiss),
    /** Lets the reads leave, and returns the relay of each call so far. */
    relaysAsked: async () => {
      await clock.pass(GATHER_TOTAL_MS);
      return asked.map(({ relay }) => relay);
    },
    /** Waits for a call to a relay, and answers it. Default: the last. */
    reply: async (reply: Reply, at = -1) => {
      await clock.when(() => asked.at(at)?.isOpen === true);
      replyTo(asked.at(at) as RelayAsked, reply);
      await clock.pass(0);
    },
  };
}

/** What an edge makes of a relay's result. */
export function relayed(result: RelayedResult): RelayedResult {
  return result.status === "ok" ? { ...result, from: { ...result.from, isRelayed: true } } : result;
}
