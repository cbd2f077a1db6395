// The edits of the bundle that imitate the next release.

import { FORMATS } from "../../../common/format.ts";
import type { Edit } from "./isolate.ts";

/** Makes a release read these formats, and store the newest of them. */
export function withFormats(min: number, max: number): Edit {
  return [`FORMATS = { min: ${FORMATS.min}, max: ${FORMATS.max} }`, `FORMATS = { min: ${min}, max: ${max} }`];
}

/** Appends a field to `put`. The flags keep their positions before it, and get their types from the lines that follow. */
export const KNOWS_FIELD: Edit = [
  "replacedTags: optional(TAGS)",
  "replacedTags: optional(TAGS), isEvictable: undefined, hasExactTags: undefined, hint: optional(TAGS)",
];
export const PACKS = "function pack(message) {";

/** Follows the rules: it knows a new format and a new field, writes neither, and adds hints to its messages. */
export const NEXT_RELEASE_EDITS: readonly Edit[] = [
  withFormats(FORMATS.min, FORMATS.max + 1),
  ["WRITTEN_FORMAT = FORMATS.max", `WRITTEN_FORMAT = ${FORMATS.max}`],
  KNOWS_FIELD,
  ["v: MESSAGE_VERSION, from: this.#from", "v: MESSAGE_VERSION, hint: true, from: this.#from"],
  [PACKS, `${PACKS} if (message.v !== undefined) message = { ...(message), hints: { hint: true } };`],
];
