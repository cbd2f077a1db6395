// Bills a simulated cluster as the platform would: each call to an object, each row written or read, and each second in which an
// object cannot hibernate. An object that is idle, without a call or a timer, costs nothing.

import PRICES from "../../common/list-prices.json" with { type: "json" };
import { DEFAULT_CHECKPOINT_LIMITS } from "../../durable/shard/host/checkpoint-limits.ts";
import type { Instance } from "../../test/simulation/instance.ts";
import type { ReplicaHost } from "../../test/simulation/replica-host.ts";
import type { Caller, CallOptions } from "../../test/simulation/rpc.ts";
import type { World } from "../../test/simulation/world.ts";
import type { Deployment } from "../../test/support/platform/deployment.ts";
import { round, sum } from "../harness/statistics.ts";

const MILLION = 1_000_000;
/** An alarm costs two rows: one to set it, and one for its purpose (durable/object/standby-alarm.ts). */
const ROWS_PER_ALARM = 2;
/** A quiescent group's checkpoint costs about five rows besides its data. This is each log entry's share of them. */
const ROWS_PER_ENTRY = 5 / (DEFAULT_CHECKPOINT_LIMITS.quiescentEntriesMax ?? Number.POSITIVE_INFINITY);

export interface Usage {
  /** Calls to objects, those of the Worker and alarms included. */
  readonly calls: number;
  readonly billed_seconds: number;
  /** Rows written, and those that the replicas will have to write or delete later because of them. */
  readonly rows: number;
  readonly rows_read: number;
}

export function dollars({ calls, billed_seconds, rows, rows_read }: Usage, workerRequests: number): number {
  const { workerMillionRequests, objectMillionRequests, objectMillionGbSeconds, objectGb, millionRowsWritten } = PRICES;
  const total =
    workerRequests * workerMillionRequests +
    calls * objectMillionRequests +
    billed_seconds * objectGb * objectMillionGbSeconds +
    rows_read * PRICES.millionRowsRead +
    rows * millionRowsWritten;
  return total / MILLION;
}

/** What a simulated deployment has used so far, without the rows that it has read or still owes. */
export function usageOf({ objects, time }: Deployment): Usage {
  const all = [...objects.values()];
  return {
    calls: sum(all.map(({ calls }) => calls)),
    billed_seconds: sum(all.map(({ inUse }) => inUse.totalMs(time.nowMs))) / 1_000,
    rows: sum(all.map(({ rowsWritten }) => rowsWritten)),
    rows_read: 0,
  };
}

interface Account {
  /** The instance whose rows were counted last. */
  instance: Instance | undefined;
  /** Rows that earlier instances have written. */
  rowsBefore: number;
  rows: number;
  readBefore: number;
  read: number;
  /** Rows that are still due. */
  owed: number;
  isInUse: boolean;
}

export class Bill {
  readonly #world: World;
  readonly #accounts = new Map<ReplicaHost, Account>();
  #calls = 0;
  #billedMs = 0;
  #lastMs: number;

  /** Watches the world from now on. */
  constructor(world: World) {
    this.#world = world;
    this.#lastMs = world.loop.nowMs;
    const { loop, rpc } = world;
    const { onSettled } = loop;
    loop.onSettled = () => {
      onSettled();
      this.#look();
    };
    const call = rpc.call.bind(rpc);
    rpc.call = <T>(caller: Caller, to: ReplicaHost, options: CallOptions<T>) => {
      this.#calls++;
      return call(caller, to, options);
    };
  }

  get usage(): Usage {
    for (const host of this.#world.hosts) if (host.current !== undefined) count(this.#accountOf(host), host.current);
    const accounts = [...this.#accounts.values()];
    const rows = accounts.reduce((sum, { rowsBefore, rows, owed }) => sum + rowsBefore + rows + owed, 0);
    const alarms = this.#world.hosts.reduce((sum, host) => sum + host.alarms, 0);
    return {
      calls: this.#calls + alarms,
      billed_seconds: round(this.#billedMs / 1_000),
      rows: rows + ROWS_PER_ALARM * alarms,
      rows_read: accounts.reduce((sum, { readBefore, read }) => sum + readBefore + read, 0),
    };
  }

  /** Bills the time since the last event for each object that was in use, and records which ones are in use now. */
  #look(): void {
    const { hosts, loop } = this.#world;
    const passedMs = loop.nowMs - this.#lastMs;
    this.#lastMs = loop.nowMs;
    for (const host of hosts) {
      const account = this.#accountOf(host);
      if (account.isInUse) this.#billedMs += passedMs;
      const { current } = host;
      account.isInUse = current?.isInUse === true;
    }
  }

  #accountOf(host: ReplicaHost): Account {
    const known = this.#accounts.get(host);
    if (known !== undefined) return known;
    const account = {
      instance: undefined,
      rowsBefore: 0,
      rows: 0,
      readBefore: 0,
      read: 0,
      owed: 0,
      isInUse: false,
    };
    this.#accounts.set(host, account);
    host.onEnd = (instance) => count(account, instance);
    return account;
  }
}

function count(account: Account, instance: Instance): void {
  if (account.instance !== instance) {
    account.rowsBefore += account.rows;
    account.readBefore += account.read;
    account.instance = instance;
  }
  const { counters, rowsOwed, lastIndex } = instance.replica.status();
  account.rows = counters.rows_written ?? 0;
  account.read = counters.rows_read ?? 0;
  account.owed = rowsOwed + ROWS_PER_ENTRY * (lastIndex - instance.storage.checkpointIndex);
}
