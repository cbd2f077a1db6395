// Pure. Majorities.

export function quorumSize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** The highest value that a majority of the voters has reached. */
export function quorumValue(voters: readonly string[], reachedBy: (id: string) => number): number {
  // Insertion sort: for three or five values it is several times faster than Array.sort, and leaders call this for
  // every reply.
  const values: number[] = [];
  for (const id of voters) {
    const value = reachedBy(id);
    let at = values.length;
    for (let higher = values[at - 1]; higher !== undefined && higher < value; higher = values[at - 1]) {
      values[at] = higher;
      at--;
    }
    values[at] = value;
  }
  return values[quorumSize(voters.length) - 1] ?? 0;
}

export type VoteResult = "won" | "lost" | "pending";

/** Whether an election is won, lost or still open. `votes`: the replies so far, by voter. */
export function voteResult(voters: readonly string[], votes: ReadonlyMap<string, boolean>): VoteResult {
  let granted = 0;
  let refused = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === true) granted++;
    else if (vote === false) refused++;
  }
  const needed = quorumSize(voters.length);
  if (granted >= needed) return "won";
  return voters.length - refused < needed ? "lost" : "pending";
}

/** Number of other voters that complete a majority. */
export function othersNeeded({ membership }: { readonly membership: { readonly voters: readonly string[] } }): number {
  return quorumSize(membership.voters.length) - 1;
}
