// Divides a transaction among shards, and puts their votes together. Platform-free.

import type { Outcome, TransactionMutation, TransactionOperation } from "../../store/command.ts";
import { type PlacedOutcome, targetsOf } from "../../store/commands/transaction.ts";
import type { Votes } from "../../store/commands/transaction-steps.ts";
import type { RowPosition } from "../../store/model/entry.ts";

/** What one shard does for a transaction. */
export interface Part {
  readonly shard: number;
  readonly transaction: TransactionMutation;
}

export interface Ballot {
  readonly part: Part;
  readonly vote: Extract<Outcome, { kind: "vote" }>;
}

/** The parts, in the order in which the transaction first names their shards. The first has the idempotency key. */
export function partsOf(whole: TransactionMutation, ownerOf: (slot: number) => number): readonly Part[] {
  const byShard = Map.groupBy(targetsOf(whole), ({ slot }) => ownerOf(slot));
  return Array.from(byShard, ([shard, targets], at) => {
    const [{ slot, key } = whole] = targets;
    const isHere = (target: RowPosition) => targets.includes(target);
    const transaction: TransactionMutation = {
      ...whole,
      slot,
      key,
      idempotency: at === 0 ? whole.idempotency : undefined,
      compare: whole.compare.filter(isHere),
      onSuccess: whole.onSuccess.filter(isHere),
      onFailure: whole.onFailure.filter(isHere),
    };
    return { shard, transaction };
  });
}

export function votesOf(whole: TransactionMutation, ballots: readonly Ballot[]): Votes {
  const holds = ballots.every(({ vote }) => vote.holds);
  const resultsOf = (branch: "onSuccess" | "onFailure") =>
    ballots.flatMap(({ part, vote }) => placed(whole[branch], part.transaction[branch], vote[branch]));
  return {
    holds,
    onSuccess: holds ? resultsOf("onSuccess") : [],
    onFailure: resultsOf("onFailure"),
    participants: ballots.flatMap(({ part, vote: { stamp } }) =>
      stamp === undefined ? [] : [{ slot: part.transaction.slot, stamp }],
    ),
  };
}

/** Gives the results of a part's operations their positions in the whole branch. */
function placed(
  branch: readonly TransactionOperation[],
  own: readonly TransactionOperation[],
  results: readonly Outcome[],
): readonly PlacedOutcome[] {
  const positions = branch.flatMap((operation, at) => (own.includes(operation) ? [at] : []));
  return positions.flatMap((at, nth) => {
    const outcome = results[nth];
    return outcome === undefined ? [] : [{ at, outcome }];
  });
}
