// Tells the autopilot in the Directory when this shard's load or data calls for more shards than the minimum. It has no
// timer, and no request waits for it. An incoming call ends each window in which the load is measured, and the leader
// checks the size at the end of its turns. Platform-free.

import {
  causesGrowth,
  type Demand,
  isDivisible,
  lastingShardsOf,
  type Need,
  needOf,
} from "../../../routing/autopilot/demand.ts";
import type { ShardHeader } from "../../wire/protocol.ts";
import { LastingNeed } from "../admission/lasting-need.ts";
import { LoadMeter } from "../admission/load-meter.ts";
import type { AutopilotPort } from "../host/ports.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { GarbageCollector } from "./garbage-collector.ts";

/** A need that has risen by this factor is reported without waiting for `reportEveryMs`. */
const RISE_FACTOR = 1.25;
/** A report that gets no reply is repeated after this many windows. */
const RETRY_WINDOWS = 5;
/** Minimum time between two checks of the size, which visit every namespace. */
const SIZE_CHECK_INTERVAL_MS = 250;
/** How long a replica counts as overloaded after the last sign of it. */
const OVERLOAD_MEMORY_MS = 60_000;
/** A shard that uses more than this share of a limit removes the rows of moved slots at once. */
const PROMPT_COLLECTION_SHARE = 0.1;

type DemandReporterDeps = Options<"shard"> & Ports<"ownership" | "timers"> & Services<"core" | "admission">;

export class DemandReporter {
  readonly #deps: DemandReporterDeps;
  readonly #autopilot: AutopilotPort;
  readonly #collector: Pick<GarbageCollector, "confirmSize" | "isCheckingSize" | "mayHoldMovedRows">;
  readonly #lasting: LastingNeed;
  #meter: LoadMeter | undefined;
  #overloadedAt = Number.NEGATIVE_INFINITY;
  #hasGivenSlots = false;
  /** Whether the pass that confirms the size was running at the last check. */
  #awaitsPass = false;
  #sizeCheckedAt = Number.NEGATIVE_INFINITY;
  #last: (Need & { readonly lasted: number; readonly reportedAt: number }) | undefined;
  /** When the next report may be sent. */
  #nextAt = Number.NEGATIVE_INFINITY;

  constructor(deps: DemandReporterDeps, autopilot: AutopilotPort, collector: GarbageCollector) {
    this.#deps = deps;
    this.#autopilot = autopilot;
    this.#collector = collector;
    this.#lasting = new LastingNeed(autopilot.thresholds);
  }

  /** Counts a call from an edge. `slot` is undefined if the call covers several slots. */
  noteCall({ refusals = 0 }: Pick<ShardHeader, "refusals">, slot: number | undefined): void {
    const { options, ports } = this.#deps;
    const { shard } = options;
    // Ignores calls for slots that have left. After a split, outdated edges and the platform's queue still deliver
    // them.
    if (slot !== undefined && !ports.ownership.lists(shard, slot)) return;
    const slots = ports.ownership.slotsOf(shard);
    if (slots === 0) return;
    const { thresholds } = this.#autopilot;
    if (this.#meter?.slots !== slots) this.#meter = new LoadMeter(thresholds.windowMs, slots);
    const now = ports.timers.now();
    this.#lasting.noteCall(slots, now);
    const load = this.#meter.note(slot, refusals, now);
    if (load === undefined) return;
    const isSaturated = load.calls >= thresholds.saturatedCallsPerSecond;
    if (isSaturated || load.refused > thresholds.refusedShare * load.calls) this.#overloadedAt = now;
    const demand = { kind: "load", shard, slots, ...load } as const;
    const lastingShards = this.#lasting.noteNeed(demand, needOf(demand, thresholds).shards, now);
    this.#maybeReport({ ...demand, lastingShards }, now);
  }

  /** Whether this replica has lately been at its capacity, or had calls refused. */
  get isOverloaded(): boolean {
    return this.#deps.ports.timers.now() - this.#overloadedAt < OVERLOAD_MEMORY_MS;
  }

  turnEnded(now: number): void {
    const { admission, core, options, ports } = this.#deps;
    if (core.status.role !== "leader") return;
    // Reports the size only once the rows of moved slots are collected, because they count towards it until then.
    // Otherwise those rows, or the refusals that they cause, could trigger another split right after the last one.
    const isExact = !this.#collector.mayHoldMovedRows;
    admission.isSplitAwaited &&= isExact;
    this.#hasGivenSlots = !isExact && (this.#hasGivenSlots || admission.isGivingSlots);
    // The turn in which the awaited pass ends may be the last one of a quiet shard.
    const hasPassEnded = this.#awaitsPass && !this.#collector.isCheckingSize;
    if (Math.abs(now - this.#sizeCheckedAt) < SIZE_CHECK_INTERVAL_MS && !hasPassEnded) return;
    this.#sizeCheckedAt = now;
    if (this.#hasGivenSlots && !admission.isGivingSlots) this.#collectMovedRows();
    const { isSplitAwaited } = admission;
    admission.isSplitAwaited = false;
    const { growStorageShare } = this.#autopilot.thresholds;
    const counted = admission.size;
    const isLarge = counted.share > growStorageShare;
    // A shard that cannot be split saves itself the pass, because its report only goes into the log of decisions.
    const mustConfirm = isLarge && isExact && admission.maySplit && !admission.isGivingSlots;
    const isConfirmed = this.#collector.confirmSize(mustConfirm ? growStorageShare * admission.budgetBytes : undefined);
    this.#awaitsPass = this.#collector.isCheckingSize;
    // Anonymous namespaces and idempotency records can fill a shard whose kept data is not large.
    if (mustConfirm ? !isConfirmed : !isLarge && !isSplitAwaited) return;
    const size = isLarge ? counted : { ...counted, share: 1 };
    const { shard } = options;
    if (!isExact) {
      // Asks for no garbage collection while slots are still leaving. Each attempt at a move would cause another pass,
      // and keep the group awake for a target that does not answer.
      if (!admission.isGivingSlots && (admission.maySplit || admission.hasMovedSlots)) admission.awaitPass();
      return;
    }
    admission.slotSizes.isRecountWanted ||= !isDivisible(size, this.#autopilot.thresholds);
    this.#maybeReport({ kind: "size", shard, slots: ports.ownership.slotsOf(shard), ...size }, now);
  }

  /**
   * Asks for a pass that removes the rows of moved slots. An idle shard would otherwise keep them, so they would count
   * in two shards and prevent the cluster from shrinking again.
   */
  #collectMovedRows(): void {
    const { admission } = this.#deps;
    const { keptBytes, budgetBytes, namespaces } = admission.storageUsage();
    const shares = [keptBytes / budgetBytes, ...namespaces.map(({ quotaShare }) => quotaShare)];
    if (shares.some((share) => share > PROMPT_COLLECTION_SHARE)) admission.awaitPass();
  }

  #maybeReport(demand: Demand, now: number): void {
    if (demand.slots === 0 || now < this.#nextAt) return;
    const { report, thresholds } = this.#autopilot;
    const need = needOf(demand, thresholds);
    const lasted = lastingShardsOf(demand, need);
    if (!causesGrowth(need) && !this.#isNews(need, lasted, now)) return;
    this.#last = { ...need, lasted, reportedAt: now };
    // The Directory may never answer, so the pause begins with the call.
    this.#nextAt = now + RETRY_WINDOWS * thresholds.windowMs;
    report(demand).then(
      ({ retryAfterMs, isRecorded }) => {
        this.#nextAt = now + retryAfterMs;
        if (!isRecorded) this.#last = undefined;
      },
      () => {
        this.#last = undefined;
      },
    );
  }

  /** Whether the autopilot should remember or log a need that causes no growth. */
  #isNews({ shards, cause }: Need, lasted: number, now: number): boolean {
    const { range, thresholds } = this.#autopilot;
    if (cause === undefined && Math.max(shards, lasted) <= range.min) return false;
    const last = this.#last;
    if (last === undefined || now - last.reportedAt >= thresholds.reportEveryMs) return true;
    const hasRisen = shards > last.shards * RISE_FACTOR || lasted > last.lasted * RISE_FACTOR;
    return hasRisen || (cause !== undefined && last.cause === undefined);
  }
}
