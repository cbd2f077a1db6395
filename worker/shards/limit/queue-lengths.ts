// Pure. The lengths of a replica's queue at which an edge changes what it does (../README.md#a-queue-or-a-hang). The
// benchmarks of overload have tuned them, so run those after a change.
//
//   over 100 ms   a weaker read takes the shortest queue, and is not hedged
//   over 200 ms   the window of a hot key shrinks
//   over 400 ms   a weaker read stays in its queue even after its attempt has expired
//   over 500 ms   the window of the replica shrinks
//
// The first and the third choose where a read goes, and the other two how many calls leave. So an edge spreads its reads
// before it holds any call back, and slows a hot key down before all other keys.

/** A queue up to this length does not change where a weaker read goes, or whether it is hedged. */
export const SHORT_QUEUE_MS = 100;
/** The longest queue that the window of a hot key accepts. It is above a garbage collector's pauses. */
export const HOT_KEY_QUEUE_MS_MAX = 200;
/** Behind a longer queue, even an attempt that has expired is probably still waiting in it. */
export const LONG_QUEUE_MS = 400;
/** The longest queue that the window of a replica accepts. */
export const REPLICA_QUEUE_MS_MAX = 500;
