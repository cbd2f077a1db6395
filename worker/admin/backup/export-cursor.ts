// Pure. The cursor of an export: the last key of a segment, with a checksum over the cluster and the namespace. A
// cursor stays valid when the topology changes, because it names a key and not a shard.

import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { parseKey } from "../../../common/keys/keyspace.ts";
import type { RowPosition } from "../../../durable/wire/commands.ts";
import { slotOf } from "../../../routing/slots.ts";
import { cursorOfKey, keyOfCursor } from "../../v1/schemas/cursor.ts";

export interface ExportScope {
  /** The tag of this cluster, from `clusterTag()`. */
  readonly cluster: string;
  /** A namespace, or `ALL_NAMESPACES`. */
  readonly namespace: string;
}

const EXPECTED = "expected the cursor that the segment before ends with, unchanged, and the same namespace";

export function encodeExportCursor({ cluster, namespace }: ExportScope, { key }: RowPosition): string {
  return cursorOfKey(["export", cluster, namespace], key);
}

export function decodeExportCursor(scope: ExportScope, cursor: string): Parsed<RowPosition> {
  const key = keyOfCursor(cursor);
  if (key === undefined || parseKey(key)?.kind !== "value") return refused("malformed-cursor", EXPECTED);
  const position = { slot: slotOf(key), key };
  if (cursor === encodeExportCursor(scope, position)) return parsed(position);
  return refused("malformed-cursor", `the cursor belongs to another export; ${EXPECTED}`);
}
