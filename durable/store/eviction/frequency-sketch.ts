// Pure. Estimates how often each key was used lately, with a count-min sketch whose four-bit counters age (TinyLFU,
// Einziger et al. 2017). It stores no keys, so its memory has a fixed limit. Since the last ageing, an estimate is
// never too low. It is too high only if the key shares all its counters with more popular keys.
//
//   first hash  ──▶  a block of 64 bytes, one line of the processor's cache
//   second hash ──▶  a counter in each of its four rows; the least of the four is the estimate
//
//       row 0  …|…|3|…|…|…
//       row 1  …|7|…|…|…|…    Only the least are raised ("conservative update"), so that a popular neighbour
//       row 2  …|…|…|…|3|…    spoils an estimate only if it is a neighbour in every row.
//       row 3  9|…|…|…|…|…

const ROWS = 4;
export const COUNT_MAX = 15;
const BITS_PER_COUNTER = 4;
/** Number of words in a row of a block. Each word has eight counters. */
const WORDS_PER_ROW = 4;
const WORDS_PER_BLOCK = ROWS * WORDS_PER_ROW;
/** Number of counters in a row of a block. */
const COUNTERS_PER_ROW = 32;

/** Number of blocks at the start, which take 2 KiB. */
const BLOCKS_MIN = 1 << 5;
/**
 * Maximum number of blocks, which take 2 MiB. With more than 262,144 keys, counters age earlier, but estimates do not
 * get worse.
 */
const BLOCKS_MAX = 1 << 15;
export const SKETCH_BYTES_MAX = BLOCKS_MAX * WORDS_PER_BLOCK * Int32Array.BYTES_PER_ELEMENT;

/** Number of keys for which a block has capacity: four counters in each row for each key. */
const KEYS_PER_BLOCK = COUNTERS_PER_ROW / 4;

/** All counters are halved after this many accesses for each block. That is ten for each key, as in the paper. */
const ACCESSES_PER_BLOCK = 10 * KEYS_PER_BLOCK;

/** Mask for halving eight counters at once. Clears the bits that a shift moves into the neighbouring counter. */
const HALVES = 0x77777777;

export class FrequencySketch {
  readonly #seed: number;
  #blocks = BLOCKS_MIN;
  #words = new Int32Array(BLOCKS_MIN * WORDS_PER_BLOCK);
  #accesses = 0;
  /**
   * The two hashes of the last hashed key. They are fields, because returning a pair would create garbage on every
   * read.
   */
  #first = 0;
  #second = 0;

  /**
   * Creates an empty sketch. `seed`: a 32-bit number that clients do not know. If they knew it, they could choose keys
   * that share counters.
   */
  constructor(seed: number) {
    this.#seed = seed | 0;
  }

  get bytes(): number {
    return this.#words.byteLength;
  }

  /** Counts a read or write of the key. */
  note(key: string): void {
    this.#hash(key);
    const least = this.#least();
    if (least < COUNT_MAX) {
      for (let row = 0; row < ROWS; row++) {
        const counter = this.#counterIn(row);
        const at = this.#wordOf(row, counter);
        const shift = (counter & 7) * BITS_PER_COUNTER;
        const word = this.#words[at] ?? 0;
        if (((word >>> shift) & COUNT_MAX) === least) this.#words[at] = word + (1 << shift);
      }
    }
    this.#accesses += 1;
    if (this.#accesses >= this.#blocks * ACCESSES_PER_BLOCK) this.#age();
  }

  /** Estimated number of uses, from 0 to COUNT_MAX. */
  estimate(key: string): number {
    this.#hash(key);
    return this.#least();
  }

  /** Enlarges the sketch for this number of keys. The sketch never shrinks. */
  fit(keys: number): void {
    while (this.#blocks < BLOCKS_MAX && this.#blocks * KEYS_PER_BLOCK < keys) this.#double();
  }

  /**
   * Doubles the number of blocks by copying them. A key's block number then stays the same, or grows by the old number
   * of blocks. Both places have the same counters, so no estimate changes.
   */
  #double(): void {
    const words = new Int32Array(this.#words.length * 2);
    words.set(this.#words, 0);
    words.set(this.#words, this.#words.length);
    this.#blocks *= 2;
    this.#words = words;
  }

  /** Halves all counters, so that old uses count less. */
  #age(): void {
    const words = this.#words;
    for (let at = 0; at < words.length; at++) words[at] = ((words[at] ?? 0) >>> 1) & HALVES;
    this.#accesses = 0;
  }

  #least(): number {
    let least = COUNT_MAX;
    for (let row = 0; row < ROWS; row++) {
      const counter = this.#counterIn(row);
      const word = this.#words[this.#wordOf(row, counter)] ?? 0;
      const count = (word >>> ((counter & 7) * BITS_PER_COUNTER)) & COUNT_MAX;
      if (count < least) least = count;
    }
    return least;
  }

  /** Position of the last hashed key's counter in a row. Each row uses another byte of the second hash. */
  #counterIn(row: number): number {
    return (this.#second >>> (row * 8)) & (COUNTERS_PER_ROW - 1);
  }

  #wordOf(row: number, counter: number): number {
    return (this.#first & (this.#blocks - 1)) * WORDS_PER_BLOCK + row * WORDS_PER_ROW + (counter >>> 3);
  }

  /**
   * Computes both hashes of a key: FNV-1a over UTF-16 units, starting from the seed, then MurmurHash3's finalizer
   * twice. This is much cheaper than the routing hash. Other replicas need not get the same hashes.
   */
  #hash(key: string): void {
    let hash = this.#seed;
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
    this.#first = mix(hash);
    this.#second = mix(this.#first ^ 0x9e3779b9);
  }
}

function mix(hash: number): number {
  let mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
