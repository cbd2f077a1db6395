// The edits of the bundle that imitate the next release.

import type { Edit } from "./isolate.ts";

export const SUPPORTS_5: Edit = ["FORMATS = { min: 4, max: 4 }", "FORMATS = { min: 4, max: 5 }"];
export const KNOWS_FIELD: Edit = ["replacedTags: optional(TAGS)", "replacedTags: optional(TAGS), hint: optional(TAGS)"];
export const PACKS = "function pack(message) {";

/** Follows the rules: it knows a new format and a new field, writes neither, and adds hints to its messages. */
export const NEXT_RELEASE_EDITS: readonly Edit[] = [
  SUPPORTS_5,
  KNOWS_FIELD,
  ["v: MESSAGE_VERSION, from: this.#from", "v: MESSAGE_VERSION, hint: true, from: this.#from"],
  [PACKS, `${PACKS} if (message.v !== undefined) message = { ...(message), hints: { hint: true } };`],
];
