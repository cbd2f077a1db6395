// Pure. Preconditions (RFC 9110 section 13): parses them, and evaluates them for reads. For writes, the store evaluates
// them in the same step as the write. The entity tag of a value is its version in quotes, as in "42", and is strong.

import type { Conditions, VersionMatch } from "../keys/conditions.ts";
import { isModifiedSince } from "../keys/conditions.ts";
import { parseHttpDateMs } from "./http-date.ts";
import { type Parsed, parsed, refused } from "./problem.ts";

/** Maximum number of entity tags in one header. It bounds a replica's comparisons, and no client needs more. */
export const CONDITION_TAGS_MAX = 100;

/** Matches an entity tag (section 8.8.3): optional `W/`, then etagc (%x21 / %x23-7E / obs-text) in quotes. */
const ENTITY_TAG = /(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"/y;
/**
 * Matches what may be between list elements: whitespace, commas, and empty elements, which recipients must accept
 * (section 5.6.1.2).
 */
const LIST_GAP = /[ \t,]*/y;
/** Matches a version as `entityTag` writes it. Other tags are valid, but match no value. */
const VERSION = /^(?:0|[1-9][0-9]{0,15})$/;

/**
 * Parses If-Match. It needs a strong comparison (section 8.8.3.2), in which a weak tag never matches. So the result
 * leaves weak tags out.
 */
export function parseIfMatch(header: string): Parsed<VersionMatch> {
  return parseTags("If-Match", header, false);
}

/** Parses If-None-Match. Its comparison is weak (section 8.8.3.2): `W/"7"` matches version 7. */
export function parseIfNoneMatch(header: string): Parsed<VersionMatch> {
  return parseTags("If-None-Match", header, true);
}

/**
 * Parses the If-Unmodified-Since header of a write. RFC 9110 section 13.1.4 ignores an invalid date. Halo refuses it,
 * because the write would otherwise happen without the condition that its sender had set.
 */
export function parseUnmodifiedSince(header: string, nowMs: number): Parsed<number> {
  const dateMs = parseHttpDateMs(header, nowMs);
  // Replaces a date before the Unix epoch by the epoch itself. The effect is the same, because no entry is older.
  if (dateMs !== undefined) return parsed(Math.max(dateMs, 0));
  return refused(
    "malformed-condition",
    "If-Unmodified-Since: expected an HTTP date such as Sun, 06 Nov 1994 08:49:37 GMT",
  );
}

/** Whether the entry matches. `version` is undefined if the entry does not exist. */
export function isMatch(match: VersionMatch, version: number | undefined): boolean {
  if (version === undefined) return false;
  return match === "any" || match.includes(version);
}

export interface ReadConditions extends Pick<Conditions, "ifMatch" | "ifNoneMatch" | "ifUnmodifiedSinceMs"> {
  readonly ifModifiedSinceMs?: number | undefined;
}

/** The properties of an existing entry that conditions compare. */
export interface Validators {
  readonly version: number;
  readonly modifiedMs: number;
}

/**
 * Evaluates the conditions in the order of section 13.2.2. The caller leaves out a date that a tag overrides:
 * If-Unmodified-Since beside If-Match, and If-Modified-Since beside If-None-Match.
 */
export function evaluateRead(
  { ifMatch, ifUnmodifiedSinceMs, ifNoneMatch, ifModifiedSinceMs }: ReadConditions,
  current: Validators,
): "send" | "not_modified" | "precondition_failed" {
  if (ifMatch !== undefined && !isMatch(ifMatch, current.version)) return "precondition_failed";
  if (ifUnmodifiedSinceMs !== undefined && isModifiedSince(current, ifUnmodifiedSinceMs)) return "precondition_failed";
  if (ifNoneMatch !== undefined && isMatch(ifNoneMatch, current.version)) return "not_modified";
  if (ifModifiedSinceMs !== undefined && !isModifiedSince(current, ifModifiedSinceMs)) return "not_modified";
  return "send";
}

function parseTags(name: string, header: string, weakMatches: boolean): Parsed<VersionMatch> {
  if (header.trim() === "*") return parsed("any");
  const versions: number[] = [];
  let tags = 0;
  let at = gapEnd(header, 0);
  while (at < header.length) {
    ENTITY_TAG.lastIndex = at;
    const tag = ENTITY_TAG.exec(header);
    if (tag === null) return malformed(name, `"${header.slice(at, at + 20)}" is not an entity tag`);
    tags += 1;
    if (tags > CONDITION_TAGS_MAX) return malformed(name, `more than ${CONDITION_TAGS_MAX} entity tags`);
    const version = versionOf(tag[2] ?? "");
    if (version !== undefined && (weakMatches || tag[1] === undefined)) versions.push(version);
    const end = ENTITY_TAG.lastIndex;
    at = gapEnd(header, end);
    if (at < header.length && !header.slice(end, at).includes(","))
      return malformed(name, "entity tags need commas between");
  }
  if (tags === 0) return malformed(name, "it is empty");
  return parsed(versions);
}

function gapEnd(header: string, from: number): number {
  LIST_GAP.lastIndex = from;
  LIST_GAP.exec(header);
  return LIST_GAP.lastIndex;
}

function versionOf(opaque: string): number | undefined {
  if (!VERSION.test(opaque)) return undefined;
  const version = Number(opaque);
  return Number.isSafeInteger(version) ? version : undefined;
}

function malformed(name: string, found: string): Parsed<VersionMatch> {
  return refused("malformed-condition", `${name}: ${found}; expected * or a list of entity tags like "42", "43"`);
}
