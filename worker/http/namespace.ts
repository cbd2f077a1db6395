// Pure. The Halo-Namespace header.

import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import { DEFAULT_NAMESPACE, NAMESPACE_PATTERN } from "../../common/keys/keyspace.ts";

export function parseNamespace(header: string | null): Parsed<string> {
  if (header === null) return parsed(DEFAULT_NAMESPACE);
  if (NAMESPACE_PATTERN.test(header)) return parsed(header);
  return refused(
    "malformed-namespace",
    "Halo-Namespace: expected 1 to 64 of a-z, 0-9, '.', '_' and '-', the first and the last a letter or a digit",
  );
}
