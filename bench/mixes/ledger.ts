// Pure. Knows which values a read of a key may return while several clients write it. Writes get sequence numbers from
// one counter, in the order in which they are sent. If writes of a key overlap, any of them may win. But an
// acknowledged write that was sent when no other was running replaces all earlier ones. A read that returns an older
// value is wrong, and so is one that returns a value that was never sent.
//
//   writes   |--1--|   |--2--|
//                         |--3--|       |--4--|     a read that begins after 3 may return 2 or 3; after 4, only 4
//                                 ^ no write is running: 4 replaces 2 and 3

export class Ledger {
  /**
   * For each key, the number of writes that were sent but not answered. One that never gets a reply counts for ever.
   */
  readonly #underWay: number[] = [];
  /** For each key, the last sequence number that was sent; 0 before the first. */
  readonly #sent: number[] = [];
  /** For each key, the last sequence number that was sent before the current overlapping writes began. */
  readonly #settled: number[] = [];
  /** For each key, the lowest sequence number that a read may return. While it is 0, the key may be missing. */
  readonly #floor: number[] = [];
  #lastSequence = 0;

  /** Call before sending a write. Returns its sequence number. */
  send(key: number): number {
    if (this.#isSettled(key)) this.#settled[key] = this.#sent[key] ?? 0;
    this.#underWay[key] = (this.#underWay[key] ?? 0) + 1;
    this.#lastSequence += 1;
    this.#sent[key] = this.#lastSequence;
    return this.#lastSequence;
  }

  acknowledge(key: number, sequence: number): void {
    const settled = this.#settled[key] ?? 0;
    if (sequence > settled) this.#floor[key] = Math.max(this.#floor[key] ?? 0, settled + 1);
    this.#underWay[key] = (this.#underWay[key] ?? 0) - 1;
  }

  /** Call before sending a read. Pass the result to `verdict` together with the reply. */
  floorOf(key: number): number {
    return this.#floor[key] ?? 0;
  }

  /**
   * Returns what is wrong with a read, or undefined if the read is right. `found` is the sequence number of its value,
   * or undefined if the key was missing.
   */
  verdict(key: number, found: number | undefined, floor: number): string | undefined {
    if (found === undefined) return floor > 0 ? `no entry, but write ${floor} or later` : undefined;
    if (found < floor) return `the value of write ${found}, but write ${floor} or later was acknowledged`;
    const sent = this.#sent[key] ?? 0;
    return found > sent ? `the value of write ${found}, but only ${sent} were sent` : undefined;
  }

  #isSettled(key: number): boolean {
    return (this.#underWay[key] ?? 0) === 0;
  }
}
