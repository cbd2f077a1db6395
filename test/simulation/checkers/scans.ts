// A scan never misses a key that was there throughout and never shows one twice: page by page against the log, and as a whole
// against what clients were told.

import { compareListed, indexKeyOf, isInRange, positionAfter, rangeOf } from "../../../common/keys/listing.ts";
import type { CommandOperation, ScanOfAll, ScanPart } from "../workload/history.ts";
import type { Report } from "./report.ts";

export interface ScanHistory {
  readonly commands: readonly CommandOperation[];
  readonly keys: readonly string[];
  shardOf(key: string): number;
  /** Of the key at this position of its shard's log; undefined: there is nothing. */
  versionAt(key: string, index: number): number | undefined;
}

export function checkScan(scan: ScanOfAll, history: ScanHistory, report: Report): void {
  const rows = scan.pages.flatMap(({ items }) => items);
  for (const [at, row] of rows.entries()) {
    const before = rows[at - 1];
    if (before !== undefined && compareListed(before.key, row.key, scan.pages[0]?.listing.reverse) >= 0)
      report(`a scan shows ${row.key} twice, or out of order`);
  }
  for (const page of scan.pages) checkPage(page, history, report);
  if (scan.level !== "strong") return;
  const shown = new Set(rows.map(({ key }) => key));
  for (const key of history.keys) {
    if (!shown.has(key) && wasThere(key, scan, history))
      report(`a strong scan missed ${key}, which was there throughout`);
  }
}

/** Written before the scan began, and nobody has asked to take it away since the run began. */
function wasThere(key: string, { invokedMs }: ScanOfAll, { commands }: ScanHistory): boolean {
  const ofKey = commands.filter(({ command }) => command.key === key);
  if (ofKey.some(({ command }) => command.kind === "delete")) return false;
  return ofKey.some(({ told, returnedMs }) => told?.kind === "stored" && returnedMs < invokedMs);
}

function checkPage({ listing, next, items, from }: ScanPart, history: ScanHistory, report: Report): void {
  const shown = new Map(items.map(({ key, version }) => [key, version]));
  const { reverse } = listing;
  for (const key of history.keys) {
    const indexKey = indexKeyOf(key);
    if (!isInRange(indexKey, rangeOf(listing))) continue;
    if (next !== undefined && compareListed(positionAfter(indexKey, reverse), next, reverse) > 0) continue;
    // A shard may have been asked several times for one page.
    const indexes = from.filter(({ shard }) => shard === history.shardOf(key)).map(({ index }) => index);
    const expected = indexes.map((index) => history.versionAt(key, index));
    if (expected.includes(shown.get(key))) continue;
    report(
      `a page shows ${key} as ${shown.get(key) ?? "missing"}, at ${indexes} the log has ${JSON.stringify(expected)}`,
    );
  }
}
