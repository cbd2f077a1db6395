// Operations that ask every shard: scans, counts and purges.

import type { ScanOk } from "../../durable/wire/protocol.ts";
import type { TopologyView } from "../../routing/topology/topology-view.ts";
import {
  type FinalRefusal,
  type Operations,
  type ScanPage,
  type ScanQuery,
  type ShardPurge,
  VIEWS_MAX,
} from "./operations.ts";
import { PageMerge } from "./page-merge.ts";
import { TOPOLOGY_UNSTABLE } from "./shard-answers.ts";
import type { ShardPurgeRequest, ShardRequests } from "./shard-requests.ts";
import type { TopologyHolder } from "./topology-holder.ts";

type CountQuery = Parameters<Operations["count"]>[0];

export function scanShards(
  requests: ShardRequests,
  topology: TopologyHolder,
  query: ScanQuery,
): Promise<ScanPage | FinalRefusal> {
  const what = query.withValues ? "values" : "keys";
  const scan = async (view: TopologyView): Promise<ScanPage | FinalRefusal> => {
    const merge = new PageMerge(query);
    for (let round = merge.firstRound(ownersIn(view)); round.length > 0; ) {
      const replies = await Promise.all(
        round.map(async ({ shard, ...part }) => {
          return [shard, await requests.scan(shard, view, { ...query, ...part, what })] as const;
        }),
      );
      const pages: [number, ScanOk][] = [];
      for (const [shard, reply] of replies) {
        if (reply.status !== "ok") return reply;
        pages.push([shard, reply]);
      }
      round = merge.add(pages);
    }
    return merge.page;
  };
  return withOneView(topology, scan, ({ status }) => status === "ok");
}

export function countShards(
  requests: ShardRequests,
  topology: TopologyHolder,
  query: CountQuery,
): Promise<number | FinalRefusal> {
  const count = async (view: TopologyView): Promise<number | FinalRefusal> => {
    let sum = 0;
    for (const count of await Promise.all(ownersIn(view).map((shard) => countShard(requests, shard, view, query)))) {
      if (typeof count !== "number") return count;
      sum += count;
    }
    return sum;
  };
  return withOneView(topology, count, (sum) => typeof sum === "number");
}

async function countShard(
  requests: ShardRequests,
  shard: number,
  view: TopologyView,
  query: CountQuery,
): Promise<number | FinalRefusal> {
  let position: string | undefined;
  let count = 0;
  do {
    const page: ScanOk | FinalRefusal = await requests.scan(shard, view, {
      ...query,
      position,
      limit: 1,
      what: "count",
    });
    if (page.status !== "ok") return page;
    count += page.count;
    position = page.next;
  } while (position !== undefined);
  return count;
}

export async function purgeShards(
  requests: ShardRequests,
  topology: TopologyHolder,
  { id, ...request }: Omit<ShardPurgeRequest, "attempt"> & { readonly id: string },
): Promise<readonly ShardPurge[]> {
  const purge = async (view: TopologyView): Promise<readonly ShardPurge[]> => {
    const { moves = [], cancelled = [] } = view.topology;
    const targets = [...new Set([...moves, ...cancelled].map(({ to }) => to))];
    // Each epoch has two rounds. Within a round, a shard applies the purge once, however often it arrives.
    const purgeAll = (shards: readonly number[], pass: 0 | 1) => {
      const attempt = { id, round: 2 * view.epoch + pass };
      return Promise.all(shards.map((shard) => requests.purge(shard, view, { ...request, attempt })));
    };
    const all = await purgeAll([...new Set([...ownersIn(view), ...targets])], 0);
    // Race: a slot may move from a shard that is not purged yet to a shard that already is. The purge then misses the
    // rows of that slot. So the targets of moves are purged again once all shards have answered. By then, a slot that
    // left its source before the purge has arrived. A slot that left later has taken the purge along.
    const again = await purgeAll(isPurged(all) ? targets : [], 1);
    return all.map((first) => again.find(({ shard }) => shard === first.shard) ?? first);
  };
  const purged = await withOneView(topology, purge, isPurged);
  if (!("status" in purged)) return purged;
  return ownersIn(topology.view).map((shard) => ({ shard, result: purged }));
}

/**
 * Runs `ask` with a single view of the slot owners. With two views, a slot could be counted twice or never. If every
 * shard has answered, each has confirmed that it owned its slots, so the answer is complete even if slots have moved
 * since. Otherwise, `ask` runs again if the edge knows newer slot owners by now.
 */
async function withOneView<T>(
  topology: TopologyHolder,
  ask: (view: TopologyView) => Promise<T>,
  isComplete: (answer: T) => boolean,
): Promise<T | FinalRefusal> {
  for (let round = 0; round < VIEWS_MAX; round++) {
    const { view } = topology;
    const answer = await ask(view);
    if (isComplete(answer) || topology.view === view) return answer;
  }
  return TOPOLOGY_UNSTABLE;
}

function isPurged(shards: readonly ShardPurge[]): boolean {
  return shards.every(({ result }) => result.status === "ok");
}

function ownersIn({ topology: { slots } }: TopologyView): readonly number[] {
  return [...new Set(slots)].sort((left, right) => left - right);
}
