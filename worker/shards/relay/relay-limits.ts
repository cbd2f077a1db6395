// Pure. The limits on what a relay holds. A request beyond them is declined, and its edge calls the shard itself.

import { namespaceOf } from "../../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { RelayedOperation } from "../relay-protocol.ts";
import { CALL_INTERVAL_MS } from "./lanes.ts";

/**
 * The most lanes that new requests may open, and the share of one tenant. A key has one for its fills, and one for each
 * level at which it is read. Spare lanes do not count, because each waiting request enters at most one.
 */
export const LANES_MAX = 256;
export const LANES_OF_TENANT_MAX = LANES_MAX / 2;
/** The most requests that wait, and the shares of one tenant and of each of its isolates. An isolate has about one for a key. */
export const WAITING_MAX = 4_096;
export const WAITING_OF_TENANT_MAX = WAITING_MAX / 2;
export const WAITING_OF_ISOLATE_MAX = 256;
/** The most bytes of the requests that wait. A usual one has less than a kilobyte. */
export const WAITING_BYTES_MAX = 4 * 1024 * 1024;
/** The most bytes of values in the replies of one `CALL_INTERVAL_MS`. The platform copies the value for each reply. */
export const REPLY_BYTES_MAX = 8 * VALUE_BYTES_MAX;

/** Names the share that a request uses: that of its token if it names one, and otherwise that of its namespace. */
export function tenantOf({ read, fill }: RelayedOperation): string {
  return fill?.owner === undefined ? `namespace ${namespaceOf((read ?? fill).key)}` : `token ${fill.owner}`;
}

/** Whether the tenant may open a further lane. `openers`: the tenant that has opened each of the present ones. */
export function mayOpenLane(tenant: string, openers: readonly string[]): boolean {
  return openers.length < LANES_MAX && openers.filter((opener) => opener === tenant).length < LANES_OF_TENANT_MAX;
}

export class RelayLimits {
  /** The waiting requests, by the name of each limit that they count against. */
  readonly #waiting = new Map<string, number>();
  #waitingBytes = 0;
  #replies = { sinceMs: Number.NEGATIVE_INFINITY, bytes: 0 };

  /** Counts a request as waiting, and returns the function that ends its wait. Returns undefined beyond a limit. */
  tryEnter(tenant: string, isolate: string, bytes: number): (() => void) | undefined {
    const limits = new Map([
      ["all", WAITING_MAX],
      [tenant, WAITING_OF_TENANT_MAX],
      [`isolate ${isolate} ${tenant}`, WAITING_OF_ISOLATE_MAX],
    ]);
    const isFull = [...limits].some(([name, most]) => (this.#waiting.get(name) ?? 0) >= most);
    if (isFull || this.#waitingBytes + bytes > WAITING_BYTES_MAX) return undefined;
    this.#add(limits.keys(), 1, bytes);
    return () => this.#add(limits.keys(), -1, -bytes);
  }

  /**
   * Returns the function that counts each reply from one call. That function returns false if the reply must wait for a
   * later call. The replies from a call take at most half of the bytes that are left, so that one large value cannot
   * starve the other keys. The first reply from a call always leaves.
   */
  beginReplies(nowMs: number): (bytes: number) => boolean {
    if (Math.abs(nowMs - this.#replies.sinceMs) >= CALL_INTERVAL_MS) this.#replies = { sinceMs: nowMs, bytes: 0 };
    const shareBytes = (REPLY_BYTES_MAX - this.#replies.bytes) / 2;
    let ownBytes = 0;
    return (bytes) => {
      if (bytes > 0 && ownBytes > 0 && ownBytes + bytes > shareBytes) return false;
      ownBytes += bytes;
      this.#replies.bytes += bytes;
      return true;
    };
  }

  #add(names: Iterable<string>, requests: number, bytes: number): void {
    for (const name of names) {
      const waiting = (this.#waiting.get(name) ?? 0) + requests;
      if (waiting === 0) this.#waiting.delete(name);
      else this.#waiting.set(name, waiting);
    }
    this.#waitingBytes += bytes;
  }
}
