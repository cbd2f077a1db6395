// The application calls Halo's service bindings over RPC, wherever Halo runs. So `--beside` does not help a Worker
// whose compatibility date or flags rule RPC out.

import path from "node:path";
import { usageError } from "../exit.ts";
import type { Json } from "../project/change.ts";
import { type Configuration, lineFor } from "../project/configuration.ts";
import { placeOf, valueIn } from "../project/environments.ts";
import { DATE_TESTED, listAt } from "./requirements.ts";

/** Before this compatibility date, a service binding has no RPC, and `get`, `put` and `delete` send HTTP requests. */
const RPC_DATE_MIN = "2024-04-03";

/**
 * Throws a usage error with the line to change, unless the application can use the binding. `client`: the binding to
 * HaloEntrypoint. `kv`: one to HaloKV, which also needs the names `get`, `put` and `delete`.
 */
export function assertRpc(app: Configuration, environment: string | undefined, binding: "client" | "kv"): void {
  const { file, config } = app;
  const refusal = (need: string, field: string, value: Json) => {
    const line = lineFor(file, [{ path: placeOf(config, environment, field), value }]);
    return usageError(`${path.basename(file)}: a binding to Halo needs RPC, ${need}: change it to ${line}`);
  };
  const flags = listAt(valueIn(config, environment, "compatibility_flags"), []).map(String);
  const [needed, ruledOut] =
    binding === "kv"
      ? [
          ["rpc", "fetcher_no_get_put_delete"],
          ["no_rpc", "fetcher_has_get_put_delete"],
        ]
      : [["rpc"], ["no_rpc"]];
  // Without a date, Wrangler uses a recent one for development, and refuses to deploy.
  const isOld = String(valueIn(config, environment, "compatibility_date") ?? RPC_DATE_MIN) < RPC_DATE_MIN;
  if (isOld && !needed.every((flag) => flags.includes(flag)))
    throw refusal(`and so a compatibility date of ${RPC_DATE_MIN} or later`, "compatibility_date", DATE_TESTED);
  const against = flags.find((flag) => ruledOut.includes(flag));
  const others = flags.filter((flag) => !ruledOut.includes(flag));
  if (against !== undefined) throw refusal(`which the flag ${against} rules out`, "compatibility_flags", others);
}
