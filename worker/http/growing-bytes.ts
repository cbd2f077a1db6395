// Pure. Collects bytes that arrive in pieces. It copies them, because keeping the pieces could take far more memory: a
// piece may be a single byte in a buffer of several kilobytes.

const CAPACITY_MIN_BYTES = 1_024;
const NOTHING = new Uint8Array(0);

export class GrowingBytes {
  #capacity: Uint8Array<ArrayBuffer> = NOTHING;
  #length = 0;
  readonly #lengthMax: number;

  /** `lengthMax`: the most bytes to collect before `take`. */
  constructor(lengthMax: number) {
    this.#lengthMax = lengthMax;
  }

  get length(): number {
    return this.#length;
  }

  /** Takes as many bytes as still fit, and returns the rest. */
  add(piece: Uint8Array): Uint8Array {
    const taken = piece.subarray(0, this.#lengthMax - this.#length);
    const length = this.#length + taken.byteLength;
    if (length > this.#capacity.byteLength) {
      const capacity = new Uint8Array(
        Math.min(this.#lengthMax, Math.max(CAPACITY_MIN_BYTES, length, 2 * this.#capacity.byteLength)),
      );
      capacity.set(this.#capacity.subarray(0, this.#length));
      this.#capacity = capacity;
    }
    this.#capacity.set(taken, this.#length);
    this.#length = length;
    return piece.subarray(taken.byteLength);
  }

  /** Returns all collected bytes in a buffer of their own, and starts again with none. */
  take(): Uint8Array<ArrayBuffer> {
    const [capacity, length] = [this.#capacity, this.#length];
    this.#capacity = NOTHING;
    this.#length = 0;
    return length === capacity.byteLength ? capacity : capacity.slice(0, length);
  }
}
