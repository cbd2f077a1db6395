// Pure. Which replica leads a group, as far as one edge knows.
//
//   followed  ─▶ the leader fails a call, or says that it does not lead ─▶ suspected
//   suspected ─▶ that replica serves as a follower ─────────────────────▶ unknown
//   any state ─▶ a replica answers as leader, or a follower names one ──▶ followed
//
// Invariant: while a leader is followed, nothing from an earlier term replaces it. A suspected leader is followed again
// only if it answers, or if a follower has checked it.

type State<Member> =
  | { readonly name: "followed"; readonly member: Member; readonly sinceMs: number }
  | { readonly name: "suspected"; readonly member: Member }
  | { readonly name: "unknown" };

export class Leadership<Member> {
  #state: State<Member>;
  #term = 0;

  constructor(guess: Member | undefined) {
    const sinceMs = Number.NEGATIVE_INFINITY;
    this.#state = guess === undefined ? { name: "unknown" } : { name: "followed", member: guess, sinceMs };
  }

  /** Returns the same knowledge for another list of members, or undefined if that list lacks the known replica. */
  among(find: (member: Member) => Member | undefined): Leadership<Member> | undefined {
    const state = this.#state;
    const member = state.name === "unknown" ? undefined : find(state.member);
    if (member === undefined) return undefined;
    const next = new Leadership<Member>(member);
    next.#term = this.#term;
    // Keeps the suspicion. A call that ends in silence asks for a newer topology, and a new guess from that topology
    // would name the same silent leader again.
    if (state.name === "suspected") next.suspect(member);
    return next;
  }

  get leader(): Member | undefined {
    return this.#state.name === "followed" ? this.#state.member : undefined;
  }

  get suspected(): Member | undefined {
    return this.#state.name === "suspected" ? this.#state.member : undefined;
  }

  /** The term of the last leader that the edge has heard of. 0: it has only guessed. */
  get term(): number {
    return this.#term;
  }

  /** Follows the member as the leader of `term`. Returns false, and ignores it, for a deposed leader's late answer. */
  follow(member: Member, term: number, nowMs: number): boolean {
    if (term < this.#term && this.leader !== undefined) return false;
    if (this.leader !== member || term > this.#term) this.#state = { name: "followed", member, sinceMs: nowMs };
    this.#term = term;
    return true;
  }

  /**
   * Returns whether the edge follows a replica's hint. `hinted`: undefined if the topology does not list that leader.
   * The next request then names the term, and the followers check it.
   */
  onHint(hinted: Member | undefined, term: number, isChecked: boolean, nowMs: number): boolean {
    if (term < this.#term) return false;
    const isTried = this.leader === undefined && (this.#term === 0 ? hinted === this.suspected : term === this.#term);
    if (hinted !== undefined && (isChecked || !isTried)) return this.follow(hinted, term, nowMs);
    if (this.leader === undefined) this.#term = term;
    return false;
  }

  /**
   * Suspects the member if it is the followed leader. `askedMs` is when the failed call left. A call from before the
   * edge followed this leader is ignored, because the replica may have won its election only since then.
   */
  suspect(member: Member, askedMs = Number.POSITIVE_INFINITY): void {
    const state = this.#state;
    if (state.name === "followed" && state.member === member && askedMs >= state.sinceMs)
      this.#state = { name: "suspected", member };
  }

  onFollower(member: Member): void {
    if (this.suspected === member) this.#state = { name: "unknown" };
  }
}
