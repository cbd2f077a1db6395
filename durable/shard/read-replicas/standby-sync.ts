// Keeps the standby at most HALO_STANDBY_SECONDS behind. The first write after a sync sets an alarm, and the alarm
// sends the standby everything that was committed by then. So a shard without writes sends nothing, however often it is
// read. The alarm outlives this instance: the group may have hibernated by then. Platform-free.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { LogEntry } from "../../raft/log/entry.ts";
import type { StandbyStatus } from "../../wire/status.ts";
import type { StandbyBacklog } from "../ports.ts";
import type { Options, Ports } from "../replica-options.ts";
import type { Services } from "../services.ts";

/**
 * Share of HALO_STANDBY_SECONDS after which the alarm comes. The rest is for the way to the standby, and for a late
 * alarm.
 */
const SYNC_AT = 5 / 6;
const SECONDS_DEFAULT = 60;

/** How long a sync may take. A sync that needs longer is repeated, unless it sends a snapshot. */
const SYNC_MS_MAX = 20_000;
/** The same share for another attempt after a sync that has failed. */
const RETRY_AT = 0.1;

type StandbySyncDeps = Options<"settings" | "shard"> &
  Ports<"ownership" | "scheduleStandbySync" | "timers" | "topologySuspected"> &
  Services<"isReadReplica" | "core" | "driver">;

export class StandbySync {
  readonly #deps: StandbySyncDeps;
  /** Entries up to this one were committed before this instance started, so an earlier one has set an alarm. */
  readonly #openedAt: number;
  /** The oldest write that the standby may lack, as far as this instance knows. Undefined: there is none. */
  #backlog: StandbyBacklog | undefined;
  #isScheduled = false;
  /** Index of the last entry that the running sync has to deliver. 0: no sync runs. */
  #syncUpTo = 0;
  #syncEnded: (() => void) | undefined;

  constructor(deps: StandbySyncDeps) {
    this.#deps = deps;
    this.#openedAt = deps.core.status.commitIndex;
  }

  /** What this replica reports. Undefined: the shard has no standby. */
  get status(): StandbyStatus | undefined {
    const standby = this.#standby();
    if (standby === undefined) return undefined;
    // Without an alarm, the backlog is that of another replica, which leads.
    const sinceMs = this.#isScheduled ? this.#backlog?.sinceMs : undefined;
    const behindMs = sinceMs === undefined ? 0 : Math.max(0, this.#deps.ports.timers.now() - sinceMs);
    return { name: standby.name, region: standby.region, behindMs, behindMsMax: this.#behindMsMax };
  }

  /** Index of the first entry that the standby may lack. Infinite: this replica neither syncs it nor is about to. */
  get neededFrom(): number {
    const { standbyIndex, isSyncing } = this.#deps.driver.replication.shipper;
    return this.#isScheduled || isSyncing ? standbyIndex + 1 : Number.POSITIVE_INFINITY;
  }

  /** A change of the members counts like a write: after a move or a recovery, the standby is a new, empty object. */
  noteEntry({ index, kind }: LogEntry): void {
    // Race: a sync of a hibernated group causes an election, after which old entries are applied again. The sync
    // covers them, so they need no alarm of their own.
    const coveredUpTo = Math.max(this.#openedAt, this.#syncUpTo);
    if (this.#backlog !== undefined || kind === "noop" || index <= coveredUpTo) return;
    this.#backlog = { from: index, sinceMs: this.#deps.ports.timers.now() };
  }

  /** Called at the end of a turn. */
  turnEnded(): void {
    const { core, driver } = this.#deps;
    const { tenure } = core.status;
    // A read-only replica ships nothing.
    if (!driver.replication.shipper.isSyncing || driver.limit !== undefined) this.#syncEnded?.();
    if (this.#isScheduled || tenure === undefined) return;
    this.#noteProposed(tenure.startIndex);
    if (this.#backlog === undefined) return;
    // An earlier leader has probably shipped its own entries. If not, the standby says so.
    if (this.#backlog.from < tenure.startIndex) {
      this.#backlog = { from: tenure.startIndex, sinceMs: this.#deps.ports.timers.now() };
    }
    this.#schedule(this.#backlog);
  }

  /**
   * Race: a leader may restart before it applies its entry. If a majority has the entry, quorum reads show it, and cause no
   * election that would apply it. So the alarm is set together with the entry.
   */
  #noteProposed(startIndex: number): void {
    const { core } = this.#deps;
    const { appliedIndex, lastIndex } = core.status;
    const first = Math.max(startIndex, appliedIndex + 1, this.#syncUpTo + 1);
    for (let index = first; index <= lastIndex && this.#backlog === undefined; index++)
      for (const entry of core.entries(index, index, 0) ?? []) this.noteEntry(entry);
  }

  /**
   * Sets an alarm without a write, because the standby may lack older ones. `sinceMs`: since when it lacks them. The
   * standby's reply says where its log ends.
   */
  syncSoon(sinceMs: number): void {
    this.#backlog = olderOf({ from: this.#deps.core.status.commitIndex + 1, sinceMs }, this.#backlog);
    this.#schedule(this.#backlog, RETRY_AT);
  }

  /** Called when the alarm comes, perhaps in a later instance. Resolves when the sync has ended. */
  async sync(scheduled: StandbyBacklog): Promise<void> {
    const standby = this.#standby();
    const backlog = olderOf(scheduled, this.#backlog);
    this.#isScheduled = false;
    this.#backlog = undefined;
    if (standby === undefined || (await this.#hasShippedAll(memberId(standby), backlog.from))) return;
    // A removed voter may never learn whether its last entries were committed, so it would retry until it is wiped. The
    // change of members has set an alarm at the leader.
    if (this.#isRemoved) return;
    // Race: the group may have removed this voter without telling it. Its sync then waits in vain for a leader.
    if (this.#deps.core.status.leader === undefined) this.#deps.ports.topologySuspected?.();
    this.#backlog = olderOf(backlog, this.#backlog);
    this.#schedule(this.#backlog, RETRY_AT);
  }

  async #hasShippedAll(standby: string, from: number): Promise<boolean> {
    const { driver, ports } = this.#deps;
    const { shipper } = driver.replication;
    let upTo = 0;
    const ended = new Promise<void>((resolve) => {
      this.#syncEnded = resolve;
    });
    const cancel = ports.timers.after(SYNC_MS_MAX, () => this.#syncEnded?.());
    driver.turn((nowMs) => {
      upTo = shipper.syncStandby(standby, from, nowMs);
      this.#syncUpTo = upTo;
    });
    await ended;
    cancel();
    this.#syncEnded = undefined;
    this.#syncUpTo = 0;
    return shipper.standbyIndex >= upTo;
  }

  #schedule(backlog: StandbyBacklog, share = SYNC_AT): void {
    const { ports } = this.#deps;
    if (ports.scheduleStandbySync === undefined || this.#standby() === undefined) return;
    this.#isScheduled = true;
    ports.scheduleStandbySync(backlog, this.#behindMsMax * share);
  }

  get #isRemoved(): boolean {
    const { core, options, ports } = this.#deps;
    return (
      core.status.role !== "leader" &&
      !ports.ownership.placed(options.shard).some((one) => memberId(one) === core.status.id)
    );
  }

  get #behindMsMax(): number {
    return 1_000 * (this.#deps.options.settings?.HALO_STANDBY_SECONDS ?? SECONDS_DEFAULT);
  }

  #standby(): ReplicaView | undefined {
    const { isReadReplica, options, ports } = this.#deps;
    if (isReadReplica || ports.scheduleStandbySync === undefined) return undefined;
    return ports.ownership.standby(options.shard, options.settings?.HALO_STANDBY ?? "auto");
  }
}

function olderOf(backlog: StandbyBacklog, other: StandbyBacklog | undefined): StandbyBacklog {
  if (other === undefined) return backlog;
  return { from: Math.min(backlog.from, other.from), sinceMs: Math.min(backlog.sinceMs, other.sinceMs) };
}
