// Pure. Remembers how many bytes each shard has returned to a transaction. So a later attempt can ask several shards at
// once, however uneven their values are, and still stay within the memory that it has reserved.

import type { Outcome } from "../../store/command.ts";
import { bytesReturned } from "../../store/model/sizes.ts";
import type { Part } from "./parts.ts";

export class VoteSizes {
  readonly #byShard = new Map<number, number>();

  /** Returns the size of the values, also if they were withheld. */
  note({ shard }: Part, outcome: Outcome): number {
    const bytes = outcome.kind === "too_large" ? outcome.bytes : bytesReturned(outcome);
    if (outcome.kind === "too_large" || outcome.kind === "vote") this.#byShard.set(shard, bytes);
    return bytes;
  }

  /** Each part gets what it has needed before, if `bytes` is enough for that, and an equal share of the rest. */
  divide(bytes: number, parts: readonly Part[]): (part: Part) => number {
    const neededBy = ({ shard }: Part) => this.#byShard.get(shard) ?? 0;
    const rest = parts.reduce((left, part) => left - neededBy(part), bytes);
    return (part) => Math.floor(rest < 0 ? bytes / parts.length : neededBy(part) + rest / parts.length);
  }
}
