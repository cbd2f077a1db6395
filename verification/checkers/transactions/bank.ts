// Pure. Checks a bank in which transactions move money between accounts:
//
// - The sum never changes, as seen by one transaction, and as seen by single strong reads.
// - Each balance has every acknowledged transfer once, and no failed one. No balance is negative.

import type { Violation } from "../violation.ts";
import { type Attempt, describeAttempt, momentsOf } from "./attempt.ts";

export interface Transfer extends Attempt {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** What one transaction or one strong read has seen, by account. Each change of an account gives it a new version. */
export interface Statement extends Attempt {
  readonly accounts: Readonly<Record<string, { readonly balance: number; readonly version: number }>>;
}

export interface BankHistory {
  readonly accounts: readonly string[];
  /** The balance of each account before the first transfer. */
  readonly openingBalance: number;
  readonly transfers: readonly Transfer[];
  readonly statements: readonly Statement[];
}

export interface BankJudgement {
  readonly violations: readonly Violation[];
  /** How many sums were checked. Without any, the history proves little. */
  readonly sums: { readonly ofTransactions: number; readonly ofSingleReads: number };
}

export function checkBank(history: BankHistory): BankJudgement {
  const { accounts, openingBalance, statements } = history;
  const ofSize = (size: number) => statements.filter((one) => Object.keys(one.accounts).length === size);
  const audits = ofSize(accounts.length).map((audit) => [audit]);
  const snapshots = snapshotsOf(ofSize(1), accounts.length);
  const total = accounts.length * openingBalance;
  return {
    violations: [
      ...[...audits, ...snapshots].flatMap((snapshot) => checkSum(snapshot, total)),
      ...accounts.flatMap((account) => checkBalances(account, history)),
    ],
    sums: { ofTransactions: audits.length, ofSingleReads: snapshots.length },
  };
}

function checkSum(snapshot: readonly Statement[], total: number): Violation[] {
  const sum = snapshot.flatMap(({ accounts }) => Object.values(accounts)).reduce((all, one) => all + one.balance, 0);
  return sum === total ? [] : [violation(`the sum is ${sum} instead of ${total}`, snapshot)];
}

/**
 * Returns sets of single reads, one for each account, that were all true at the same moment. If two reads of an account
 * show the same version, the account had that version from the first read's return until the second read's call (Afek
 * et al. 1993, "double collect").
 */
function snapshotsOf(reads: readonly Statement[], accounts: number): readonly (readonly Statement[])[] {
  const spans = [...Map.groupBy(reads, (read) => JSON.stringify(read.accounts)).values()].map((same) => {
    const first = same.reduce((one, other) => (other.returnMs < one.returnMs ? other : one));
    const lastMs = same.reduce((latest, { callMs }) => Math.max(latest, callMs), Number.NEGATIVE_INFINITY);
    return { ...first, callMs: first.returnMs, returnMs: lastMs };
  });
  const snapshots: Statement[][] = [];
  const open = new Set<Statement>();
  for (const { attempt, isCall } of momentsOf(spans.filter(({ callMs, returnMs }) => callMs <= returnMs))) {
    if (!isCall) open.delete(attempt);
    else if (open.add(attempt).size === accounts) snapshots.push([...open]);
  }
  return snapshots;
}

/**
 * Checks each balance that was read for the account. It must include all transfers that were acknowledged before the
 * read was called, and no transfer that was called after the read returned.
 */
function checkBalances(account: string, { openingBalance, transfers, statements }: BankHistory): Violation[] {
  const attempts = [
    ...transfers.filter(({ from, to, outcome }) => outcome !== "fail" && (from === account || to === account)),
    ...statements.filter(({ accounts }) => account in accounts),
  ];
  const called = { credits: 0, debits: 0 };
  const acknowledged = { credits: 0, debits: 0 };
  const acknowledgedAtCall = new Map<Statement, typeof acknowledged>();
  for (const { attempt, isCall } of momentsOf(attempts)) {
    if ("amount" in attempt) {
      (isCall ? called : acknowledged)[attempt.to === account ? "credits" : "debits"] += attempt.amount;
    } else if (isCall) acknowledgedAtCall.set(attempt, { ...acknowledged });
    else {
      const certain = acknowledgedAtCall.get(attempt) ?? acknowledged;
      const least = Math.max(0, openingBalance + certain.credits - called.debits);
      const most = openingBalance + called.credits - certain.debits;
      const balance = attempt.accounts[account]?.balance ?? Number.NaN;
      if (balance >= least && balance <= most) continue;
      // Only the first wrong balance is reported: later ones follow from it.
      return [violation(`${account} has ${balance}, but its transfers allow only ${least} to ${most}`, [attempt])];
    }
  }
  return [];
}

function violation(message: string, statements: readonly Statement[]): Violation {
  const evidence = statements.map((one) => describeAttempt(one, `sees ${JSON.stringify(one.accounts)}`));
  return { checker: "bank", message, evidence };
}
