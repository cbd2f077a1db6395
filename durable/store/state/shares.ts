// Pure. Divides a table among callers, so that no caller can fill it.
//
// A caller with limited permissions may use at most as much of the table as stays free. So a single caller gets half of
// the table, and two callers get a third each. A new caller always finds capacity (Choudhury and Hahne, "Dynamic Queue
// Length Thresholds for Shared-Memory Packet Switches", 1998, with α = 1). The last eighth is reserved for
// administrators.

import { invariant } from "../../../common/invariant.ts";

/** One item in this many is reserved for administrators: an eighth of each table. */
const RESERVED_PART = 8;

interface Holding {
  items: number;
  /** Number of characters in the names of the items, which use memory too. */
  chars: number;
}

export class Shares {
  readonly #itemsMax: number;
  readonly #charsMax: number;
  readonly #all: Holding = { items: 0, chars: 0 };
  /** What each caller uses. Callers that use nothing are left out. `#all` also includes administrators. */
  readonly #holdings = new Map<string, Holding>();

  constructor(itemsMax: number, charsMax = Number.MAX_SAFE_INTEGER) {
    this.#itemsMax = itemsMax;
    this.#charsMax = charsMax;
  }

  /** Number of characters that all callers use together. */
  get chars(): number {
    return this.#all.chars;
  }

  /** Whether the caller may add items to the table. `owner` is the caller's id, or undefined for an administrator. */
  hasCapacity(owner: string | undefined, chars = 0, items = 1): boolean {
    const { items: allItems, chars: allChars } = this.#all;
    const [itemsLeft, charsLeft] = [this.#itemsMax - allItems - items, this.#charsMax - allChars - chars];
    if (owner === undefined) return itemsLeft >= 0 && charsLeft >= 0;
    const held = this.#holdings.get(owner);
    return (
      (held?.items ?? 0) + items <= itemsLeft - this.#itemsMax / RESERVED_PART &&
      (held?.chars ?? 0) + chars <= charsLeft - this.#charsMax / RESERVED_PART
    );
  }

  take(owner: string | undefined, chars = 0): void {
    this.#count(owner, 1, chars);
  }

  giveBack(owner: string | undefined, chars = 0): void {
    this.#count(owner, -1, -chars);
  }

  /** Whether half of the table, or half of a caller's largest possible share, is used. */
  get isHalfFull(): boolean {
    const { items, chars } = this.#all;
    if (items > this.#itemsMax / 2 || chars > this.#charsMax / 2) return true;
    for (const [owner, held] of this.#holdings) if (!this.hasCapacity(owner, held.chars, held.items)) return true;
    return false;
  }

  #count(owner: string | undefined, items: number, chars: number): void {
    add(this.#all, items, chars);
    if (owner === undefined) return;
    const held = this.#holdings.get(owner) ?? { items: 0, chars: 0 };
    add(held, items, chars);
    if (held.items === 0) this.#holdings.delete(owner);
    else this.#holdings.set(owner, held);
  }
}

function add(holding: Holding, items: number, chars: number): void {
  holding.items += items;
  holding.chars += chars;
  invariant(holding.items >= 0 && holding.chars >= 0, "a caller gives back only what it has taken");
}
