// Confirms an outage before the page reports it.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { shardStatus } from "../../worker/admin/shard-status.ts";
import { shardsDown, verdictOf } from "../../worker/admin/verdict.ts";

/** The longest election that counts as routine. With the default lease, it leaves time for a split vote. */
const ELECTION_MS_MAX = 4_000;
/** The pause between two reads during an election. */
const ELECTION_PAUSE_MS = 1_000;

export function isFailing(view: ClusterView | undefined): boolean {
  return view !== undefined && verdictOf(view).state === "failing";
}

/** Whether a shard has no leader, while every shard has the majority that can elect one. */
function isElecting(view: ClusterView): boolean {
  const { unavailable } = verdictOf(view);
  return shardsDown(view).length === 0 && unavailable.some((shard) => shardStatus(shard) === "no leader");
}

/**
 * Returns the view to show. If `first` says that the cluster is failing, reads the view again at once, because a healthy
 * replica may take longer to start than a view waits for it. During an election, goes on reading until that has ended
 * or is no longer routine. If a read fails, the view before it stands.
 */
export async function confirmed(first: ClusterView, read: () => Promise<ClusterView>): Promise<ClusterView> {
  if (!isFailing(first)) return first;
  const untilMs = Date.now() + ELECTION_MS_MAX;
  let latest = first;
  try {
    latest = await read();
    while (isElecting(latest) && Date.now() < untilMs) {
      await new Promise((resolve) => setTimeout(resolve, ELECTION_PAUSE_MS));
      latest = await read();
    }
    return latest;
  } catch {
    return latest;
  }
}
