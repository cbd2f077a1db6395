// Pure. The limits on what a relay holds and sends.

import { namespaceOf } from "../../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { type RelayedOperation, targetsOf } from "../relay-protocol.ts";
import { TURN_MS_MIN } from "./width.ts";

/** The most bytes of the requests that wait, and the shares of one tenant and of each of its isolates. */
export const WAITING_BYTES_MAX = 16 * 1024 * 1024;
export const BYTES_OF_TENANT_MAX = WAITING_BYTES_MAX / 2;
export const BYTES_OF_ISOLATE_MAX = WAITING_BYTES_MAX / 8;
/** What a waiting request takes beyond its text. */
export const CALLER_BYTES = 1_024;
/** The most bytes of values in the replies of one `TURN_MS_MIN`. The platform copies the value for each reply. */
export const REPLY_BYTES_MAX = 8 * VALUE_BYTES_MAX;

/** Names the share that a request uses: that of its token if it names one, and otherwise that of its namespace. */
export function tenantOf(operation: RelayedOperation): string {
  const owner = operation.fill?.owner;
  return owner === undefined ? `namespace ${namespaceOf(targetsOf(operation)[0]?.key ?? "")}` : `token ${owner}`;
}

export class RelayLimits {
  /** The bytes of the waiting requests, by the name of each limit that they count against. */
  readonly #waiting = new Map<string, number>();
  #replies = { sinceMs: Number.NEGATIVE_INFINITY, bytes: 0 };

  /** Counts a request as waiting, and returns the function that ends its wait. Returns undefined once a limit is reached. */
  tryEnter(tenant: string, isolate: string, textBytes: number): (() => void) | undefined {
    const limits = new Map([
      ["all", WAITING_BYTES_MAX],
      [tenant, BYTES_OF_TENANT_MAX],
      [`isolate ${isolate} ${tenant}`, BYTES_OF_ISOLATE_MAX],
    ]);
    if ([...limits].some(([name, most]) => (this.#waiting.get(name) ?? 0) >= most)) return undefined;
    const bytes = CALLER_BYTES + Math.ceil(textBytes);
    this.#add(limits.keys(), bytes);
    return () => this.#add(limits.keys(), -bytes);
  }

  /**
   * Returns the function that counts each reply from one call. That function returns false if the reply must wait for a
   * later call. The replies from a call take at most half of the bytes that are left, so that one large value cannot
   * starve the other keys. The first reply from a call always leaves.
   */
  beginReplies(nowMs: number): (bytes: number) => boolean {
    if (Math.abs(nowMs - this.#replies.sinceMs) >= TURN_MS_MIN) this.#replies = { sinceMs: nowMs, bytes: 0 };
    const shareBytes = (REPLY_BYTES_MAX - this.#replies.bytes) / 2;
    let ownBytes = 0;
    return (bytes) => {
      if (bytes > 0 && ownBytes > 0 && ownBytes + bytes > shareBytes) return false;
      ownBytes += bytes;
      this.#replies.bytes += bytes;
      return true;
    };
  }

  #add(names: Iterable<string>, bytes: number): void {
    for (const name of names) {
      const waiting = (this.#waiting.get(name) ?? 0) + bytes;
      if (waiting === 0) this.#waiting.delete(name);
      else this.#waiting.set(name, waiting);
    }
  }
}
