// The response headers that middleware before `cache()` has set. They belong to one request, so they are not stored.

import { fieldsOf } from "../responses/reply.ts";
import { CONTROL_FIELDS, combinedControls, isSurrogateVeto } from "../responses/rules/controls.ts";
import { TAG_FIELDS } from "../responses/rules/fields.ts";

/** Headers that determine cacheability. They apply even if an earlier middleware set them. */
const DECIDING = /^(?:(?:(?:cloudflare-)?cdn-)?cache-control|expires|set-cookie|vary|cache-tag|surrogate-key)$/;
/** Headers whose values are appended to those of earlier middleware. For all others, the handler's value wins. */
const LISTS = /^(?:set-cookie|vary|cache-tag|surrogate-key|link|server-timing)$/;

export type Field = readonly [name: string, value: string];

/** Adds the earlier headers that decide whether the handler's response may be stored. */
export function addDeciding(response: Response, earlier: readonly Field[]): void {
  addEarlier(
    response,
    earlier.filter((field) => DECIDING.test(field[0]) || isSurrogateVeto(field)),
  );
}

/** Adds the earlier headers to the reply, except for the tags, which are meant only for the cache. */
export function addShown(response: Response, earlier: readonly Field[]): void {
  addEarlier(
    response,
    earlier.filter(([name]) => !TAG_FIELDS.includes(name)),
  );
}

/** Adds the headers of earlier middleware that are missing. They come first, so the handler's cookie wins. */
function addEarlier(response: Response, earlier: readonly Field[]): void {
  const { headers, status } = response;
  if (earlier.some(([name]) => CONTROL_FIELDS.includes(name)))
    for (const [name, value] of combinedControls(new Map(earlier), fieldsOf(response), status === 304))
      headers.set(name, value);
  for (const [name, value] of [...earlier].reverse()) {
    const own = [...headers].flatMap(([other, line]) => (other === name ? [line] : []));
    const isAppended = LISTS.test(name) || isSurrogateVeto([name, value]);
    if (own.some((line) => !isAppended || `${line},`.startsWith(`${value},`))) continue;
    headers.delete(name);
    for (const line of [value, ...own]) headers.append(name, line);
  }
}
