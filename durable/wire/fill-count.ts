// Pure. How a fill counts for the hit ratio, at the leader and at the edge.

import { countsAsHit } from "../../common/keys/count-label.ts";
import type { FillOk } from "./protocol.ts";

/**
 * Like `countsAsHit`, for the answer to a fill. A caller may ask many times while another loads, so only the answer that
 * ends its wait counts. A value that is returned only in case loading fails is no hit.
 */
export function fillCountsAsHit({ entry, fill }: Pick<FillOk, "entry" | "fill">, label?: string): boolean | undefined {
  const isUsable = entry !== undefined && entry.stale !== "accepted";
  if (fill?.state === "free" || (fill?.state === "held" && !isUsable)) return undefined;
  return countsAsHit(entry, label) && isUsable;
}
