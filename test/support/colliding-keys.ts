// Finds keys that the filter of last changes (durable/store/state/last-changes.ts) cannot tell from a given key.

import { storedKey, userKey } from "../../common/keys/keyspace.ts";
import { cellsOf } from "../../durable/store/state/last-changes.ts";
import { slotOf } from "../../routing/slots.ts";

/** A search takes about 2,000 attempts. */
const ATTEMPTS_MAX = 100_000;

/**
 * Two stored keys in the namespace and slot of `stored`. After both have changed, the filter says that `stored` may have
 * changed too.
 */
export function collidingKeys(stored: string): readonly string[] {
  const { namespace } = userKey(stored);
  const tagged = first(
    (at) => storedKey(namespace, `{other${at}}`),
    (key) => slotOf(key) === slotOf(stored),
  );
  return cellsOf(stored).map((cell) =>
    first(
      (at) => `${tagged}${at}`,
      (key) => cellsOf(key).includes(cell),
    ),
  );
}

function first(candidate: (at: number) => string, fits: (key: string) => boolean): string {
  for (let at = 0; at < ATTEMPTS_MAX; at++) if (fits(candidate(at))) return candidate(at);
  throw new Error(`none of ${ATTEMPTS_MAX} keys collides`);
}
