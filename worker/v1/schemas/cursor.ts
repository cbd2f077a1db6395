// The cursor of a scan: the last key of the page, with a checksum over the cluster, namespace and prefix. The checksum
// finds mistakes, not attacks: a forged cursor shows only keys that a scan may show anyway.
//
// A cursor stays valid when the topology changes, because it names a key and not a shard.

import { decodeBase64Url, encodeBase64Url } from "hono/utils/encode";
import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { userKey } from "../../../common/keys/keyspace.ts";
import { KEY_BYTES_MAX } from "../../../common/keys/limits.ts";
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

const VERSION = "1";
/** The longest cursor. It fits the longest key in base64, with the version and the checksum. */
export const CURSOR_CHARS_MAX = Math.ceil(((KEY_BYTES_MAX + 16) * 4) / 3);

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function encodeCursor(scope: CursorScope, position: RowPosition): string {
  const { key } = userKey(position.key);
  const bytes = encoder.encode(`${VERSION}.${checkOf(scope, key)}.${key}`);
  return encodeBase64Url(bytes.buffer).replaceAll("=", "");
}

export function decodeCursor(scope: CursorScope, cursor: string): Parsed<RowPosition> {
  const text = cursor.length <= CURSOR_CHARS_MAX ? textOf(cursor) : undefined;
  const found = text === undefined ? null : /^1\.([0-9a-z]{1,7})\.(.+)$/su.exec(text);
  const [, check, key] = found ?? [];
  if (key === undefined || !checkKey(key).ok) return refused("malformed-cursor", EXPECTED);
  if (check !== checkOf(scope, key)) {
    return refused("malformed-cursor", `the cursor belongs to another scan; ${EXPECTED}`);
  }
  return parsed(targetIn(scope.namespace, key));
}

const EXPECTED = "expected the cursor of the page before, unchanged, with the same namespace and prefix";

function checkOf({ cluster, namespace, prefix }: CursorScope, key: string): string {
  return hash32([cluster, namespace, prefix, key].map((part) => `${part.length}:${part}`).join("")).toString(36);
}

function textOf(cursor: string): string | undefined {
  if (!/^[A-Za-z0-9_-]+$/.test(cursor)) return undefined;
  try {
    return decoder.decode(decodeBase64Url(cursor));
  } catch {
    return undefined;
  }
}
