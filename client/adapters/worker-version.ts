// Pure. The Worker's version as an input of its pages, and as a mark in their entity tags.
//
// Invariant: a browser's copy of another version's page matches no entity tag of this version, neither in the cache nor in
// the handler.

import { variantName } from "../responses/record.ts";
import { type Head, isHtml } from "../responses/rules/fields.ts";

const MARK_PREFIX = "-halo";
/** Any version's mark. Eight hexadecimal digits make a collision with the previous versions improbable. */
const MARK = /-halo[\da-f]{8}(?=["\s,]|$)/g;
const CONDITIONS = ["if-none-match", "if-range", "if-match"];

/**
 * Returns the ID in the binding `version_metadata`, or "" without it. The binding may have any name, so this finds it by
 * its fields. A JSON variable with the same fields is added to the ID, because it must not hide the binding.
 */
export function versionOf(env: object | undefined): string {
  // Checks for own properties, because a service binding answers every other property with a stub.
  const found = Object.values<{ readonly id: string }>(Object(env)).filter((binding) =>
    ["id", "tag", "timestamp"].every((name) => Object.hasOwn(binding ?? {}, name)),
  );
  return found.map(({ id }) => id).join();
}

/** HTML names the assets of its version. A redirect or an error may concern a route that another version has. */
export function belongsToVersion({ status, fields }: Head): boolean {
  return (status >= 300 && status !== 304) || isHtml(fields);
}

export async function markOf(version: string): Promise<string> {
  return MARK_PREFIX + (await variantName(version)).slice(0, 8);
}

/** Returns the entity tag with the mark, unless it already contains the version's ID. */
export function markedTag(tag: string, version: string, mark: string): string {
  return tag.includes(version) ? tag : tag.replace(/"?$/, `${mark}$&`);
}

/** Whether the request's conditions may have a mark. */
export function hasMark(headers: Headers): boolean {
  return CONDITIONS.some((name) => headers.get(name)?.includes(MARK_PREFIX));
}

/**
 * Gives the request's headers the conditions that its handler gets. Another version's mark stays, so that it matches
 * nothing. Only If-Match loses it too, because that asks whether the data has changed.
 */
export function removeMarks(headers: Headers, mark: string): void {
  for (const name of CONDITIONS) {
    const tags = headers.get(name)?.replace(MARK, (found) => (found === mark || name === "if-match" ? "" : found));
    if (tags !== undefined) headers.set(name, tags);
  }
}
