// Lease exclusivity: while one replica could answer a strong read from memory, no other one may lead with a lease, and
// nothing that it does not know may have been committed by a later leader.

import type { Instance } from "../instance.ts";
import type { GroundTruth } from "./ground-truth.ts";
import type { Report } from "./report.ts";

export class LeaderLeaseChecker {
  readonly #report: Report;

  constructor(report: Report) {
    this.#report = report;
  }

  /** To be looked at whenever somebody leads or something was committed; time alone only ends leases. */
  check(instances: readonly Instance[], nowMs: number, truth: GroundTruth): void {
    // With nothing made for it: this is looked at after every event of a leader.
    const newest = truth.entries.at(-1)?.entry;
    let other: Instance | undefined;
    for (const instance of instances) {
      if (!holdsLease(instance, nowMs)) continue;
      const { core, label } = instance;
      if (other !== undefined) {
        this.#report(
          `${other.label} (term ${other.core.status.term}) and ${label} (term ${core.status.term}) hold a lease`,
        );
      }
      other = instance;
      if (newest === undefined || newest.term <= core.status.term || newest.index <= core.status.commitIndex) continue;
      this.#report(
        `${label} holds a lease of term ${core.status.term} at ${core.status.commitIndex} while ${newest.index} of term ${newest.term} is committed`,
      );
    }
  }
}

function holdsLease({ core, host }: Instance, nowMs: number): boolean {
  return core.leaderStatus(host.clock.at(nowMs))?.leaseHeld === true;
}
