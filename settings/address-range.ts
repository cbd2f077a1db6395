// Pure. IP addresses and their ranges in CIDR notation (RFC 4632).

import { convertIPv4ToBinary, convertIPv6ToBinary } from "hono/utils/ipaddr";

const IPV6_BITS = 128;
const IPV4_BITS = 32;
/** The prefix that maps an IPv4 address to IPv6 (RFC 4291 section 2.5.5.2). */
const IPV4_MAPPED = 0xffffn << 32n;

export interface AddressRange {
  /** An address in the range, as `parseAddress` returns it. */
  readonly address: bigint;
  /** How many of the last bits may differ. */
  readonly hostBits: bigint;
}

/** Returns the 128 bits of an IPv6 address, or of an IPv4 address mapped to IPv6. Returns undefined for other text. */
export function parseAddress(text: string): bigint | undefined {
  if (!/^[\da-f:.]+$/i.test(text)) return undefined;
  try {
    return text.includes(":") ? convertIPv6ToBinary(text) : IPV4_MAPPED | convertIPv4ToBinary(text);
  } catch {
    return undefined;
  }
}

/** Parses `10.0.0.0/8`, `fd00::/8` or a single address. Returns undefined if the text is malformed. */
export function parseAddressRange(text: string): AddressRange | undefined {
  const [, start = "", prefixBits] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const address = parseAddress(start);
  const hostBits = prefixBits === undefined ? 0 : (start.includes(":") ? IPV6_BITS : IPV4_BITS) - Number(prefixBits);
  return address === undefined || hostBits < 0 ? undefined : { address, hostBits: BigInt(hostBits) };
}

/** Whether `text` is an address in one of the ranges. Returns false if it is not a valid address. */
export function isInRanges(text: string, ranges: readonly AddressRange[]): boolean {
  const own = ranges.length === 0 ? undefined : parseAddress(text);
  return own !== undefined && ranges.some(({ address, hostBits }) => own >> hostBits === address >> hostBits);
}
