// What a replica adds to its reply for an edge's near cache: how stale the reply is, and the recent changes.
// Platform-free.

import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import type { NearCacheFields, NearCacheReport } from "../../wire/protocol.ts";
import type { KeyView } from "../access/key-access.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { ChangeJournal } from "./change-journal.ts";
import type { KeyUses } from "./key-uses.ts";

interface NearCacheRepliesDeps extends Options<"shard">, Ports<"ownership" | "timers">, Services<"core"> {
  readonly journal: ChangeJournal;
  readonly uses: KeyUses;
}

export class NearCacheReplies {
  readonly #deps: NearCacheRepliesDeps;

  constructor(deps: NearCacheRepliesDeps) {
    this.#deps = deps;
  }

  /** Counts the report, and returns the reply's fields. Must be called in the turn in which `view` was read. */
  answer(report: NearCacheReport | undefined, view: KeyView): NearCacheFields | undefined {
    if (report === undefined) return undefined;
    const { journal, options, ports, uses } = this.#deps;
    uses.note(report.hits ?? []);
    // A read that has bypassed an intent has no known staleness. The intent's transaction may have been acknowledged,
    // however fresh this replica is.
    if (view.hasPassedIntent) return undefined;
    // A strong read includes every write from before its arrival, however long it has waited since.
    const staleMs = view.level === "strong" ? 0 : this.#staleMs();
    if (!Number.isFinite(staleMs)) return undefined;
    return { staleMs, changeList: journal.list(report.since, options.shard, ports.ownership.view.topology) };
  }

  /** The age of this replica's state, by the fastest clock that an edge may have, or Infinity if it is unknown. */
  #staleMs(): number {
    const { core, ports } = this.#deps;
    const nowMs = ports.timers.now();
    // If the clock was set back, the age is unknown. Old data would otherwise look fresh.
    if (nowMs < core.status.nowMs) return Number.POSITIVE_INFINITY;
    return Math.ceil(Math.max(0, nowMs - this.#freshAsOfMs(nowMs)) / (1 - CLOCK_DRIFT_MAX));
  }

  #freshAsOfMs(nowMs: number): number {
    const { core } = this.#deps;
    const leader = core.leaderStatus(nowMs);
    // A leader is fresh as of its last confirmation by a majority. No other leader had acknowledged a write by then.
    if (leader !== undefined) return leader.isReadable ? leader.quorumAckMs : Number.NEGATIVE_INFINITY;
    // A follower reports no freshness until it knows the leader's clock. The reply's `clockMs` may be far behind until
    // then, and an edge would keep a value too long.
    return core.status.leaderClock === undefined ? Number.NEGATIVE_INFINITY : core.status.freshAsOfMs;
  }
}
