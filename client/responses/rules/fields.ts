// Pure. The header fields of a message, and those that must not pass an intermediary.

/** Values by lower-case name. The lines of a repeated field are joined by commas (RFC 9110 section 5.3). */
export type Fields = ReadonlyMap<string, string>;

/** A response without its body. */
export interface Head {
  readonly status: number;
  readonly fields: Fields;
  /** The names of its inputs (inputs.ts). Absent: it has none. */
  readonly inputs?: readonly string[] | undefined;
}

/** The pattern of a token, such as the name of a field (RFC 9110 section 5.6.2). */
export const TOKEN = "[!#$%&'*+.^_`|~0-9A-Za-z-]+";
export const FIELD_NAME = new RegExp(`^${TOKEN}$`);

/** Fields about one connection (RFC 9110 section 7.6.1), and about one proxy (RFC 9111 section 3.1). */
export const HOP_BY_HOP = [
  "connection",
  "http2-settings",
  "keep-alive",
  "proxy-authenticate",
  "proxy-authentication-info",
  "proxy-authorization",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
];

/** Fields with tags. They are for this cache alone. */
export const TAG_FIELDS = ["cache-tag", "surrogate-key"];

/** Returns the members of a list of names, in lower case. */
export function namesIn(list: string | null | undefined): string[] {
  if (!list) return [];
  const members = list.toLowerCase().split(",");
  return members.map((member) => member.trim()).filter((name) => name !== "");
}

/** Returns the names of the fields that end at this hop. `connection`: the message's Connection field. */
export function hopByHop(connection: string | null | undefined): readonly string[] {
  return connection ? [...HOP_BY_HOP, ...namesIn(connection).filter((name) => FIELD_NAME.test(name))] : HOP_BY_HOP;
}

export function isHtml(fields: Fields): boolean {
  return /^(?:text\/html|application\/xhtml\+xml)\s*(?:[;,]|$)/i.test(fields.get("content-type") ?? "");
}

export function without(fields: Fields, names: readonly string[]): Map<string, string> {
  const rest = new Map(fields);
  for (const name of names) rest.delete(name);
  return rest;
}
