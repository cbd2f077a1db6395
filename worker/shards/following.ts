// Pure. How one request waits for a call that another request of its isolate makes, the sender.
//
// 1. The sender creates and resolves the promise, and the others only follow it. The runtime treats that as each
//    follower's own I/O. If the sender resolved a follower's promise instead, that would wait at a Durable Object's
//    input gate, which `blockConcurrencyWhile` keeps closed until the read has ended. It would also need the
//    compatibility flag `handle_cross_request_promise_resolution`.
// 2. Each follower has a timer of its own, and takes part in another call once this one is overdue. The platform may
//    kill the sender, or the sender may be a Durable Object whose gate has closed.
// 3. Newer runtimes reject the promise of a killed sender, and older ones leave it pending. Followers ignore that
//    rejection, so the second rule covers both.

/** Resolves with the first of the senders' promises that resolves, and never rejects. */
export function follow<T>(promises: readonly Promise<T>[]): Promise<T> {
  return new Promise((resolve) => {
    for (const promise of promises) promise.then(resolve, () => {});
  });
}

/**
 * The shortest time after which a follower treats the sender's call as overdue. It is longer than a pause of the
 * garbage collector, and shorter than the silence after which the edge suspects a replica.
 */
export const OVERDUE_AFTER_MS_MIN = 200;
