// Pure. The entity tag of a value (RFC 9110 section 8.8.3): its version in quotes. It is strong.

export function entityTag(version: number): string {
  return `"${version}"`;
}
