// Pure. Tells the origin the public host, the scheme and the client's address (RFC 7239, and the X-Forwarded-* headers),
// and the content codings that the client accepts.
//
// Invariant: the origin gets no forwarding header that the client has written, except from a trusted proxy.
//
// Invariant: every request names an address. The origin would otherwise take the visitor for the proxy, which is usually
// on the origin's own network.

import { type Fields, namesIn } from "../../client/responses/rules/fields.ts";
import { type AddressRange, isInRanges, parseAddress } from "../../settings/address-range.ts";

/**
 * Matches the headers that a client must not set: Halo's own, and those that an origin trusts because they come from
 * its proxy. Some servers read `_` in a name as `-`.
 */
const FORGEABLE = new RegExp(
  `^(?:${[
    "forwarded|proxy|halo[-_].*|front.end.https|.*(?:client|connecting|real|user).?ip(?:v6)?",
    "x.(?:forwarded.*|original..*|rewrite.url|host|(?:url.)?scheme)",
  ].join("|")})$`,
);
/** Headers that a trusted proxy may add for the origin, such as X-Forwarded-User. They are part of the cache key. */
const FROM_GATEWAY = /^x-forwarded-(?!for$|host$|port$|proto$)[a-z-]+$/;
/** A host and port that need no escaping in a header or URL. */
const HOST = /^(?:[\w.-]+|\[[\da-f:.]+\])(?::\d+)?$/i;

/**
 * The address that stands in for the client's. It is the DNS sink of AS112 (RFC 7535), so no visitor has it, and
 * libraries count it as public. The ranges for documentation would not do: Python's `ipaddress` and Symfony count them as
 * private.
 */
export const FIXED_ADDRESS = "192.31.196.1";

/** What the runtime says about a connection, in `request.cf`. `clientIp`: address and port, only outside Cloudflare. */
export interface Peer {
  readonly clientIp?: unknown;
  /** The client's Accept-Encoding, which Cloudflare and Miniflare overwrite. Miniflare gives "" for an absent header. */
  readonly clientAcceptEncoding?: unknown;
}

/** Sets Accept-Encoding in `fields` to what the client accepts. It then applies to stored and bypassed responses alike. */
export function setAcceptEncoding(fields: Map<string, string>, peer: Peer | undefined): void {
  // A range request asks for no encoding. A range counts encoded bytes, but the client may have received the earlier
  // bytes decoded.
  const own = fields.has("range") ? "" : peer?.clientAcceptEncoding;
  if (typeof own === "string") fields.set("accept-encoding", own || "identity");
}

/**
 * Replaces the forwarding headers in `fields` by Halo's own. Returns the public URL's scheme, host and port, or undefined
 * if the host is malformed. `trusted`: HALO_TRUSTED_PROXIES.
 */
export function setForwarded(
  fields: Map<string, string>,
  url: URL,
  peer: Peer | undefined,
  trusted: readonly AddressRange[],
): URL | undefined {
  const peerAddress = peerAddressOf(fields, peer);
  const isTrusted = peerAddress !== undefined && isInRanges(peerAddress, trusted);
  const forwarded = (name: string) => (isTrusted ? namesIn(fields.get(`x-forwarded-${name}`)) : []);
  // The client is the last untrusted address in X-Forwarded-For. Each proxy appends the address of its own peer, so any
  // earlier address may be forged.
  const hops = forwarded("for").map(withoutPort);
  const address = hops.findLast((hop) => !isInRanges(hop, trusted)) ?? hops[0] ?? peerAddress;
  const host = forwarded("host").at(-1) ?? url.host;
  const isSecure = url.protocol === "https:" || /^(?:https|wss)$/.test(forwarded("proto").at(-1) ?? "");
  const scheme = isSecure ? "https" : "http";
  const site = HOST.test(host) ? URL.parse(`${scheme}://${host}`) : null;
  if (site === null) return undefined;

  for (const name of fields.keys())
    if (FORGEABLE.test(name) && !(isTrusted && FROM_GATEWAY.test(name))) fields.delete(name);
  // Removes the forwarding headers from Connection. Headers that it names end at this hop, so a client could otherwise
  // strip those that Halo sets.
  const options = namesIn(fields.get("connection"));
  if (options.length > 0) fields.set("connection", options.filter((name) => !FORGEABLE.test(name)).join(", "));
  fields.set("forwarded", `host="${site.host}";proto=${scheme}`);
  fields.set("x-forwarded-host", site.host);
  fields.set("x-forwarded-port", site.port || (isSecure ? "443" : "80"));
  fields.set("x-forwarded-proto", scheme);
  if (address !== undefined && parseAddress(address) !== undefined) {
    fields.set("forwarded", `for=${address.includes(":") ? `"[${address}]"` : address};${fields.get("forwarded")}`);
    fields.set("x-forwarded-for", address);
    fields.set("x-real-ip", address);
  }
  return site;
}

/**
 * Returns `sent` with FIXED_ADDRESS in each forwarding header that lacks the client's address. That address is missing
 * if the response may be stored, or if it is unknown. The fixed address never varies, so it is in no cache key.
 */
export function withAddress(sent: Fields): Map<string, string> {
  const fields = new Map([["x-forwarded-for", FIXED_ADDRESS], ["x-real-ip", FIXED_ADDRESS], ...sent]);
  const forwarded = sent.get("forwarded");
  if (forwarded?.startsWith("for=")) return fields;
  return fields.set("forwarded", [`for=${FIXED_ADDRESS}`, forwarded].filter(Boolean).join(";"));
}

/**
 * Returns the address of the connection's peer. On Cloudflare, that is CF-Connecting-IP, which the platform overwrites.
 * The bare runtime lets clients set that header, but provides `clientIp`.
 */
function peerAddressOf(fields: ReadonlyMap<string, string>, peer: Peer | undefined): string | undefined {
  if (typeof peer?.clientIp === "string") return withoutPort(peer.clientIp);
  return peer === undefined ? undefined : fields.get("cf-connecting-ip");
}

/** Removes the port from an address, and turns an IPv4 address that is mapped to IPv6 into its usual form. */
function withoutPort(node: string): string {
  const [, inBrackets, beforePort] = /^\[(.*)\](?::\d+)?$|^([^:]*):\d+$/.exec(node) ?? [];
  return (inBrackets ?? beforePort ?? node).replace(/^::ffff:(?=\d+\.)/, "");
}
