// Pure. A block has rows in the order of their keys:
//
//   ┌───────┬───────────────────┬────────────────────────────────────────────┐
//   │ count │ start of each row │ rows: length of the key and flags,  key,  value │
//   └───────┴───────────────────┴────────────────────────────────────────────┘

/** A row as a block stores it. `hasSeparateBody`: the value begins with the location of the row's body. */
export interface BlockRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
  readonly hasSeparateBody?: boolean | undefined;
}

const COUNT_BYTES = 4;
const START_BYTES = 4;
const LENGTH_BYTES = 2;
const REMOVED = 0x8000;
const APART = 0x4000;
/** Maximum length of a key. The longest one is that of an idempotency record, and has about 3,000 bytes. */
const KEY_BYTES_MAX = APART - 1;

export function rowBytes({ key, value }: BlockRow): number {
  return START_BYTES + LENGTH_BYTES + key.length + (value?.length ?? 0);
}

export function encodeBlock(rows: readonly BlockRow[]): Uint8Array {
  const bytes = new Uint8Array(rows.reduce((sum, row) => sum + rowBytes(row), COUNT_BYTES));
  const view = new DataView(bytes.buffer);
  view.setUint32(0, rows.length, true);
  let end = COUNT_BYTES + START_BYTES * rows.length;
  for (const [at, { key, value, hasSeparateBody }] of rows.entries()) {
    if (key.length > KEY_BYTES_MAX) throw new RangeError(`halo: a key of ${key.length} bytes is too long for a block`);
    view.setUint32(COUNT_BYTES + START_BYTES * at, end, true);
    view.setUint16(
      end,
      key.length | (value === undefined ? REMOVED : 0) | (hasSeparateBody === true ? APART : 0),
      true,
    );
    bytes.set(key, end + LENGTH_BYTES);
    end += LENGTH_BYTES + key.length;
    if (value === undefined) continue;
    bytes.set(value, end);
    end += value.length;
  }
  return bytes;
}

export class Block {
  readonly count: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #last: BlockRow | undefined;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.count = this.#view.getUint32(0, true);
  }

  get bytes(): number {
    return this.#bytes.byteLength;
  }

  /**
   * The last row. In an index block this is the Bloom filter, which is cached because every read checks it for each
   * run.
   */
  get last(): BlockRow {
    this.#last ??= this.row(this.count - 1);
    return this.#last;
  }

  /** The row at this position. Its key and value are views of the block. */
  row(at: number): BlockRow {
    const start = this.#start(at);
    const lengthAndFlags = this.#view.getUint16(start, true);
    const keyEnd = start + LENGTH_BYTES + (lengthAndFlags & KEY_BYTES_MAX);
    const end = at + 1 < this.count ? this.#start(at + 1) : this.#bytes.length;
    return {
      key: this.#bytes.subarray(start + LENGTH_BYTES, keyEnd),
      value: (lengthAndFlags & REMOVED) === 0 ? this.#bytes.subarray(keyEnd, end) : undefined,
      hasSeparateBody: (lengthAndFlags & APART) !== 0,
    };
  }

  /** Number of rows whose keys sort before `key`. */
  countBefore(key: Uint8Array): number {
    let [low, high] = [0, this.count];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares the key of a row with `key`, without allocating a view, because a binary search compares many rows. */
  #compare(at: number, key: Uint8Array): number {
    const start = this.#start(at);
    const from = start + LENGTH_BYTES;
    const length = this.#view.getUint16(start, true) & KEY_BYTES_MAX;
    const common = Math.min(length, key.length);
    for (let byte = 0; byte < common; byte++) {
      const difference = (this.#bytes[from + byte] ?? 0) - (key[byte] ?? 0);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  #start(at: number): number {
    return this.#view.getUint32(COUNT_BYTES + START_BYTES * at, true);
  }
}

const PRIME = 0x85eb_ca77;

/**
 * Signed 32-bit checksum of a block. It detects every change of a single word.
 * For whole blocks it is several times faster than the routing hash.
 */
export function blockChecksum(bytes: Uint8Array): number {
  const isAligned = bytes.byteOffset % Uint32Array.BYTES_PER_ELEMENT === 0;
  const { buffer, byteOffset, length } = isAligned ? bytes : new Uint8Array(bytes);
  const words = new Int32Array(buffer, byteOffset, length >>> 2);
  let [one, two] = [length, PRIME];
  let at = 0;
  for (; at + 1 < words.length; at += 2) {
    one = Math.imul(one ^ (words[at] ?? 0), PRIME);
    one ^= one >>> 15;
    two = Math.imul(two ^ (words[at + 1] ?? 0), PRIME);
    two ^= two >>> 15;
  }
  if (at < words.length) one = Math.imul(one ^ (words[at] ?? 0), PRIME);
  for (let rest = words.length << 2; rest < length; rest++) two = Math.imul(two ^ (bytes[rest] ?? 0), PRIME);
  return Math.imul(one ^ (one >>> 13), PRIME) ^ two;
}
