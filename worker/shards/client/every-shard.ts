// Operations that ask every shard: scans, counts and purges.

import { listedBytes } from "../../../durable/wire/commands.ts";
import type { BarrierLift, ScanOk } from "../../../durable/wire/protocol.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { movingShardsOf } from "../../../routing/topology/edge-topology.ts";
import type { TopologyView } from "../../../routing/topology/topology-view.ts";
import {
  type FinalRefusal,
  type Operations,
  type PurgeOptions,
  type ScanPage,
  type ScanQuery,
  type ShardPurge,
  VIEWS_MAX,
} from "../operations.ts";
import { TOPOLOGY_UNSTABLE } from "../shard-answers.ts";
import type { TopologyHolder } from "../topology-holder.ts";
import { PageMerge } from "./page-merge.ts";
import type { ShardPurgeRequest, ShardRequests, ShardScan, ShardSlots } from "./shard-requests.ts";

type CountQuery = Parameters<Operations["count"]>[0];
/** Pages, each with the slots that it covers. */
type Pages = readonly (readonly [ShardSlots, ScanOk])[];

const ALL_SLOTS = Array.from({ length: SLOT_COUNT }, (_, slot) => slot);

export function scanShards(
  requests: ShardRequests,
  topology: TopologyHolder,
  query: ScanQuery,
): Promise<ScanPage | FinalRefusal> {
  const what = query.withValues ? "values" : "keys";
  const scan = async (view: TopologyView): Promise<ScanPage | FinalRefusal> => {
    const merge = new PageMerge<ShardSlots>(query);
    for (let round = merge.firstRound(byOwner(ALL_SLOTS, view)); round.length > 0; ) {
      const pages = await allPages(
        round.map(({ shard, ...part }) => scanSlots(requests, topology, shard, { ...query, ...part, what })),
      );
      if ("status" in pages) return pages;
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
  const countFrom = async (owner: ShardSlots, position?: string): Promise<number | FinalRefusal> => {
    const pages = await scanSlots(requests, topology, owner, { ...query, position, limit: 1, what: "count" });
    if ("status" in pages) return pages;
    const rest = pages.flatMap(([covered, { next }]) => (next === undefined ? [] : countFrom(covered, next)));
    return sumOf([...pages.map(([, { count }]) => count), ...(await Promise.all(rest))]);
  };
  const count = async (view: TopologyView) =>
    sumOf(await Promise.all(byOwner(ALL_SLOTS, view).map((owner) => countFrom(owner))));
  return withOneView(topology, count, (sum) => typeof sum === "number");
}

function sumOf(counts: readonly (number | FinalRefusal)[]): number | FinalRefusal {
  let sum = 0;
  for (const count of counts) {
    if (typeof count !== "number") return count;
    sum += count;
  }
  return sum;
}

/**
 * Reads one page of the slots from their owner. If some have moved, it reads a page of those from each new owner, from
 * the same position. Every slot is covered by exactly one of the returned pages.
 */
async function scanSlots(
  requests: ShardRequests,
  topology: TopologyHolder,
  owner: ShardSlots,
  query: ShardScan,
  hops = 1,
): Promise<Pages | FinalRefusal> {
  const page = await requests.scan(owner, query);
  if (page.status !== "ok") return page;
  query.onPage?.(page.from);
  if (page.moved === undefined) return [[owner, page]];
  if (hops === VIEWS_MAX) return TOPOLOGY_UNSTABLE;
  topology.maybeMove(page.moved);
  const moved = new Set(page.moved.map(({ slot }) => slot));
  const newOwners = byOwner([...moved], topology.view);
  const bytesLeft = query.bytesMax && page.items.reduce((left, item) => left - listedBytes(item), query.bytesMax);
  const rest = { ...query, bytesMax: bytesLeft && Math.floor(bytesLeft / newOwners.length) };
  const pages = await allPages(newOwners.map((one) => scanSlots(requests, topology, one, rest, hops + 1)));
  if ("status" in pages) return pages;
  // Changed in place, because `PageMerge` knows the owner by its identity.
  owner.slots = owner.slots.filter((slot) => !moved.has(slot));
  return [[owner, page], ...pages];
}

/** Returns the pages of all calls, or the first refusal. */
async function allPages(calls: readonly Promise<Pages | FinalRefusal>[]): Promise<Pages | FinalRefusal> {
  const all: Pages[] = [];
  for (const pages of await Promise.all(calls)) {
    if ("status" in pages) return pages;
    all.push(pages);
  }
  return all.flat();
}

function byOwner(slots: readonly number[], view: TopologyView): readonly ShardSlots[] {
  const groups = Map.groupBy(slots, (slot) => view.ownerOf(slot).shard);
  return [...groups].map(([shard, slots]) => ({ shard, slots, view })).sort((left, right) => left.shard - right.shard);
}

export async function purgeShards(
  requests: ShardRequests,
  topology: TopologyHolder,
  { id, ifSole, ...given }: Omit<ShardPurgeRequest, "attempt"> & PurgeOptions & { readonly id: string },
): Promise<readonly ShardPurge[]> {
  const purge = async (view: TopologyView): Promise<readonly ShardPurge[]> => {
    const { targets } = movingShardsOf(view.topology);
    const shards = [...new Set([...ownersIn(view), ...targets])];
    const request = shards.length === 1 ? { ...given, ...ifSole } : given;
    // Each epoch has two rounds. Within a round, a shard applies the purge once, however often it arrives.
    const purgeAll = (asked: readonly number[], pass: 0 | 1) => {
      const attempt = { id, round: 2 * view.epoch + pass };
      return Promise.all(asked.map((shard) => requests.purge(shard, view, { ...request, attempt })));
    };
    const all = await purgeAll(shards, 0);
    // Purges the targets of moves again once all shards have answered. The first pass would miss the rows of a slot
    // that moves from a shard that is not purged yet to one that already is. By the second pass, a slot that left its
    // source before the purge has arrived. A slot that left later has taken the purge along.
    const again = await purgeAll(isPurged(all) ? targets : [], 1);
    return all.map((first) => again.find(({ shard }) => shard === first.shard) ?? first);
  };
  const purged = await withOneView(topology, purge, isPurged);
  if (!("status" in purged)) return purged;
  return ownersIn(topology.view).map((shard) => ({ shard, result: purged }));
}

export async function liftBarriers(
  requests: ShardRequests,
  topology: TopologyHolder,
  lift: BarrierLift,
): Promise<readonly ShardPurge[]> {
  const request = { scopes: [], isSoft: false, lift };
  const lifts = lift.shards.map(async (shard) => {
    const ask = async (view: TopologyView) => (view.shard(shard) ? [await requests.purge(shard, view, request)] : []);
    const answer = await withOneView(topology, ask, isPurged);
    return "status" in answer ? [{ shard, result: answer }] : answer;
  });
  return (await Promise.all(lifts)).flat();
}

/**
 * Runs `ask` from a single view of the slot owners. With two views, a slot could be counted twice or never. If every
 * shard has answered, each slot was served by an owner, so the answer is complete even if slots have moved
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
