// Bounds the bytes and rows of the moves that a source runs at once. A move reserves space for a whole chunk, and gives
// back what its slot turns out not to need. So many small slots move at once, but only a few large ones. Platform-free.

import type { MoveLimits } from "../host/move-limits.ts";

/** The budget, in whole chunks. */
export const CHUNKS_AT_ONCE = 8;
/** The share of a chunk that even an empty slot holds, for the rows that are written while it moves. */
const HELD_SHARE_MIN = 1 / 32;

export interface Reservation {
  /** Gives back all but the share of a chunk that `bytes` or `items` take, whichever is larger. */
  lowerTo(bytes: number, items: number): void;
  release(): void;
}

export class ChunkBudget {
  readonly #chunkBytes: number;
  readonly #itemBytes: number;
  /** The moves that wait for a reservation, in order of arrival. Each running move waits at most once. */
  readonly #waiting: ((reservation: Reservation) => void)[] = [];
  #reservedBytes = 0;
  #heldBytes = 0;

  constructor({ chunkBytesTarget, chunkItemsMax }: MoveLimits) {
    this.#chunkBytes = chunkBytesTarget;
    this.#itemBytes = chunkBytesTarget / chunkItemsMax;
  }

  /**
   * The memory that the moves really use. Small rows reserve several times as much as they use, and counting that would
   * take memory away from other replicas.
   */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Resolves once there is space for a whole chunk. The caller must release the reservation. */
  reserve(): Promise<Reservation> {
    const reserved = new Promise<Reservation>((resolve) => this.#waiting.push(resolve));
    this.#admit();
    return reserved;
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#reservedBytes + this.#chunkBytes <= CHUNKS_AT_ONCE * this.#chunkBytes) {
      let [reserved, held] = [this.#chunkBytes, this.#chunkBytes];
      this.#reservedBytes += reserved;
      this.#heldBytes += held;
      const keep = (bytes: number, reservedMin: number) => {
        const [nextReserved, nextHeld] = [Math.min(reserved, Math.max(bytes, reservedMin)), Math.min(held, bytes)];
        this.#reservedBytes -= reserved - nextReserved;
        this.#heldBytes -= held - nextHeld;
        [reserved, held] = [nextReserved, nextHeld];
        this.#admit();
      };
      this.#waiting.shift()?.({
        lowerTo: (bytes, items) =>
          keep(Math.ceil(Math.max(bytes, HELD_SHARE_MIN * this.#chunkBytes)), Math.ceil(items * this.#itemBytes)),
        release: () => keep(0, 0),
      });
    }
  }
}
