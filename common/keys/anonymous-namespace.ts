// Pure. The namespaces for data that anonymous requests create: `anon` and `anon.*`. Each has a small share of every
// shard, and evicts its own entries to stay within it. So a flood of requests cannot take more than that share, and
// other namespaces cannot evict its entries. As with the KV namespaces, the name alone selects this behaviour.

const ANONYMOUS = /^anon(?:\.|$)/;

export function isAnonymousNamespace(namespace: string): boolean {
  return ANONYMOUS.test(namespace);
}
