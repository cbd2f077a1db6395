// Searches further seeds for the rows of the coverage table that a search has left at zero. Some rows are so rare that
// even a full search lacks them by chance.

import { type Counted, type Counts, coverageTable } from "./coverage.ts";
import { type SearchOptions, search, seedsFrom } from "./search.ts";
import type { SeedReport } from "./search-worker.ts";
import type { WorkloadName } from "./swarm.ts";

/** How many further seeds run at a time, and in total. */
const FURTHER = { atOnce: 8, most: 400 };
/** The workloads in which the rarest rows occur most often. Other rows are looked for in all worlds. */
const WORKLOAD_OF: Partial<Record<Counted, WorkloadName>> = {
  "leap of hours": "ages",
  "leader cut off as it changes the members": "members",
  "new leader left with half of the voters": "members",
  "quorum read of an entry that no replica has applied": "quorum",
  "write refused for the isolate's memory": "memory",
  "entry evicted from the isolate's cache": "memory",
  "request shed for the edge's memory": "memory",
  "periodic collection begun again": "compaction",
  "periodic rewrite of a standby or read replica": "compaction",
  "periodic rewrite on SQLite": "compaction",
  "periodic rewrite interrupted": "compaction",
  "home lost": "lost_home",
  "lost home returned": "lost_home",
  "edge killed in a transaction": "transactions",
  "plain value evicted under evict: true": "full",
  "value evicted after its slot has moved": "reshard",
  "shard drained": "reshard",
  "chosen slots moved": "reshard",
  "move refused for want of room": "reshard",
  "target given up": "reshard",
  "move cancelled by its source": "reshard",
  "object of a lost home refused a call": "lost_home",
};

type FurtherReport = SeedReport & { readonly workload: WorkloadName | undefined };

/** Returns the reports of the further runs. They end once every row has occurred, in them or in `covered`. */
export async function searchMissingRows(
  covered: readonly Counts[],
  { firstSeed, ...options }: Pick<SearchOptions, "jobs" | "platform"> & { readonly firstSeed: number },
): Promise<readonly FurtherReport[]> {
  const reports: FurtherReport[] = [];
  for (let done = 0; done < FURTHER.most; done += FURTHER.atOnce) {
    const row = coverageTable([...covered, ...reports.map(({ counts }) => counts)]).find(({ runs }) => runs === 0);
    if (row === undefined) break;
    const workload = WORKLOAD_OF[row.what];
    function onReport(report: SeedReport): boolean {
      reports.push({ ...report, workload });
      return false;
    }
    await search({ ...options, seeds: seedsFrom(firstSeed + done, FURTHER.atOnce), workload, onReport });
  }
  return reports;
}
