// A cluster in one workerd whose data is removed when it stops.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Endpoint } from "../../cli/local/running.ts";
import { type LocalCluster, type LocalOptions, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { TIMEOUT_MS } from "./real-time.ts";

export type TemporaryOptions = Omit<LocalOptions, "persistTo" | "token">;

export interface TemporaryCluster extends Endpoint {
  /** A folder for the caller's own files. */
  readonly directory: string;
  /** Ends the cluster, and removes its data and the folder. */
  stop(): Promise<void>;
}

/** Resolves when every replica answers. */
export async function startTemporary(options: TemporaryOptions): Promise<TemporaryCluster> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  let cluster: LocalCluster | undefined;
  const stop = async () => {
    await cluster?.stop();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    cluster = await startLocal({ ...options, persistTo: path.join(directory, "data"), token: newToken() });
    await untilAllAnswer(cluster, TIMEOUT_MS);
  } catch (error) {
    await stop();
    throw error;
  }
  return { url: cluster.url, token: cluster.token, directory, stop };
}
