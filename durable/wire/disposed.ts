// Pure. Ends the RPC session of a reply. Objects and the edge pass replies through this.
//
// A reply that was relayed from another call keeps its session open until it is disposed or garbage-collected, and the
// calling object cannot hibernate before. The runtime also logs a warning when it collects one. Between processes,
// Miniflare relays every reply.

/// <reference lib="esnext.disposable" />

/** Ends the RPC session of `reply`, and returns it. Its data stays usable. */
export function disposed<Reply>(reply: Reply): Reply {
  (reply as Partial<Disposable> | undefined)?.[Symbol.dispose]?.();
  return reply;
}
