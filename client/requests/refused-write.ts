// If Halo refuses a new value, the old one must not be served in its place. The adapters and `cache.put` follow this
// rule. Fills have their own (client/fills/refused-values.ts).

import type { HaloError } from "../wire/errors.ts";

/** Whether a write was refused because Halo has no space for the value, or the value is too large or cannot be encoded. */
export function isRefusedValue({ status, slug }: HaloError): boolean {
  return status === 507 || slug === "value-too-large" || slug === "unencodable";
}

/** Awaits `write`. If its value is refused, calls `removeOld`, and then rejects with the refusal or the removal's error. */
export function removingIfRefused<T>(write: Promise<T>, removeOld: () => unknown): Promise<T> {
  return write.catch(async (error) => {
    if (isRefusedValue(error)) await removeOld();
    throw error;
  });
}
