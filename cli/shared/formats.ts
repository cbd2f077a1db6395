// Pure. Describes the formats that replicas store and support.

import { describeFormats, formatReasonIn } from "../../common/format.ts";
import { plural } from "../../common/plural.ts";
import type { ReplicaView } from "../../worker/admin/admin-schemas.ts";

/**
 * Returns one clause for each combination of a stored format and a supported range, or undefined if no replica has
 * reported a format.
 */
export function formatsText(replicas: readonly ReplicaView[]): string | undefined {
  const formats = replicas.flatMap(({ format }) => format ?? []);
  const groups = Map.groupBy(formats, (format) => `${format.current} (code supports ${describeFormats(format)})`);
  return [...groups].map(([text, { length }]) => `${text} on ${plural(length, "replica")}`).join("; ") || undefined;
}

/** Whether the replica refuses to run, because its release does not support the format of its data or its group. */
export function refusesFormat({ error }: ReplicaView): boolean {
  return formatReasonIn(error ?? "") !== undefined;
}
