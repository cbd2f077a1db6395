// Pure. How long the writers of a slot may wait for one attempt to move it.

import type { Steps } from "./move-steps.ts";

/**
 * Longest freeze of a slot at the first attempt. This is shorter than an edge waits for an answer. Later attempts may
 * take FREEZE_MS_MAX, in case the target is far away. If the freeze takes longer, the writers continue, and the move
 * starts again later.
 */
export const FREEZE_MS_FIRST = 750;
export const FREEZE_MS_MAX = 1_500;
/**
 * A later attempt may freeze the slot for this multiple of the target's last response time, if that is longer. With a
 * fixed limit, an overloaded target would get no further slot, and the resize that adds more shards could never begin.
 */
const FREEZE_PER_ANSWER = 1.5;
/**
 * Any attempt may freeze the slot for this multiple of the source's last commit time, if that is longer. The freeze is
 * a commit too, so a shorter limit would keep an overloaded source from giving away the slots that overload it. A
 * freeze often takes two commits, because the freezes for many targets do not all fit into the batches in flight.
 */
const FREEZE_PER_COMMIT = 4;

export function freezeLimitMs(isFirst: boolean, { answerMs, commitMs }: Pick<Steps, "answerMs" | "commitMs">): number {
  const forTarget = isFirst ? FREEZE_MS_FIRST : Math.max(FREEZE_MS_MAX, FREEZE_PER_ANSWER * answerMs);
  return Math.max(forTarget, FREEZE_PER_COMMIT * commitMs);
}
