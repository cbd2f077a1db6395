// A shard that is too small for an import makes room by evicting the evictable values that it has accepted earlier.
// No reply to the import shows that.

import type { Home } from "../../routing/regions/homes.ts";
import { namespacesSchema } from "../../worker/admin/admin-schemas.ts";
import type { Session } from "../session.ts";
import { formatCount, plural } from "../terminal/units.ts";

/**
 * Warns if the home has fewer keys than the import has stored or found there. It is only a warning, because keys may
 * also have expired or been deleted in the meantime.
 */
export async function warnOfMissingKeys(session: Session, home: Home | undefined, imported: number): Promise<void> {
  if (imported === 0) return;
  const keys = await countKeys(session, home);
  if (keys !== undefined && keys >= imported) return;
  const text =
    keys === undefined
      ? "the keys could not be counted after the import: check them with `npx halo-cache status`"
      : `at least ${formatCount(imported - keys)} of ${plural(imported, "imported key")} no longer exist: ` +
        "unless they expired or were deleted, they were evicted; add shards or raise the quota, and import again";
  session.out.note(home === undefined ? text : `home ${home}: ${text}`);
}

/** Counts the keys of the selected namespace, or of all. Returns undefined if the cluster or a shard did not answer. */
async function countKeys(session: Session, home: Home | undefined): Promise<number | undefined> {
  const { signal, options } = session;
  const admin = await session.admin(home);
  const view = await admin.read("/admin/v1/namespaces?wake=true", namespacesSchema, { signal }).catch(() => undefined);
  if (view === undefined || view.unanswered.length > 0) return undefined;
  return view.namespaces
    .filter(({ namespace }) => options.namespace === undefined || namespace === options.namespace)
    .reduce((sum, { keys }) => sum + keys, 0);
}
