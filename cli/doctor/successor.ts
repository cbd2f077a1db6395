// Pure. The advice for shards that have stopped because the successor of their only replica does not answer.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { isOnlyLimited } from "../../worker/admin/limit-advice.ts";
import { SILENT_SUCCESSOR } from "../../worker/admin/silent-successor.ts";
import { refusesFormat } from "../shared/formats.ts";
import { shardNames } from "../view.ts";
import type { Check } from "./check.ts";

const ADVICE =
  "move back with `npx halo-cache home move <former region>`, or try another object with `npx halo-cache replica replace <shard> <replica> --region <former region>`";

/**
 * Makes the check `commits` advise a replacement for such shards, although only calls have failed. That is safe,
 * because the successor does not vote. Returns other checks unchanged.
 */
export function withSuccessorAdvice(check: Check, { shards }: ClusterView): Check {
  if (check.name !== "commits") return check;
  const blocked = shards.filter(({ cannotCommit }) => cannotCommit !== undefined);
  // Leaves out shards in which another object would meet the same limit, or refuse the same format.
  const waiting = blocked.filter(
    (shard) => shard.cannotCommit === SILENT_SUCCESSOR && !isOnlyLimited(shard) && !shard.replicas.some(refusesFormat),
  );
  if (waiting.length === 0) return check;
  if (waiting.length === blocked.length) return { ...check, advice: ADVICE };
  return { ...check, advice: `for ${shardNames(waiting)}, ${ADVICE}; for the others, ${check.advice}` };
}
