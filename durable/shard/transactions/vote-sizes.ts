// Pure. Remembers how many bytes each shard has returned to a transaction. So a later attempt can ask several shards at
// once, however uneven their values are, and still stay within the memory that it has reserved.

import type { Outcome } from "../../store/command.ts";
import { bytesReturned } from "../../store/model/sizes.ts";
import type { Part } from "./parts.ts";

export class VoteSizes {
  readonly #byShard = new Map<number, number>();

  /** Remembers and returns the size of the values in a part's outcome, even if they were withheld as too large. */
  note({ shard }: Part, outcome: Outcome): number {
    const bytes = outcome.kind === "too_large" ? outcome.bytes : bytesReturned(outcome);
    if (outcome.kind === "too_large" || outcome.kind === "vote") this.#byShard.set(shard, bytes);
    return bytes;
  }

  /**
   * Divides `bytes` among the parts. Each gets what it needed before, plus an equal share of the rest. If `bytes` is
   * too small for that, all get equal shares.
   */
  divide(bytes: number, parts: readonly Part[]): (part: Part) => number {
    const neededBy = ({ shard }: Part) => this.#byShard.get(shard) ?? 0;
    const rest = parts.reduce((left, part) => left - neededBy(part), bytes);
    return (part) => Math.floor(rest < 0 ? bytes / parts.length : neededBy(part) + rest / parts.length);
  }
}
