// Pure. Removes and sorts query parameters, as far as the policy asks for it. Nothing is decoded or encoded.

import type { ResponsePolicy } from "../../../common/http/response-policy.ts";

/** Parameters that advertising and mail services add to links, and that scripts in the page read. */
const TRACKING_PARAMS = [
  ...["utm_*", "_ga", "_gl", "gclid", "gclsrc", "dclid", "gbraid", "wbraid", "gad_source", "gad_campaignid", "srsltid"],
  ...["fbclid", "igshid", "msclkid", "ttclid", "twclid", "li_fat_id", "epik", "yclid"],
  ...["mc_cid", "mc_eid", "_hsenc", "_hsmi", "mkt_tok", "_kx", "mtm_*", "pk_campaign", "pk_kwd"],
];

/** Returns the URL under which a response is stored. `url`: serialized, without a fragment. */
export function cacheUrl(url: string, { ignoreParams = [], ignoreTrackingParams, sortParams }: ResponsePolicy): string {
  const ignored = ignoreTrackingParams === true ? [...ignoreParams, ...TRACKING_PARAMS] : ignoreParams;
  const start = ignored.length > 0 || sortParams === true ? url.indexOf("?") : -1;
  if (start < 0) return url;
  const params = url.slice(start + 1).split("&");
  const kept = params.filter((param) => !ignored.some((pattern) => matches(pattern, nameOf(param))));
  // The sort is stable, so the values of a repeated parameter keep their order.
  if (sortParams === true) kept.sort((a, b) => Number(nameOf(a) > nameOf(b)) - Number(nameOf(a) < nameOf(b)));
  return kept.length === 0 ? url.slice(0, start) : `${url.slice(0, start + 1)}${kept.join("&")}`;
}

/** Whether `text` is the pattern, or begins with the part before its final `*`. */
export function matches(pattern: string, text: string): boolean {
  return pattern.endsWith("*") ? text.startsWith(pattern.slice(0, -1)) : text === pattern;
}

function nameOf(param: string): string {
  return param.split("=", 1)[0] ?? "";
}
