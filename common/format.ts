// Pure. The format: one integer for everything that the objects of a cluster must agree on. It covers tables, keys,
// encodings, checksums, size accounting, state hashes and slots. .github/EXTENDING.md says when it changes.

import { ExpectedError } from "./expected-error.ts";

/** The oldest and the newest format that this release reads. An object stores the newest when it opens. */
export const FORMATS = { min: 4, max: 6 } as const;

/** Thrown for stored data, or a message, that another release has written and this one cannot interpret. */
export class UnsupportedFormatError extends ExpectedError {
  override readonly name = "UnsupportedFormatError";
}

const REASON_PREFIX = "unsupported format: ";

/** Describes `error` in the words that callers and operators see. */
export function formatReason({ message }: UnsupportedFormatError): string {
  return `${REASON_PREFIX}${message}; this release supports ${describeFormats(FORMATS)}`;
}

/** Extracts a `formatReason` from an error message. Only the message of an error survives a call to an object. */
export function formatReasonIn(message: string): string | undefined {
  const at = message.indexOf(REASON_PREFIX);
  return at === -1 ? undefined : message.slice(at);
}

export function describeFormats({ min, max }: { readonly min: number; readonly max: number }): string {
  return min === max ? `format ${min}` : `formats ${min} to ${max}`;
}

export const FORMAT_ADVICE =
  "deploy the release that wrote the data, or a later one, to all objects; see docs/operate/runbooks/configuration.md#a-release-cannot-read-the-data";
