// A shard that is too small for an import makes room by evicting the evictable values that it has accepted earlier.
// No reply to the import shows that.

import type { Home } from "../../routing/regions/homes.ts";
import { namespacesSchema } from "../../worker/admin/admin-schemas.ts";
import type { Session } from "../session.ts";
import type { KeyScope } from "../shared/key-scope.ts";
import { formatCount, plural } from "../terminal/units.ts";

/**
 * Warns if the home has fewer keys than the import has stored or found there. It is only a warning, because keys may
 * also have expired or been deleted in the meantime.
 */
export async function warnOfMissingKeys(
  session: Session,
  home: Home | undefined,
  scope: KeyScope,
  imported: number,
): Promise<void> {
  if (imported === 0) return;
  const keys = (await countPrefix(session, home, scope)) ?? (await countNamespace(session, home, scope));
  if (keys !== undefined && keys >= imported) return;
  const text =
    keys === undefined
      ? "the keys could not be counted after the import: check them with `npx halo-cache status`"
      : `at least ${formatCount(imported - keys)} of ${plural(imported, "imported key")} no longer exist: ` +
        "unless they expired or were deleted, they were evicted; add shards or raise the quota, and import again";
  session.out.note(home === undefined ? text : `home ${home}: ${text}`);
}

/**
 * Counts the keys of the prefix, because the namespace's other keys would hide a loss. Returns undefined if there is no
 * prefix, or if the count fails, as it does for a token without the scope `read`.
 */
async function countPrefix(session: Session, home: Home | undefined, scope: KeyScope): Promise<number | undefined> {
  const { namespace, prefix } = scope;
  if (prefix === undefined) return undefined;
  const halo = await session.halo(namespace, { home });
  return await halo.count({ prefix, signal: session.signal }).catch(() => undefined);
}

/** Counts the keys of the scope's namespace, or of all. Returns undefined if the cluster or a shard did not answer. */
async function countNamespace(session: Session, home: Home | undefined, scope: KeyScope): Promise<number | undefined> {
  const { signal } = session;
  const admin = await session.admin(home);
  const view = await admin.read("/admin/v1/namespaces?wake=true", namespacesSchema, { signal }).catch(() => undefined);
  if (view === undefined || view.unanswered.length > 0) return undefined;
  return view.namespaces
    .filter(({ namespace }) => scope.namespace === undefined || namespace === scope.namespace)
    .reduce((sum, { keys }) => sum + keys, 0);
}
