// Confirms an outage before the page reports it.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { verdictOf } from "../../worker/admin/verdict.ts";

export function isFailing(view: ClusterView | undefined): boolean {
  return view !== undefined && verdictOf(view).state === "failing";
}

/**
 * Returns the view to show. If `first` says that the cluster is failing, reads the view again at once. A view may fall
 * into a routine election, and a healthy replica may take longer to start than a view waits for it. If the second read
 * fails, `first` stands.
 */
export async function confirmed(first: ClusterView, read: () => Promise<ClusterView>): Promise<ClusterView> {
  return isFailing(first) ? await read().catch(() => first) : first;
}
