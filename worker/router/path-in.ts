// Pure. The path by which the router finds the route of a request.

/**
 * Returns the raw path, because keys are decoded strictly, and only later. If the path ends in a key or a name, returns
 * only the part before it, such as `/v1/kv/`. The router then finds the route in a table instead of matching patterns.
 */
export function pathIn({ url }: Request, namedPaths: readonly string[]): string {
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const [first] = namedPaths;
  if (first !== undefined && url.startsWith(first, start)) return first;
  const query = url.indexOf("?", start);
  const path = query === -1 ? url.slice(start) : url.slice(start, query);
  // `/v1/kv` without its final slash lacks a key. It still gets the route of `/v1/kv/`, whose error says what is
  // missing.
  return namedPaths.find((named) => path.startsWith(named) || `${path}/` === named) ?? path;
}
