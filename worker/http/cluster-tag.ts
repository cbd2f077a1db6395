// Pure. Tells clusters apart, in cursors and in the proxy, without showing their names.

import { hash32 } from "../../routing/hash.ts";

/** A short hash of the cluster's name. */
export function clusterTag(cluster: string): string {
  return hash32(cluster).toString(36);
}
