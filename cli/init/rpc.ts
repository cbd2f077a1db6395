// The application calls Halo's service bindings over RPC, wherever Halo runs. So `--beside` does not help a Worker
// whose compatibility date or flags rule RPC out.

import path from "node:path";
import { usageError } from "../exit.ts";
import type { Json } from "../project/change.ts";
import { type Configuration, lineFor } from "../project/configuration.ts";
import { placeOf, valueIn } from "../project/environments.ts";
import { RPC_DATE_MIN } from "./compatibility.ts";
import { listAt } from "./requirements.ts";

/**
 * Throws a usage error with the line to change, unless the application can use the binding. `client` is a binding to
 * HaloEntrypoint. `kv` is a binding to HaloKV, which also needs RPC for the methods `get`, `put` and `delete`.
 */
export function assertRpc(app: Configuration, environment: string | undefined, binding: "client" | "kv"): void {
  const refusal = rpcRefusal(app, environment, binding);
  if (refusal !== undefined) throw refusal;
}

/** Returns the error that `assertRpc` throws, or undefined if the application can use the binding. */
export function rpcRefusal(
  app: Configuration,
  environment: string | undefined,
  binding: "client" | "kv",
): Error | undefined {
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
  // A missing date does not count as old. Wrangler then uses a recent date for development, and refuses to deploy.
  const isOld = String(valueIn(config, environment, "compatibility_date") ?? RPC_DATE_MIN) < RPC_DATE_MIN;
  if (isOld && !needed.every((flag) => flags.includes(flag)))
    return refusal(`and so a compatibility date of ${RPC_DATE_MIN} or later`, "compatibility_date", RPC_DATE_MIN);
  const against = flags.find((flag) => ruledOut.includes(flag));
  const others = flags.filter((flag) => !ruledOut.includes(flag));
  return against === undefined
    ? undefined
    : refusal(`which the flag ${against} rules out`, "compatibility_flags", others);
}
