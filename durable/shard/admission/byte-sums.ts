// Pure. A sum of bytes, in all and by name, such as that of a namespace.

export class ByteSums {
  readonly #byName = new Map<string, number>();
  #total = 0;

  get total(): number {
    return this.#total;
  }

  of(name: string): number {
    return this.#byName.get(name) ?? 0;
  }

  /** `bytes` is negative to take back an earlier addition. */
  add(name: string, bytes: number): void {
    const sum = this.of(name) + bytes;
    if (sum > 0) this.#byName.set(name, sum);
    else this.#byName.delete(name);
    this.#total += bytes;
  }

  clear(): void {
    this.#byName.clear();
    this.#total = 0;
  }
}
