// `npm run chaos -- --workload bank`: clients move money between accounts on all shards while machines are killed with
// -9. At the end, every sum and balance must be right, and no shard may hold an intent.

import { sum } from "../../../bench/harness/statistics.ts";
import { Halo } from "../../../client/index.ts";
import { answeringReplicas, untilAllAnswer } from "../../../tools/local/status.ts";
import type { RegionCluster } from "../../../tools/local/supervisor.ts";
import { until } from "../../../tools/local/until.ts";
import { checkBank } from "../../../verification/checkers/transactions/bank.ts";
import { Dice } from "../dice.ts";
import { planEpisodes } from "../episodes.ts";
import type { FaultNetwork } from "../fault-network.ts";
import { tellViolations } from "../report.ts";
import { type ChaosOptions, carryOut, untilAllCaughtUp } from "../run.ts";
import { Striker } from "../strike.ts";
import { type Ledger, Teller } from "./teller.ts";

/** Several small banks instead of a large one: single reads give a sum only if no account changes between them. */
const BANKS = 8;
const ACCOUNTS = 4;
const OPENING_BALANCE = 100;
/** The transfers that must succeed before the first fault, and after the last. */
const STEADY_TRANSFERS = 20;
const TIMEOUT = { timeoutMs: 60_000 };

export interface BankFigures {
  readonly seed: number;
  readonly faults: number;
  readonly verdict: "good" | "bad";
  /** What is wrong; empty if the verdict is "good". */
  readonly problems: readonly string[];
  readonly outcomes: Readonly<Record<string, number>>;
  readonly opening_sum: number;
  readonly sum: number;
  /** Intents of all shards at the end. */
  readonly intents: number;
}

type Options = Omit<ChaosOptions, "keys" | "idlePeriods">;

export async function runBank(cluster: RegionCluster, network: FaultNetwork, options: Options): Promise<BankFigures> {
  const { seed, recorder, signal, clients } = options;
  const episodes = planEpisodes(seed, options.durationMs, cluster.machines, [
    "kill",
    "kill",
    "kill_workerd",
    "kill_all",
  ]);
  const ledgers = await openBanks(cluster);
  const hire = (number: number) => new Teller(number, cluster.edges, recorder, new Dice(seed * 1_000 + number));
  const tellers = Array.from({ length: clients }, (_, number) => hire(number));
  const running = tellers.map((teller) => teller.run(ledgers));
  try {
    await untilSteady(ledgers, signal);
    await carryOut(episodes, new Striker(cluster, network), options);
    await untilAllCaughtUp(cluster);
    await untilSteady(ledgers, signal);
  } finally {
    for (const teller of tellers) teller.isStopped = true;
    await Promise.all(running);
  }
  const auditor = hire(clients);
  const sums = await Promise.all(
    ledgers.map((ledger) => until("the last audit", () => auditor.audit(ledger), TIMEOUT)),
  );
  await Promise.all(ledgers.map((ledger) => auditor.readTwice(ledger)));
  const intents = await intentsLeft(cluster);
  const judgements = ledgers.map(checkBank);
  const violations = judgements.flatMap((judgement) => judgement.violations);
  const problems = [
    ...(violations.length > 0 ? [tellViolations({ violations })] : []),
    ...(intents !== 0 ? [`${intents} intents are left`] : []),
    ...[...recorder.unexpected].map(([answer, count]) => `${count} × an answer that no fault explains: ${answer}`),
  ];
  return {
    seed,
    faults: episodes.flatMap(({ faults }) => faults).length,
    verdict: problems.length === 0 ? "good" : "bad",
    problems,
    outcomes: {
      "transfer ok": countTransfers(ledgers, "ok"),
      "transfer fail": countTransfers(ledgers, "fail"),
      "transfer unknown": countTransfers(ledgers, "unknown"),
      "sum of a transaction": sum(judgements.map((one) => one.sums.ofTransactions)),
      "sum of single reads": sum(judgements.map((one) => one.sums.ofSingleReads)),
    },
    opening_sum: BANKS * ACCOUNTS * OPENING_BALANCE,
    sum: sum(sums),
    intents,
  };
}

async function openBanks({ url, token }: RegionCluster): Promise<readonly Ledger[]> {
  const ledgers = Array.from({ length: BANKS }, (_, bank): Ledger => {
    const accounts = Array.from({ length: ACCOUNTS }, (_, account) => `bank/${bank}/${account}`);
    return { accounts, openingBalance: OPENING_BALANCE, transfers: [], statements: [] };
  });
  const keys = ledgers.flatMap(({ accounts }) => accounts);
  await new Halo({ url, token, deadlineMs: TIMEOUT.timeoutMs }).setMany(keys.map((key) => [key, OPENING_BALANCE]));
  return ledgers;
}

function countTransfers(ledgers: readonly Ledger[], wanted: string): number {
  return ledgers.flatMap(({ transfers }) => transfers).filter(({ outcome }) => outcome === wanted).length;
}

async function untilSteady(ledgers: readonly Ledger[], signal: AbortSignal): Promise<void> {
  const wanted = countTransfers(ledgers, "ok") + STEADY_TRANSFERS;
  await until("transfers get through", () => signal.aborted || countTransfers(ledgers, "ok") >= wanted, TIMEOUT);
  signal.throwIfAborted();
}

/**
 * Waits for the count to reach 0, because a transaction answers before its intents are resolved. In each shard, the
 * replica that has applied the most counts: a sleeping follower may lack the last entry.
 */
async function intentsLeft(cluster: RegionCluster): Promise<number> {
  const count = async (): Promise<number> => {
    const status = await untilAllAnswer(cluster, TIMEOUT.timeoutMs);
    const newest = status.shards.map(({ shard }) =>
      answeringReplicas(status, shard).reduce((one, other) => (other.appliedIndex > one.appliedIndex ? other : one)),
    );
    return sum(newest.map(({ transactions }) => transactions?.intents ?? Number.NaN));
  };
  return await until("no intent is left", async () => (await count()) === 0, TIMEOUT).then(() => 0, count);
}
