// Pure. Checks whether the deployment refuses writes for lack of space, or is about to.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { keptShareOf, mostKept, percentText, storageProblemsOf } from "../../worker/admin/storage-problems.ts";
import { atMost } from "../../worker/admin/upper-bound.ts";
import { formatBytes } from "../terminal/units.ts";
import { type Check, pass, skip, warn } from "./check.ts";

const NAME = "capacity";

/** Returns a warning for each limit that is near, or else one line with the largest kept share. */
export function checkCapacity(view: ClusterView): Check[] {
  const warnings = storageProblemsOf(view).map(({ shard, text, advice }) =>
    warn(NAME, shard === undefined ? text : `in shard ${shard}, ${text}`, advice),
  );
  if (warnings.length > 0) return warnings;
  const found = mostKept(view.shards);
  if (found === undefined) return [skip(NAME, "no shard has reported its storage budget")];
  const held = `${atMost(found.usedBytes, formatBytes, found)} of ${formatBytes(found.budgetBytes)}`;
  return [
    pass(
      NAME,
      `kept data fills ${atMost(keptShareOf(found), percentText, found)} of shard ${found.shard}, which holds ${held}`,
    ),
  ];
}
