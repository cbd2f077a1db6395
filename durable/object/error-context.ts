// Says where an error of a replica was thrown.

import type { ErrorContext } from "../../common/telemetry/error-log.ts";
import { parseReplicaName } from "../../routing/topology/replica-name.ts";

/** `name`: that of the replica. Undefined: an object of a local cluster has not been told its name yet. */
export function replicaErrorContext(operation: string, name: string | undefined): ErrorContext {
  return { operation: `replica.${operation}`, shard: parseReplicaName(name ?? "")?.shard, replica: name };
}
