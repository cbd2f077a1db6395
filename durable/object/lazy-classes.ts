// The Durable Object classes as a Worker exports them. The compiler checks that each names every method of its object.

import type { Directory } from "../directory/directory.ts";
import type { CacheReplica } from "./cache-replica.ts";
import { lazyObject } from "./lazy-object.ts";

export const LazyReplica = lazyObject<CacheReplica>(
  {
    ask: true,
    reads: true,
    move: true,
    transact: true,
    suspect: true,
    status: true,
    readReplica: true,
    slowLog: true,
    transferLeadership: true,
    pauseBackground: true,
    receive: true,
    receiveSnapshotPart: true,
    reaches: true,
    ping: true,
    topologyChanged: true,
    retire: true,
    storedStandby: true,
    handOver: true,
    alarm: true,
  },
  async () => (await import("./cache-replica.ts")).CacheReplica,
);

export const LazyDirectory = lazyObject<Directory>(
  {
    fetch: true,
    read: true,
    bootstrap: true,
    publish: true,
    health: true,
    pauseBackground: true,
    noteHealthCheck: true,
    completeMoves: true,
    settleCancelled: true,
    settleWiped: true,
  },
  async () => (await import("../directory/directory.ts")).Directory,
);
