// Pure. Checks that the release of every replica supports its data.

import { FORMAT_ADVICE } from "../../common/format.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { formatsText, refusesFormat } from "../shared/formats.ts";
import { plural } from "../terminal/units.ts";
import { type Check, fail, pass, skip, warn } from "./check.ts";

export function checkFormat({ shards }: ClusterView): Check {
  const name = "format";
  const replicas = shards.flatMap((shard) => shard.replicas);
  const refusing = replicas.filter(refusesFormat);
  const [first] = refusing;
  if (first !== undefined)
    return fail(name, `${plural(refusing.length, "replica")} stopped; ${first.name}: ${first.error}`, FORMAT_ADVICE);
  const text = formatsText(replicas);
  if (text === undefined) return skip(name, "no replica has reported its format");
  const ranges = new Set(replicas.flatMap(({ format }) => (format ? `${format.min}-${format.max}` : [])));
  return ranges.size === 1 ? pass(name, text) : warn(name, text, "finish the deployment");
}
