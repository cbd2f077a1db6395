// The HTTP API of a simulated deployment, for tests of what its routes answer.

import { afterEach, beforeEach } from "vitest";
import { httpApi } from "../http-api.ts";
import { ORIGIN, TOKEN, type Variables } from "./deployment.ts";
import { type Cluster, Platform } from "./fixture.ts";

/** Gives each test of the file a new deployment. Default: one shard of one replica, without a standby. */
export function deployForEachTest(variables: Variables = {}) {
  let platform: Platform;
  let cluster: Cluster;
  beforeEach(() => {
    platform = new Platform();
    cluster = platform.deploy({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off", ...variables });
  });
  afterEach(() => platform.close());
  const api = httpApi({ url: ORIGIN, token: TOKEN }, (url, init) => cluster.deployment.fetch(url, init));
  return { ...api, deployed: () => cluster };
}
