// Pure. The URL that Halo sees if it answers below a path of another Worker.

/**
 * Removes `base`, such as `/cache`, from the beginning of the path. Undefined: the path is not below `base`, so it
 * belongs to the other Worker, or a malformed Host has made the URL invalid.
 */
export function urlBelow(base: string, url: string): string | undefined {
  const below = URL.parse(url);
  if (below === null) return undefined;
  if (below.pathname !== base && !below.pathname.startsWith(`${base}/`)) return undefined;
  below.pathname = below.pathname.slice(base.length);
  return below.href;
}
