// Pure. Where a key of a client is stored.

import { storedKey } from "../../common/keys/keyspace.ts";
import { slotOf } from "../../routing/slots.ts";

/** A stored key and its slot. */
export interface KeyTarget {
  readonly slot: number;
  readonly key: string;
}

export function targetIn(namespace: string, key: string): KeyTarget {
  const stored = storedKey(namespace, key);
  return { slot: slotOf(stored), key: stored };
}
