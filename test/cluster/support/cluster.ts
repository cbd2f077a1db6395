// Real clusters and their clients, with the retries and timeouts of test/support/real-time.ts.

import type { Endpoint } from "../../../cli/local/running.ts";
import { Halo } from "../../../client/index.ts";
import type { ClientOptions } from "../../../client/requests/client-options.ts";
import { httpApi } from "../../support/http-api.ts";
import { LONG_CLIENT_TIMEOUTS, LONG_TIMEOUTS, retrying } from "../../support/real-time.ts";
import { startTemporary, type TemporaryCluster, type TemporaryOptions } from "../../support/temporary-cluster.ts";

export const retryingFetch = retrying(fetch);

/** Starts a cluster in one workerd. Default: one shard. */
export function startCluster(options: TemporaryOptions = {}): Promise<TemporaryCluster> {
  return startTemporary({ shards: 1, ...options, vars: { ...LONG_TIMEOUTS, ...options.vars } });
}

export function clientOf({ url, token }: Endpoint, options: ClientOptions = {}): Halo {
  return new Halo({ ...LONG_CLIENT_TIMEOUTS, ...options, url, token, fetch: retryingFetch });
}

export function apiOf(endpoint: Endpoint) {
  return httpApi(endpoint, retryingFetch);
}
