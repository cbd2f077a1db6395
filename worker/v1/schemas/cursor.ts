// The cursor of a scan: the last key of the page, with a checksum over the cluster, namespace and prefix. The checksum
// finds mistakes, not attacks: a forged cursor shows only keys that a scan may show anyway.
//
// A cursor stays valid when the topology changes, because it names a key and not a shard.

import { decodeBase64Url, encodeBase64Url } from "hono/utils/encode";
import { fromUtf8 } from "../../../client/codec.ts";
import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { userKey } from "../../../common/keys/keyspace.ts";
import { STORED_KEY_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { RowPosition } from "../../../durable/wire/commands.ts";
import { hash32 } from "../../../routing/hash.ts";
import { checkKey } from "../../http/key.ts";
import { targetIn } from "../../http/key-target.ts";

export interface CursorScope {
  /** The tag of this cluster, from `clusterTag()`. */
  readonly cluster: string;
  readonly namespace: string;
  readonly prefix: string;
}

const EXPECTED = "expected the cursor of the page before, unchanged, with the same namespace and prefix";

export function encodeCursor({ cluster, namespace, prefix }: CursorScope, position: RowPosition): string {
  return cursorOfKey([cluster, namespace, prefix], userKey(position.key).key);
}

export function decodeCursor(scope: CursorScope, cursor: string): Parsed<RowPosition> {
  const key = keyOfCursor(cursor);
  if (key === undefined || !checkKey(key).ok) return refused("malformed-cursor", EXPECTED);
  const position = targetIn(scope.namespace, key);
  if (cursor === encodeCursor(scope, position)) return parsed(position);
  return refused("malformed-cursor", `the cursor belongs to another scan; ${EXPECTED}`);
}

/** The longest cursor. It fits the longest stored key in base64, with the version and the checksum. */
export const CURSOR_CHARS_MAX = Math.ceil(((STORED_KEY_BYTES_MAX + 16) * 4) / 3);

/** Encodes a key with a checksum over the key and `scope`. Exports use this form too. */
export function cursorOfKey(scope: readonly string[], key: string): string {
  const checksum = hash32([...scope, key].map((part) => `${part.length}:${part}`).join("")).toString(36);
  return encodeBase64Url(new TextEncoder().encode(`1.${checksum}.${key}`).buffer).replaceAll("=", "");
}

/** Returns the key in a cursor, without verifying the checksum. Undefined: the cursor is malformed. */
export function keyOfCursor(cursor: string): string | undefined {
  if (cursor.length > CURSOR_CHARS_MAX || !/^[A-Za-z0-9_-]+$/.test(cursor)) return undefined;
  try {
    return /^1\.[0-9a-z]{1,7}\.(.+)$/su.exec(fromUtf8(decodeBase64Url(cursor)))?.[1];
  } catch {
    return undefined;
  }
}
