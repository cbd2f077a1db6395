// Pure. The middleware stores HTML as a variant of the Worker's version, because a page names that version's assets.

import { type Fields, namesIn } from "./fields.ts";

/** The request field with the version's ID, which a page's Vary names. Neither the handler nor the visitor sees it. */
export const VERSION_FIELD = "halo-worker-version";

/** Whether the response belongs to one version of the Worker. */
export function variesByVersion(response: Fields): boolean {
  return namesIn(response.get("vary")).includes(VERSION_FIELD);
}
