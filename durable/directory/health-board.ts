// The cluster's health as the edges report it, kept in the Directory's memory. Losing it is harmless: no decision that
// could lose data depends on it, and edges repeat their reports. Platform-free.

import type { HealthReport, SuspectedReplica } from "../wire/health-protocol.ts";

/** How long a report counts. Edges that doubt a replica repeat their reports sooner. */
export const REPORT_VALID_MS = 60_000;
/** Maximum number of edges whose latest report is kept. With more, the oldest report is dropped. */
export const REPORTERS_MAX = 512;

interface Noted {
  readonly report: HealthReport;
  readonly atMs: number;
}

export class HealthBoard {
  /** The latest report of each edge, by the edge's id. Newest last. */
  readonly #reports = new Map<string, Noted>();

  note(report: HealthReport, nowMs: number): void {
    this.#reports.delete(report.reporter);
    this.#reports.set(report.reporter, { report, atMs: nowMs });
    const [oldest] = this.#reports.keys();
    if (this.#reports.size > REPORTERS_MAX && oldest !== undefined) this.#reports.delete(oldest);
  }

  view(nowMs: number): { readonly suspected: readonly SuspectedReplica[]; readonly reporters: number } {
    const suspected = new Map<string, SuspectedReplica>();
    for (const [reporter, { report, atMs }] of this.#reports) {
      if (nowMs - atMs > REPORT_VALID_MS) {
        this.#reports.delete(reporter);
        continue;
      }
      for (const { name, state, forMs } of report.replicas) {
        const known = suspected.get(name);
        suspected.set(name, {
          name,
          state: known?.state === "dead" ? "dead" : state,
          suspect: (known?.suspect ?? 0) + (state === "suspect" ? 1 : 0),
          dead: (known?.dead ?? 0) + (state === "dead" ? 1 : 0),
          regions: [...new Set([...(known?.regions ?? []), report.region])],
          sinceMs: Math.min(known?.sinceMs ?? Number.POSITIVE_INFINITY, atMs - forMs),
        });
      }
    }
    return { suspected: [...suspected.values()], reporters: this.#reports.size };
  }
}
