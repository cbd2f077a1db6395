// Says where an error of a replica was thrown.

import type { ErrorContext } from "../../common/telemetry/error-log.ts";
import { parseReplicaName } from "../../routing/topology/replica-name.ts";

/**
 * Returns the log context of a replica's error. `name` is undefined until a local cluster's object is told its name.
 */
export function replicaErrorContext(operation: string, name: string | undefined): ErrorContext {
  return { operation: `replica.${operation}`, shard: parseReplicaName(name ?? "")?.shard, replica: name };
}
