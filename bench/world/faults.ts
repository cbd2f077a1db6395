// Requests under each fault, for Halo, one voter and one plain object in the realistic world (comparison.ts).

import {
  create,
  each,
  type Measured,
  measured,
  msAt,
  REALISTIC,
  STORES,
  type Store,
  shareWithoutMajority,
  TRAFFIC,
} from "./comparison.ts";
import { DEADLINE_MS } from "./plain-object.ts";
import { FAULT_MS, FAULTS, type Fault, type Subject, type Timing } from "./subject.ts";

/** Requests per second. */
interface Rates {
  readonly gets: number;
  readonly puts: number;
}

interface Run {
  readonly clusters: number;
  readonly before: Rates;
  /** The lengths of the idle time before the fault. Each cluster uses the next one in the list. */
  readonly idleSeconds: readonly number[];
  /** Requests are sent at these rates and counted for `seconds` from the fault on. */
  readonly during: Rates;
  readonly seconds: number;
}

const MODERATE: Rates = { gets: 20, puts: 5 };
const LIGHT: Rates = { gets: 1, puts: 1 };
/**
 * The run for faults that last a minute. Depending on the idle time, the fault finds the shard awake with a leader
 * lease, quiescent or hibernated. The shard gets a new leader differently in each of these states.
 */
const MINUTE: Run = {
  clusters: 6,
  before: TRAFFIC.busy,
  idleSeconds: [0, 7, 30],
  during: MODERATE,
  seconds: FAULT_MS / 1_000,
};
const RESTART: Run = { clusters: 10, before: MODERATE, idleSeconds: [0], during: MODERATE, seconds: 2 };
const RUNS: Readonly<Partial<Record<Fault, Run>>> = {
  reset: RESTART,
  deploy: RESTART,
  data_centre: { clusters: 200, before: LIGHT, idleSeconds: [0], during: LIGHT, seconds: 2 },
};
const BEFORE_FAULT_SECONDS = 2;
/** The wait for outstanding replies. It is longer than any request takes. */
const DRAIN_SECONDS = DEADLINE_MS / 1_000 + 1;

/** Times are over all clusters. A request that fails counts with the time until it failed. */
export interface UnderFault {
  readonly failed_share: number;
  readonly slowest_put_ms: number;
  readonly get_p99_ms: number;
  readonly put_p99_ms: number;
}

export interface Faults {
  /** Has the faults that were run. */
  readonly faults: Readonly<Partial<Record<Fault, Readonly<Record<Store, UnderFault>>>>>;
}

export async function compareFaults(wanted: readonly Fault[] = FAULTS): Promise<Faults> {
  // `errors` also runs the baseline `none`, because its targets are multiples of the baseline's figures.
  const faults = FAULTS.filter((fault) => wanted.includes(fault) || (fault === "none" && wanted.includes("errors")));
  return { faults: await each(faults, (fault) => each(STORES, (store) => underFault(store, fault))) };
}

/** What placement changes when the largest data centre is lost. */
export async function comparePlacement() {
  return {
    placement: {
      without_majority: { unplaced: shareWithoutMajority(false), placed: shareWithoutMajority(true) },
      unplaced_data_centre_fault: await underFault("unplaced", "data_centre"),
    },
  };
}

export async function underFault(store: Measured, fault: Fault, clusters?: number): Promise<UnderFault> {
  const run = RUNS[fault] ?? MINUTE;
  const count = clusters ?? run.clusters;
  const [gets, puts]: [Timing[], Timing[]] = [[], []];
  for (let seed = 0; seed < count; seed++) {
    const idleSeconds = run.idleSeconds[seed % run.idleSeconds.length] ?? 0;
    const sent = await measured(create(store, REALISTIC, seed), (subject) => strike(subject, fault, run, idleSeconds));
    gets.push(...sent.gets);
    puts.push(...sent.puts);
  }
  const succeeded = [...gets, ...puts].filter(({ isOk }) => isOk).length;
  return {
    // Not rounded: a single failure must miss a target of 0.
    failed_share: 1 - succeeded / (count * run.seconds * (run.during.gets + run.during.puts)),
    slowest_put_ms: msAt(puts, 1),
    get_p99_ms: msAt(gets, 0.99),
    put_p99_ms: msAt(puts, 0.99),
  };
}

async function strike(subject: Subject, fault: Fault, run: Run, idleSeconds: number) {
  const { random, world } = subject;
  const load = (kind: "gets" | "puts", rates: Rates, seconds: number) =>
    subject.send(
      seconds * rates[kind],
      (at) => ((at === 0 ? random.next() : 1) * 1_000) / rates[kind],
      () => (kind === "gets" ? subject.get(random.pick(world.keys)) : subject.put(random.pick(world.keys))),
    );
  load("gets", run.before, BEFORE_FAULT_SECONDS);
  load("puts", run.before, BEFORE_FAULT_SECONDS);
  await subject.run(BEFORE_FAULT_SECONDS + idleSeconds);
  subject.strike(fault);
  const sent = { gets: load("gets", run.during, run.seconds), puts: load("puts", run.during, run.seconds) };
  await subject.run(run.seconds + DRAIN_SECONDS);
  return sent;
}
