// Pure. The mutations that add and drop range tombstones, or raise the revision. The store applies them.

import { DEFAULT_NAMESPACE, NAMESPACE_PATTERN } from "../../../common/keys/keyspace.ts";
import { keyLengthProblem, owner, PURGE_STEP, requestId, tagField } from "../model/header.ts";
import type { PurgeAttempt, PurgeScope } from "../model/mutation.ts";
import {
  boolean,
  count,
  type Field,
  isText,
  keyText,
  listOf,
  optional,
  Row,
  text,
  union,
  variant,
} from "../schema/fields.ts";
import type { InternalMutation } from "./command.ts";

const namespace = text(
  (value) => value === DEFAULT_NAMESPACE || NAMESPACE_PATTERN.test(value),
  "lower-case letters, digits, dots, underscores and hyphens, up to 64",
);
const prefix = keyText((name, value) =>
  isText(value) ? keyLengthProblem(name, value, 0) : `${name}: expected well-formed Unicode text`,
);

export const SCOPE: Required<Field<PurgeScope>> = union("kind", {
  0: variant("tag", { namespace, tag: tagField, spelling: optional(tagField) }),
  1: variant("prefix", { namespace, prefix }),
  2: variant("locks", { namespace }),
});

/** Deletes all entries in the scope that this shard has written earlier. Costs one log entry for any number of them. */
export const PURGE = variant("purge", {
  scope: SCOPE,
  /** Whether the entries are marked stale instead of deleted. */
  isSoft: boolean,
  /**
   * Id of the caller's token, absent for an administrator. The purge uses that caller's share of the tombstone table
   * (shares.ts).
   */
  owner,
  /** Lets the shard recognize retries. Absent: the purge is applied each time. */
  attempt: optional(new Row<PurgeAttempt>({ id: requestId, round: count() })),
  ...PURGE_STEP,
});
export type PurgeMutation = InternalMutation<typeof PURGE>;

/** Drops the tombstones up to this revision. The leader proposes it when they no longer cover any row. */
export const FORGET_PURGES = variant("forget_purges", {
  revision: count(),
  /** The tombstones that stay because they make a live row stale, each by its newest revision. */
  except: optional(listOf(count())),
});

/** Makes all later versions higher than `revision`. The import of a backup sends it to every shard, like a purge. */
export const RAISE_REVISION = variant("raise_revision", { revision: count() });
