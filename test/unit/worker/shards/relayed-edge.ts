// An edge whose calls to relays and to the shard the test answers.

import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import { RelayedRequests } from "../../../../worker/shards/client/relayed-requests.ts";
import { SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import type { ShardRequests } from "../../../../worker/shards/client/shard-requests.ts";
import { CrowdedShards } from "../../../../worker/shards/crowded-shards.ts";
import type { ClientRead, FillOptions } from "../../../../worker/shards/operations.ts";
import type { RelayedResult, RelayNumber, RelayReply, RelayRequest } from "../../../../worker/shards/relay-protocol.ts";
import { createWorld } from "../fake-world.ts";
import { KEY, type ShardCall, scriptedRequests, TOPOLOGY } from "./relay-world.ts";

/** `KEY` is crowded for this edge. */
export function createEdge(times = SHARD_CLIENT_DEFAULTS) {
  const { clock, topology } = createWorld(TOPOLOGY);
  const direct: ShardCall[] = [];
  const asked: (RelayNumber & { request: RelayRequest; end(reply: RelayReply | Error): void })[] = [];
  /** `skewMs` also lets time pass without the timers, as for requests that have ended early. */
  const world = { skewMs: 0, random: 0 };
  const [counts, crowded, now] = [new CallCounts(), new CrowdedShards(), () => clock.nowMs + world.skewMs];
  const maybeInstall = (document: unknown) => topology.maybeInstall(document);
  const withDeadline = (deadlineMs: number) => scriptedRequests(direct, deadlineMs);
  /** The leases that the edge has offered for release, each with the result of its fill. */
  const offered: unknown[] = [];
  const releaseIfUnused = async (_: unknown, token: number, result: unknown) => offered.push([token, await result]);
  const scripted = scriptedRequests(direct);
  const batch = (_shard: number, _view: unknown, _operations: unknown, options: object) => scripted.read(options);
  const requests = new RelayedRequests({
    direct: { ...scripted, batch, withDeadline, releaseIfUnused } as unknown as ShardRequests,
    relays: {
      ask: (to, request) =>
        new Promise((resolve, reject) => {
          asked.push({ ...to, request, end: (reply) => (reply instanceof Error ? reject(reply) : resolve(reply)) });
        }),
      isolate: () => "edge",
    },
    topology,
    context: { timers: clock, now, random: () => world.random, times, counts, crowded, maybeInstall },
  });
  crowded.note([KEY.key], now());
  return {
    ...{ clock, topology, requests, direct, asked, offered, world, counts, crowded, now },
    read: (more: Partial<ClientRead> = {}) => requests.read({ ...KEY, level: "strong", ...more }),
    fill: (more: Partial<FillOptions> = {}) =>
      requests.fill({ ...KEY, leaseMs: 9_000, waitMs: 3_000, isEarly: false, holder: "me", ...more }, false),
    /** Answers a request to a relay. Default: the last. */
    reply: async (reply: RelayReply | Error, at = -1) => {
      asked.at(at)?.end(reply);
      await clock.pass(0);
    },
  };
}

/** What an edge makes of a relay's result. */
export function relayed(result: RelayedResult): RelayedResult {
  return result.status === "ok" ? { ...result, from: { ...result.from, isRelayed: true } } : result;
}
