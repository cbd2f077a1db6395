// Pure. Decides which of a response's three cache control fields applies, and whether any of them forbids storing.
//
// Invariant: no field overrides `private`. RFC 9213 would let a targeted field do that, but a login middleware that sends
// `private` does not know the page's other fields.

import { type Directives, NO_DIRECTIVES, parseCacheControl, parseTargeted, withDirective } from "./directives.ts";
import { FIELD_NAME, type Fields, namesIn, without } from "./fields.ts";

/** The targeted fields (RFC 9213). Each overrides those after it, as on Cloudflare. */
const TARGETED = ["cloudflare-cdn-cache-control", "cdn-cache-control"];
export const CONTROL_FIELDS = [...TARGETED, "cache-control"];

/** Why the control fields forbid storing, as a token for Cache-Status. */
type Veto = "malformed" | "no-store" | "private";

export interface Controls {
  /** The directives of the valid field with the highest rank. */
  readonly directives: Directives;
  readonly isTargeted: boolean;
  /** The fields that `private` or `no-cache` names, in a control field of any rank. */
  readonly personal: readonly string[];
  readonly veto: Veto | undefined;
}

export function controlsOf(fields: Fields): Controls {
  const targeted = TARGETED.map((name) => parseTargeted(fields.get(name)));
  const general = parseCacheControl(fields.get("cache-control"));
  const directives = [...targeted, general].find((each) => each !== undefined) ?? NO_DIRECTIVES;
  // Parses an invalid targeted field as Cache-Control, so that its `private` still counts. The rest of it is ignored.
  const all = [...TARGETED.map((name, rank) => targeted[rank] ?? parseCacheControl(fields.get(name))), general];
  const personal = all.flatMap(personalIn);
  let veto: Veto | undefined;
  if (general === undefined) veto = "malformed";
  // RFC 9111 section 5.2.2.3.
  else if (directives.has("no-store") && !directives.has("must-understand")) veto = "no-store";
  else if (all.some((each) => coversAll(each?.get("private")))) veto = "private";
  return { directives, isTargeted: targeted.some((each) => each !== undefined), personal, veto };
}

function personalIn(directives: Directives | undefined): string[] {
  return [...namesIn(directives?.get("private")), ...namesIn(directives?.get("no-cache"))];
}

/**
 * Whether this field is a Surrogate-Control with `no-store`, which no other field overrides. That also holds if the
 * directive names another surrogate, or if the rest of the field is malformed. All other directives are ignored.
 */
export function isSurrogateVeto([name, value]: readonly [string, string]): boolean {
  return name === "surrogate-control" && /(?:^|[\s,;])no-store(?![\w-])/i.test(value);
}

/** Whether `private` or `no-cache` is about the whole response, and not about some fields (RFC 9111 section 5.2.2). */
export function coversAll(argument: string | undefined): boolean {
  if (argument === undefined) return false;
  const names = namesIn(argument);
  // An argument such as that of `private=true` is not meant as a field name, so it covers the whole response.
  return names.length === 0 || names.some((name) => !FIELD_NAME.test(name) || /^(?:true|\d+)$/.test(name));
}

/** Returns the stored fields without the targeted ones, if these would override a `no-store` that is new in a 304. */
export function withoutOverriding(stored: Fields, newer: Fields): Fields {
  // Many servers leave the targeted fields out of a 304, so a `no-store` that only repeats the stored one still loses.
  const isNew = CONTROL_FIELDS.some((name) => forbids(name, newer.get(name)) && !forbids(name, stored.get(name)));
  return isNew && controlsOf(newer).veto !== undefined ? without(stored, TARGETED) : stored;
}

/**
 * Combines the control fields of a handler with those of earlier middleware. The handler's value wins, unless the
 * earlier one forbids storing. If one side forbids storing, the other side's fields of a higher rank are changed to
 * forbid it too. Otherwise they would override the ban, in Halo and in any CDN in front of it. A field that either side
 * calls private stays private.
 *
 * `is304`: the handler's missing fields will be taken from the stored response.
 */
export function combinedControls(earlier: Fields, own: Fields, is304: boolean): Fields {
  const combined = new Map<string, string>();
  for (const name of CONTROL_FIELDS) {
    const value = stricter(name, earlier.get(name), own.get(name));
    const earlierVeto = value !== undefined || is304 ? vetoBelow(name, earlier) : undefined;
    const ownVeto = earlier.has(name) ? vetoBelow(name, own) : undefined;
    const veto = earlierVeto ?? ownVeto;
    const ban = veto === "private" ? veto : "no-store";
    const winner = veto !== undefined && !forbids(name, value) ? ban : value;
    if (winner !== undefined) combined.set(name, keepingPersonal(name, winner, [earlier.get(name), own.get(name)]));
  }
  return combined;
}

/** Adds to the `private` of `winner` the fields that only the values which it replaces keep out of a shared cache. */
function keepingPersonal(name: string, winner: string, replaced: readonly (string | undefined)[]): string {
  const isTargeted = TARGETED.includes(name);
  const parse = (value?: string) => (isTargeted ? parseTargeted(value) : undefined) ?? parseCacheControl(value);
  const directives = parse(winner);
  const kept = personalIn(directives);
  const named = replaced.flatMap((value) => personalIn(parse(value)));
  const lost = named.filter((field) => !kept.includes(field) && !coversAll(field));
  const forbidsAll = directives === undefined ? !isTargeted : coversAll(directives.get("private"));
  if (lost.length === 0 || forbidsAll) return winner;
  // Writes one list, because a second `private` would replace the first, or cover the whole response.
  const list = [...new Set([...namesIn(directives?.get("private")), ...lost])].join(", ");
  // Drops a malformed targeted field, which would hide the list.
  return withDirective(directives === undefined ? "" : winner, "private", `"${list}"`);
}

/** Whether this value would forbid storing if it were the only control field. */
function forbids(name: string, value: string | undefined): boolean {
  return value !== undefined && controlsOf(new Map([[name, value]])).veto !== undefined;
}

function stricter(name: string, earlier: string | undefined, own: string | undefined): string | undefined {
  if (!forbids(name, earlier)) return own ?? earlier;
  if (!forbids(name, own)) return earlier;
  // Joins both values. With `private` alone, a browser could keep a response that the other side has marked `no-store`.
  return `${own},`.startsWith(`${earlier},`) ? own : `${earlier}, ${own}`;
}

/** Returns the veto of one author's fields, if it comes from a field that `name` would override. */
function vetoBelow(name: string, fields: Fields): Veto | undefined {
  const lower = without(fields, CONTROL_FIELDS.slice(0, CONTROL_FIELDS.indexOf(name) + 1));
  return controlsOf(fields).veto && controlsOf(lower).veto;
}
