// Keeps the standby at most HALO_STANDBY_SECONDS behind. The first write after a visit sets a reminder, and the reminder
// sends the standby everything that was committed by then. So a shard without writes sends nothing, however often it is
// read. The reminder outlives this instance: the group may sleep by then. Platform-free.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { LogEntry } from "../../raft/log/entry.ts";
import { lastNeeded } from "../../raft/read-replicas/standby.ts";
import type { StandbyStatus } from "../../wire/status.ts";
import type { StandbyDebt } from "../ports.ts";
import type { ReplicaContext } from "../replica-context.ts";

/**
 * Share of HALO_STANDBY_SECONDS after which the reminder comes. The rest is for the way to the standby, and for a late
 * alarm.
 */
const REMIND_AT = 5 / 6;
const SECONDS_DEFAULT = 60;

/** How long a visit may take. A visit that needs longer is repeated, unless it sends a snapshot. */
const VISIT_MS_MAX = 20_000;
/** The same share for another attempt after a visit that has failed. */
const RETRY_AT = 0.1;

export class StandbyKeeper {
  readonly #context: ReplicaContext;
  /** Entries up to this one were committed before this instance started, so an earlier one has set a reminder. */
  readonly #openedAt: number;
  /** The oldest write that the standby may lack, as far as this instance knows. Undefined: there is none. */
  #debt: StandbyDebt | undefined;
  #isReminded = false;
  /** Index of the last entry that the running visit has to deliver. 0: no visit runs. */
  #visitUpTo = 0;
  #visitEnded: (() => void) | undefined;

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.#openedAt = context.core.commitIndex;
  }

  /** What this replica reports. Undefined: the shard has no standby. */
  get status(): StandbyStatus | undefined {
    const standby = this.#standby();
    if (standby === undefined) return undefined;
    // Without a reminder, the debt is that of another replica, which leads.
    const sinceMs = this.#isReminded ? this.#debt?.sinceMs : undefined;
    const behindMs = sinceMs === undefined ? 0 : Math.max(0, this.#context.ports.timers.now() - sinceMs);
    return { name: standby.name, region: standby.region, behindMs, behindMsMax: this.#behindMsMax };
  }

  /** Index of the first entry that the standby may lack. Infinite: this replica neither visits it nor is about to. */
  get neededFrom(): number {
    const { standbyIndex, visit } = this.#context.core;
    return this.#isReminded || visit !== undefined ? standbyIndex + 1 : Number.POSITIVE_INFINITY;
  }

  /** A change of the members counts like a write: after a move or a recovery, the standby is a new, empty object. */
  applied({ index, kind }: LogEntry): void {
    // Race: a visit to a hibernated group causes an election, after which old entries are applied again. The visit
    // covers them, so they need no reminder of their own.
    const coveredUpTo = Math.max(this.#openedAt, this.#visitUpTo);
    if (this.#debt !== undefined || kind === "noop" || index <= coveredUpTo) return;
    this.#debt = { from: index, sinceMs: this.#context.ports.timers.now() };
  }

  /** Called at the end of a turn. */
  turnEnded(): void {
    const { core } = this.#context;
    if (core.visit === undefined) this.#visitEnded?.();
    if (this.#debt === undefined || this.#isReminded || core.leaderState === undefined) return;
    // An earlier leader has probably told the standby of its own entries. If not, the standby says so.
    const { termStartIndex } = core.leaderState;
    if (this.#debt.from < termStartIndex) {
      this.#debt = { from: termStartIndex, sinceMs: this.#context.ports.timers.now() };
    }
    this.#remind(this.#debt);
  }

  /**
   * Sets a reminder without a write, because the standby may lack older ones. `sinceMs`: since when it lacks them. The
   * standby's reply says where its copy ends.
   */
  visitSoon(sinceMs: number): void {
    this.#debt = olderOf({ from: this.#context.core.commitIndex + 1, sinceMs }, this.#debt);
    this.#remind(this.#debt, RETRY_AT);
  }

  /** Called when the reminder comes, perhaps in a later instance. Resolves when the visit has ended. */
  async visit(reminded: StandbyDebt): Promise<void> {
    const standby = this.#standby();
    const debt = olderOf(reminded, this.#debt);
    this.#isReminded = false;
    this.#debt = undefined;
    if (standby === undefined || (await this.#hasToldAll(memberId(standby), debt.from))) return;
    // A removed voter may never learn whether its last entries were committed, so it would retry until it is wiped. The
    // change of members has set a reminder at the leader.
    if (this.#isRemoved) return;
    this.#debt = olderOf(debt, this.#debt);
    this.#remind(this.#debt, RETRY_AT);
  }

  async #hasToldAll(standby: string, from: number): Promise<boolean> {
    const { core, driver, ports } = this.#context;
    const upTo = lastNeeded(core);
    this.#visitUpTo = upTo;
    const ended = new Promise<void>((resolve) => {
      this.#visitEnded = resolve;
    });
    const cancel = ports.timers.after(VISIT_MS_MAX, () => this.#visitEnded?.());
    driver.turn((nowMs) => core.visitStandby(standby, from, nowMs));
    await ended;
    cancel();
    this.#visitEnded = undefined;
    this.#visitUpTo = 0;
    return core.standbyIndex >= upTo;
  }

  #remind(debt: StandbyDebt, share = REMIND_AT): void {
    const { ports } = this.#context;
    if (ports.remindOfStandby === undefined || this.#standby() === undefined) return;
    this.#isReminded = true;
    ports.remindOfStandby(debt, this.#behindMsMax * share);
  }

  get #isRemoved(): boolean {
    const { core, options, ports } = this.#context;
    return core.role !== "leader" && !ports.ownership.placed(options.shard).some((one) => memberId(one) === core.id);
  }

  get #behindMsMax(): number {
    return 1_000 * (this.#context.options.settings?.HALO_STANDBY_SECONDS ?? SECONDS_DEFAULT);
  }

  #standby(): ReplicaView | undefined {
    const { isReadReplica, options, ports } = this.#context;
    if (isReadReplica || ports.remindOfStandby === undefined) return undefined;
    return ports.ownership.standby(options.shard, options.settings?.HALO_STANDBY ?? "auto");
  }
}

function olderOf(debt: StandbyDebt, other: StandbyDebt | undefined): StandbyDebt {
  if (other === undefined) return debt;
  return { from: Math.min(debt.from, other.from), sinceMs: Math.min(debt.sinceMs, other.sinceMs) };
}
