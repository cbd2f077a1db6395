// Pure. What the error of a call to a Durable Object says about the object, and about whether the call was carried out.
// The platform sets the properties (Durable Objects, "Error handling"): `overloaded` forbids a retry on the same
// object, `durableObjectReset` means that the object was restarted, `remote` that the far side threw the error. Clients
// never see the error itself: its message can hold names and paths.

/**
 * How a call to a Durable Object failed. `overloaded`: the platform shed the call before it ran. `refused`: the
 * connection or the object broke. `failed`: the object's own code threw. In Halo, that means a broken invariant and a
 * restart.
 */
export interface TransportFailure {
  readonly kind: "overloaded" | "refused" | "failed";
  /** Whether the object may have received the call. A write may then have been applied. */
  readonly maybeDelivered: boolean;
}

const BROKEN: TransportFailure = { kind: "refused", maybeDelivered: true };
const FAILED: TransportFailure = { kind: "failed", maybeDelivered: true };

/**
 * Matches errors after which the connection was never opened: the local registry has no such Worker, or nothing listens
 * at its address.
 */
const NEVER_CONNECTED = /Worker ".*" not found|connection refused|ECONNREFUSED/i;
/**
 * Matches errors after which the far side went away. The runtime sets `remote` on these errors, although no code of
 * Halo threw them.
 */
const CONNECTION_LOST = /network connection lost|disconnected|connection reset/i;

/**
 * Marks the error of a call that the runtime may have retried. Race: an earlier attempt was applied and its reply lost.
 * The error describes only the last attempt, so it cannot show that nothing was changed.
 */
export function afterRetries(error: unknown): unknown {
  return Object.assign(Object(error), { isAfterRetries: true });
}

export function classifyTransportError(error: unknown): TransportFailure {
  if (typeof error !== "object" || error === null) return BROKEN;
  const maybeDelivered = has(error, "isAfterRetries");
  if (has(error, "overloaded")) return { kind: "overloaded", maybeDelivered };
  const message = "message" in error && typeof error.message === "string" ? error.message : "";
  if (NEVER_CONNECTED.test(message)) return { kind: "refused", maybeDelivered };
  if (has(error, "retryable") || has(error, "durableObjectReset") || CONNECTION_LOST.test(message)) return BROKEN;
  return has(error, "remote") ? FAILED : BROKEN;
}

function has(error: object, flag: string): boolean {
  return (error as Record<string, unknown>)[flag] === true;
}
