// Pure. The namespaces of `halo-cache/kv`. Workers KV never evicts, so these namespaces do not either. The rule follows
// from the name: it needs no setting, and it holds from the first write on.

/** The namespace of the markers and the progress of all migrations from Workers KV. */
export const KV_MIGRATION_NAMESPACE = "kv-migration";

const KV_DATA = /^kv(?:\.|$)/;

export function isKVNamespace(namespace: string): boolean {
  return namespace === KV_MIGRATION_NAMESPACE || KV_DATA.test(namespace);
}

/** The namespace in which a client of `namespace` keeps KV data: `kv` for the default, `kv.sessions` for `sessions`. */
export function kvNamespaceOf(namespace: string | undefined): string {
  if (!namespace) return "kv";
  return KV_DATA.test(namespace) ? namespace : `kv.${namespace}`;
}
