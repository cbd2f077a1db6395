// Pure. A map of limited size that evicts the least recently used entries. The package lru-cache does the same, but
// loading it makes each cold start of a Worker about 4% slower. A test compares the two.

/** The entries form a ring, from the least to the most recently used. */
interface Link {
  older: Link;
  newer: Link;
}

interface Node<Key, Value> extends Link {
  readonly key: Key;
  readonly value: Value;
  readonly size: number;
}

export class LruCache<Key, Value> {
  readonly #nodes = new Map<Key, Node<Key, Value>>();
  /** The sentinel that closes the ring. Its `newer` link is the oldest entry, and its `older` link is the newest. */
  readonly #end = {} as Link;
  readonly #sizeMax: number;
  readonly #sizeOf: (value: Value, key: Key) => number;
  readonly #entrySizeMax: number;
  #size = 0;

  /** Without `sizeOf`, `sizeMax` is a number of entries. An entry above `entrySizeMax` is not kept. */
  constructor(sizeMax: number, sizeOf = (_value: Value, _key: Key) => 1, entrySizeMax = sizeMax) {
    this.#sizeMax = sizeMax;
    this.#sizeOf = sizeOf;
    this.#entrySizeMax = Math.min(entrySizeMax, sizeMax);
    this.clear();
  }

  get(key: Key): Value | undefined {
    const node = this.#nodes.get(key);
    if (node === undefined) return undefined;
    unlink(node);
    this.#append(node);
    return node.value;
  }

  /** Like `get`, but does not count as a use. */
  peek(key: Key): Value | undefined {
    return this.#nodes.get(key)?.value;
  }

  set(key: Key, value: Value, size = this.#sizeOf(value, key)): void {
    this.delete(key);
    if (size > this.#entrySizeMax) return;
    const node = { older: this.#end, newer: this.#end, key, value, size };
    this.#append(node);
    this.#nodes.set(key, node);
    this.#size += size;
    while (this.#size > this.#sizeMax) this.delete((this.#end.newer as Node<Key, Value>).key);
  }

  delete(key: Key): void {
    const node = this.#nodes.get(key);
    if (node === undefined) return;
    unlink(node);
    this.#nodes.delete(key);
    this.#size -= node.size;
  }

  clear(): void {
    this.#nodes.clear();
    this.#end.older = this.#end;
    this.#end.newer = this.#end;
    this.#size = 0;
  }

  *values(): Generator<Value, void, undefined> {
    for (const { value } of this.#nodes.values()) yield value;
  }

  #append(link: Link): void {
    link.older = this.#end.older;
    link.newer = this.#end;
    link.older.newer = link;
    this.#end.older = link;
  }
}

function unlink({ older, newer }: Link): void {
  older.newer = newer;
  newer.older = older;
}
