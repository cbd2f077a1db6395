// Implements the shard client's operations on several keys (operations.ts), with one request to each shard.

import { SLOT_COUNT } from "../../routing/slots.ts";
import { batchByShard } from "./batch-by-shard.ts";
import { countShards, purgeShards, scanShards } from "./every-shard.ts";
import type { Operations } from "./operations.ts";
import { type ShardRequestDeps, ShardRequests } from "./shard-requests.ts";

/** A count that no row matches. It only serves to learn which replica leads. */
const EMPTY_COUNT = {
  namespace: "",
  prefix: "",
  start: { slot: SLOT_COUNT, key: "" },
  limit: 1,
  what: "count",
  level: "strong",
} as const;

export function createOperations(deps: ShardRequestDeps): Operations {
  const { topology } = deps;
  const requests = new ShardRequests(deps);
  let purges = 0;
  const newId = () => `${deps.context.random()} ${++purges}`;
  return {
    batch: (operations, options) => batchByShard(requests, topology, operations, options),
    fill: (options) => requests.fill(options),
    scan: (query) => scanShards(requests, topology, query),
    count: (query) => countShards(requests, topology, query),
    purge: (scopes, isSoft, owner, id = newId()) => purgeShards(requests, topology, { scopes, isSoft, owner, id }),
    async leader(shard) {
      const page = await requests.scan(shard, topology.view, EMPTY_COUNT);
      return page.status === "ok" ? page.from : page;
    },
    part: (slot, key, upload, part) => requests.part(slot, key, upload, part),
  };
}
