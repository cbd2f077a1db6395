// Names the variant that a request selects: for its key in the store, and for the hit ratio.

import { NARROWER } from "../../common/keys/count-label.ts";
import { type VariantIndex, variantName } from "./record.ts";
import { type OriginRequest, type Selector, variantText } from "./rules/forwarding.ts";
import { inputFields, VERSION } from "./rules/inputs.ts";
import { checksumOf } from "./rules/miss-cause.ts";

/**
 * Returns the variant's label for the hit ratio, from what a request knows without the index. The first variant is
 * stored with its label, so a request for another variant counts only with its second read. A response that
 * all versions of a Worker share has no version in its label.
 */
export function labelOf({ inputs, policy }: Selector, request: OriginRequest, hasVersion = true): string {
  const label = `${checksumOf(variantText(request.fields, [], policy))}`;
  const version = hasVersion && inputs?.textOf(VERSION);
  return version ? `${label}${NARROWER}${checksumOf(version)}` : label;
}

export function variantOf(
  selector: Selector,
  sent: OriginRequest,
  { vary, inputs, isStrict }: VariantIndex,
): string | Promise<string> {
  if (!isStrict) return variantName(variantText(selector.fields, vary, undefined));
  const values = inputFields(selector.inputs, inputs);
  // A line of the fields never begins with a bracket.
  const text = variantText(sent.fields, vary, selector.policy) + (values.length === 0 ? "" : JSON.stringify(values));
  return variantName(sent.url === selector.url ? text : `${text}\n${sent.url}`);
}
