// Pure. A sum of bytes, in all and by namespace.

export class NamespaceBytes {
  readonly #byNamespace = new Map<string, number>();
  #total = 0;

  get total(): number {
    return this.#total;
  }

  of(namespace: string): number {
    return this.#byNamespace.get(namespace) ?? 0;
  }

  /** `bytes` is negative to take back an earlier addition. */
  add(namespace: string, bytes: number): void {
    const sum = this.of(namespace) + bytes;
    if (sum > 0) this.#byNamespace.set(namespace, sum);
    else this.#byNamespace.delete(namespace);
    this.#total += bytes;
  }

  clear(): void {
    this.#byNamespace.clear();
    this.#total = 0;
  }
}
