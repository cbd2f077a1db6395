// The lines that workerd may log although Halo works as documented.

const FOLLOWER_LEFT = [
  // If JavaScript resolves the promise of another request, a stack follows this text. That is a bug, and does not match.
  /^Warning: A promise was resolved or rejected from a different request context .* compatibility flag for your worker\.$/,
  // The follower has ended just after the call, and before the runtime has delivered the result to it.
  /^NOSENTRY IoContext dropped queued cross-context actions when destroyed; droppedActions = \d+$/,
];

/** Whether the line says that a request has stopped waiting for a shared call (docs/reference/edge-cases.md). */
export function isFollowerLeft(line: string): boolean {
  return FOLLOWER_LEFT.some((pattern) => pattern.test(line));
}
