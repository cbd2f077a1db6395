// Pure. The keys that an export or an import covers.

export interface KeyScope {
  /** Undefined: all namespaces. */
  readonly namespace: string | undefined;
  /** What the keys begin with. It applies to one namespace. Absent: all keys. */
  readonly prefix?: string | undefined;
}

export function isSameScope(left: KeyScope, right: KeyScope): boolean {
  return left.namespace === right.namespace && left.prefix === right.prefix;
}
