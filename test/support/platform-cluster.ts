// A temporary cluster in one workerd, under a profile of the platform.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { Halo } from "../../client/index.ts";
import type { ClusterOptions } from "../../tools/local/cluster-options.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { type Endpoint, untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import type { Profile } from "../../tools/platform/profiles.ts";

export interface PlatformCluster extends Endpoint {
  readonly halo: Halo;
  /** Ends the cluster and removes its data. */
  stop(): Promise<void>;
}

/** Resolves when every replica answers. */
export async function startUnder(platform: Profile, options: ClusterOptions = {}): Promise<PlatformCluster> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  let cluster: LocalCluster | undefined;
  const stop = async () => {
    await cluster?.stop();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    cluster = await startLocal({ ...options, platform, persistTo: directory, token: newToken() });
    await untilAllAnswer(cluster, 60_000);
  } catch (error) {
    await stop();
    throw error;
  }
  const { url, token } = cluster;
  return { url, token, halo: new Halo({ url, token }), stop };
}
