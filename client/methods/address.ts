// Pure. The key under which a rate limit counts an IP address.

/** An IPv6 address, perhaps with brackets, a zone and a port. Group 1 or 2 is the address. */
const IPV6 = /^(?:\[([\da-f:.]+)(?:%[^\]]*)?\](?::\d+)?|([\da-f:.]+)(?:%.*)?)$/i;
/** The prefixes of 96 bits that are followed by an IPv4 address: mapped (RFC 4291) and translated (RFC 6052). */
const BEFORE_IPV4 = ["0:0:0:0:0:ffff", "64:ff9b:0:0:0:0"];

/**
 * Returns the key for a limit by IP address. An IPv6 address becomes its /64 network, because one subscriber can use
 * every address in it. An IPv4 address stays, also if it is mapped to IPv6. Other text is returned unchanged, and a
 * missing address becomes `unknown`.
 *
 * @example
 * ```ts
 * console.log(addressKey("2001:DB8:0:7::1")); // 2001:db8:0:7::/64
 * console.log(addressKey("::ffff:192.0.2.7")); // 192.0.2.7
 * ```
 */
export function addressKey(address: string | null | undefined): string {
  if (!address) return "unknown";
  const groups = groupsOf(address.trim());
  if (groups === undefined) return address;
  if (!BEFORE_IPV4.includes(groups.slice(0, 6).join(":"))) return `${groups.slice(0, 4).join(":")}::/64`;
  const numbers = groups.slice(6).map((group) => Number.parseInt(group, 16));
  return numbers.flatMap((number) => [number >> 8, number & 255]).join(".");
}

/**
 * Returns the eight groups of an IPv6 address, in lower case and without leading zeros, or undefined for other text.
 */
function groupsOf(text: string): string[] | undefined {
  const [, bracketed, address = bracketed] = IPV6.exec(text) ?? [];
  if (!address?.includes(":")) return undefined;
  try {
    // The URL parser checks the address, and writes all forms of it in the same way.
    const halves = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::");
    const [head = [], tail = []] = halves.map((half) => (half === "" ? [] : half.split(":")));
    return [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail];
  } catch {
    return undefined;
  }
}
