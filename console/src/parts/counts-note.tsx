// Explains the words "at most" beside the replicas' counters, while any figure has them.

import type { Counted } from "../../../worker/admin/upper-bound.ts";

export function CountsNote({ of }: { readonly of: readonly (Counted & { readonly bytes: number })[] }) {
  if (!of.some(({ bytes, isUpperBound }) => isUpperBound === true && bytes > 0)) return null;
  return (
    <p class="note">
      A figure with “at most” may include expired, purged and moved keys until their space is reclaimed.
    </p>
  );
}
