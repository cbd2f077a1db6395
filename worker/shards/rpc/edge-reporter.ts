// Counts the calls of this isolate to replicas, and says now and then what the replicas cannot know: from which region
// the calls come, how long they take, and in which regions the edge believes the replicas to be. A report travels with
// an ordinary call, so it costs no call of its own.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import type { Bootstrapped, EdgeReport, ReportReply } from "../../../durable/wire/edge-report.ts";
import type { BatchRequest, EdgeCall } from "../../../durable/wire/protocol.ts";
import type { Region } from "../../../routing/regions/region.ts";
import type { CallKind } from "../../../routing/regions/traffic.ts";

/**
 * The shortest time between two reports. The first call of an isolate has one too, so that isolates with a single
 * request count as well.
 */
export const REPORT_CALLS_EVERY_MS = 10_000;

export interface ReporterOptions {
  /** The region of this isolate. Undefined: no request has said it yet. */
  readonly region: Region | undefined;
  /** The regions from which this edge has computed the first topology. */
  readonly bootstrapped: Bootstrapped;
  /** Called when the replicas are in other regions than this edge believes. */
  onMisplaced(known: ReportReply): void;
}

interface Count {
  calls: number;
  timed: number;
  ms: number;
}

export class EdgeReporter {
  readonly #options: ReporterOptions;
  #calls: Partial<Record<CallKind, Count>> = {};
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(options: ReporterOptions) {
    this.#options = options;
  }

  begin(kind: CallKind): void {
    this.#count(kind).calls += 1;
  }

  /** Returns the report to send with the next call. Undefined: none is due. */
  maybeReport(nowMs: number): EdgeReport | undefined {
    if (nowMs < this.#dueMs) return undefined;
    this.#dueMs = nowMs + REPORT_CALLS_EVERY_MS;
    const { region, bootstrapped } = this.#options;
    const report = { calls: { [region ?? "unknown"]: this.#calls }, bootstrapped };
    this.#calls = {};
    return report;
  }

  /** Notes how long a call took. */
  end(kind: CallKind, ms: number): void {
    const count = this.#count(kind);
    count.timed += 1;
    count.ms += ms;
  }

  /** Called with the reply to a report. */
  heard(known: ReportReply): void {
    if ((known.bootstrapped ?? known.newer) !== undefined) this.#options.onMisplaced(known);
  }

  #count(kind: CallKind): Count {
    let count = this.#calls[kind];
    if (count === undefined) {
      count = { calls: 0, timed: 0, ms: 0 };
      this.#calls[kind] = count;
    }
    return count;
  }
}

/** Which kind of call this is. Undefined: it is not counted, because it belongs to another one. */
export function kindOfCall(call: EdgeCall, request: object, isReadReplica: boolean): CallKind | undefined {
  if (call === "part") return undefined;
  if (call === "write" || call === "purge") return "write";
  const { level, operations } = request as Partial<BatchRequest>;
  if (operations?.some(({ kind }) => kind !== "get") === true) return "write";
  return kindOfRead(level, isReadReplica);
}

/**
 * `level`: absent for a fill, which reads at the leader. `isReadReplica`: whether a read replica is asked. It answers
 * strong reads of namespaces with `reads: everywhere`, which therefore do not depend on the home.
 */
export function kindOfRead(level: ConsistencyLevel | undefined, isReadReplica: boolean): CallKind {
  return !isReadReplica && (level === undefined || level === "strong") ? "strong_read" : "weak_read";
}
