// Pure. Finds the request headers that have caused a miss, by comparing a request with the first one for its URL.

import type { Fields } from "./fields.ts";

/** A checksum of each header's value, by the header's name. It has 16 bits, so it does not reveal a credential. */
export type Checksums = readonly (readonly [name: string, checksum: number])[];

/** The maximum number of headers that are compared, and the longest name. */
const COMPARED_MAX = 48;
const NAME_CHARS_MAX = 64;
/** The maximum number of headers that Cache-Status names. */
const NAMED_MAX = 8;
const DIFFERS = /; differs="([^"]*)"/;

export function checksumsOf(fields: Fields): Checksums {
  const compared = [...fields].filter(([name]) => name.length <= NAME_CHARS_MAX).slice(0, COMPARED_MAX);
  return compared.map(([name, value]) => [name, checksumOf(value)]);
}

/** Returns the names whose checksums differ. */
export function differingNames(first: Checksums, own: Checksums): readonly string[] {
  const [a, b] = [new Map(first), new Map(own)];
  return [...new Set([...b.keys(), ...a.keys()])].filter((name) => a.get(name) !== b.get(name));
}

/** Returns the parameter `differs` of Cache-Status (an extension, RFC 9211 section 2), or "" if there are no names. */
export function differsParameter(names: readonly string[]): string {
  return names.length === 0 ? "" : `; differs="${names.slice(0, NAMED_MAX).join(" ")}"`;
}

/** Returns the names in `differs` of the last cache in a Cache-Status field. */
export function differingIn(cacheStatus: string): readonly string[] {
  return DIFFERS.exec(lastCacheIn(cacheStatus))?.[1]?.split(" ") ?? [];
}

/** Returns the last member of a Cache-Status field. The earlier members come from the origin. */
export function lastCacheIn(cacheStatus: string): string {
  return cacheStatus.slice(cacheStatus.lastIndexOf(",") + 1);
}

export function checksumOf(value: string): number {
  let sum = 0;
  for (let at = 0; at < value.length; at++) sum = (sum * 257 + value.charCodeAt(at)) % 65_521;
  return sum;
}
