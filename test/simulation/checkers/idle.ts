// An idle cluster costs nothing: some time after the last request, no machine makes a call, writes a row or sets an alarm.

import type { Report } from "./report.ts";

export type BilledAction = "makes a call" | "writes a row" | "sets an alarm" | "has an alarm";

export class IdleChecker {
  readonly #report: Report;
  /** Whether the cluster has had enough time since the last request. */
  mustBeIdle = false;

  constructor(report: Report) {
    this.#report = report;
  }

  billed(machine: string, action: BilledAction, detail = ""): void {
    if (!this.mustBeIdle) return;
    // One report is enough, and the run ends with it.
    this.mustBeIdle = false;
    this.#report(`${machine} ${action} long after the last request${detail === "" ? "" : `: ${detail}`}`);
  }
}
