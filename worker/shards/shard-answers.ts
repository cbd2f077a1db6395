// Pure. Combines the answers of several shards.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { compareRows } from "../../durable/wire/commands.ts";
import type { ScanOk } from "../../durable/wire/protocol.ts";
import type { FinalRefusal, ScanPage } from "./operations.ts";

/** The answer to an operation that started over too often, because slots moved each time. */
export const TOPOLOGY_UNSTABLE: FinalRefusal = {
  status: "unavailable",
  reason: "the topology changes faster than the request can follow",
  term: 0,
};

const STRONGEST_FIRST: readonly ConsistencyLevel[] = ["strong", "session", "bounded", "eventual"];

export function weakest(levels: readonly ConsistencyLevel[]): ConsistencyLevel | undefined {
  return STRONGEST_FIRST.findLast((level) => levels.includes(level));
}

/**
 * Merges pages into one, in the order of rows. The result ends where the first of the shards' pages ends, because rows
 * beyond that point may be missing.
 */
export function mergePages(pages: readonly ScanOk[], limit: number): ScanPage {
  const from = pages.map((page) => page.from);
  const level = weakest(pages.map((page) => page.level));
  const [horizon] = pages.flatMap(({ next }) => next ?? []).sort(compareRows);
  const seen = pages
    .flatMap(({ items }) => items)
    .filter((item) => horizon === undefined || compareRows(item, horizon) <= 0)
    .sort(compareRows);
  const items = seen.slice(0, limit);
  const last = seen.length > limit ? items.at(-1) : undefined;
  return { status: "ok", items, next: last === undefined ? horizon : { slot: last.slot, key: last.key }, from, level };
}
