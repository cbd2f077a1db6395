// Pure. The tolerance for the clock of a backend that signs tokens or URLs.

/**
 * How far the signer's clock may be ahead of the edge's. It applies to `nbf` and to the longest lifetimes. It never
 * applies to an expiry, because a token or URL must not be usable after the time that its signer has chosen.
 */
export const SIGNER_AHEAD_MS_MAX = 5_000;
