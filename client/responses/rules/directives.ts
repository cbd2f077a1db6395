// Pure. Parses Cache-Control (RFC 9111 section 5.2) and targeted fields (RFC 9213) as a cache must: where a field is
// ambiguous, the reading that shares less wins.

import { TOKEN } from "./fields.ts";

/** Arguments by the lower-case name of their directive. "": the directive has none. */
export type Directives = ReadonlyMap<string, string>;

export const NO_DIRECTIVES: Directives = new Map();

/** Greater numbers of seconds count as this one (RFC 9111 section 1.2.2). */
const DELTA_SECONDS_MAX = 2 ** 31;

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;
const DIRECTIVE = new RegExp(String.raw`[ \t,]*(?:(${TOKEN})(?:=(${TOKEN}|${QUOTED}))?[ \t]*(?:,|$)|$)`, "gy");
const WRITTEN_MEMBER = new RegExp(`(?:${QUOTED}|[^,])+`, "g");

// A member of a dictionary (RFC 9651 section 3.2). No directive takes an inner list.
const KEY = "[a-z*][a-z0-9_.*-]*";
const ITEM = String.raw`-?\d{1,15}(?:\.\d{1,3})?|${QUOTED}|\?[01]|[A-Za-z*:@][^\s,;"]*`;
const MEMBER = new RegExp(String.raw`(${KEY})(?:=(${ITEM}))?(?:; *${KEY}(?:=(?:${ITEM}))?)*[ \t]*(?:,[ \t]*|$)`, "gy");
const TIMES = ["max-age", "s-maxage", "stale-while-revalidate", "stale-if-error"];

/**
 * Parses Cache-Control. Returns undefined for a malformed field, which may hide a `private`. A directive with
 * conflicting arguments loses them: a lifetime is then invalid (section 4.2.1), and `private` covers the whole
 * response.
 */
export function parseCacheControl(field: string | undefined): Directives | undefined {
  if (field === undefined) return NO_DIRECTIVES;
  const members = membersOf(field, DIRECTIVE);
  if (members === undefined) return undefined;
  const directives = new Map<string, string>();
  for (const [name, written] of members) {
    const argument = unquoted(written);
    directives.set(name, (directives.get(name) ?? argument) === argument ? argument : "");
  }
  return directives;
}

/** Parses a targeted field. Undefined: it is absent, empty or malformed, and so ignored (RFC 9213 section 2.1). */
export function parseTargeted(field: string | undefined): Directives | undefined {
  const members = field ? membersOf(field, MEMBER) : undefined;
  if (members === undefined) return undefined;
  if (members.some(([name, item]) => TIMES.includes(name) && deltaSeconds(item) === undefined)) return undefined;
  const given = [...new Map(members)].filter(([, item]) => item !== "?0");
  return new Map(given.map(([name, item]) => [name, item === "?1" ? "" : unquoted(item)]));
}

/** Replaces a directive of a well-formed field, or adds it. The other directives stay as they are written. */
export function withDirective(field: string, name: string, argument: string): string {
  const members = (field.match(WRITTEN_MEMBER) ?? []).map((member) => member.trim());
  const others = members.filter((member) => member !== "" && member.split(/[=;]/, 1)[0]?.toLowerCase() !== name);
  return [...others, `${name}=${argument}`].join(", ");
}

/** Parses a number of seconds (RFC 9111 section 1.2.2). Undefined: it is absent or invalid. */
export function deltaSeconds(text: string | undefined): number | undefined {
  return text !== undefined && /^\d+$/.test(text) ? Math.min(Number(text), DELTA_SECONDS_MAX) : undefined;
}

/** Splits a field into its members. Returns undefined if a part of the field does not match `member`. */
function membersOf(field: string, member: RegExp): (readonly [name: string, argument: string])[] | undefined {
  const found = [...field.matchAll(member)];
  if (found.reduce((chars, [text]) => chars + text.length, 0) < field.length) return undefined;
  return found.flatMap(([, name, argument = ""]) => (name === undefined ? [] : [[name.toLowerCase(), argument]]));
}

function unquoted(argument: string): string {
  return argument.startsWith('"') ? argument.slice(1, -1).replaceAll(/\\(.)/g, "$1") : argument;
}
