// Pure. A Bloom filter tells which keys a segment cannot have (Bloom 1970), so that a read skips most runs that lack
// the key. Its false positive rate is about 1%.

const BITS_PER_KEY = 10;
const PROBES = 6;

/** A hash of the key for `filterOf` and `mayContain`. */
export function filterHash(key: Uint8Array): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] ?? 0), 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return hash ^ (hash >>> 16);
}

/** Creates the filter for keys with these hashes. */
export function filterOf(hashes: readonly number[]): Uint8Array {
  const filter = new Uint8Array(Math.ceil((hashes.length * BITS_PER_KEY) / 8));
  for (const hash of hashes) {
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = bitOf(filter, hash, probe);
      filter[bit >>> 3] = (filter[bit >>> 3] ?? 0) | (1 << (bit & 7));
    }
  }
  return filter;
}

/** Whether the filter may contain a key with this hash. A result of false is always correct. */
export function mayContain(filter: Uint8Array, hash: number): boolean {
  for (let probe = 0; probe < PROBES; probe++) {
    const bit = bitOf(filter, hash, probe);
    if (((filter[bit >>> 3] ?? 0) & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}

/** Derives all probes from one hash (Kirsch and Mitzenmacher 2006). */
function bitOf(filter: Uint8Array, hash: number, probe: number): number {
  const step = (hash >>> 17) | (hash << 15);
  return ((hash + Math.imul(probe, step)) >>> 1) % (filter.length * 8);
}
