// Checks whether the proxy has reported request headers that keep preventing hits (worker/proxy/miss-report.ts).

import { coreOf } from "../../client/adapters/roles.ts";
import { Halo, HaloError, text } from "../../client/index.ts";
import { MISS_REPORT_KEY } from "../../common/http/response-keys.ts";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import { type Check, warn } from "./check.ts";

/**
 * Returns a warning with the headers in the proxy's report. Returns nothing if there is no report, or if Halo refuses
 * the read, as it does for a token that may only observe.
 */
export async function checkProxy(halo: Halo): Promise<Check[]> {
  const report = await new Halo(coreOf(halo).with({ namespace: PROXY_NAMESPACE }))
    .get(MISS_REPORT_KEY, text)
    .catch((error) => {
      if (!(error instanceof HaloError)) throw error;
    });
  if (report === undefined) return [];
  const advice = "if the origin does not need them, add them to ignoreHeaders in HALO_ORIGIN_RULES";
  return [warn("proxy hits", `these request headers caused repeated misses in the last hour: ${report}`, advice)];
}
