// An application in workerd that has Halo as a part of its own Worker.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { onTestFinished } from "vitest";
import { Runtime } from "../../../tools/local/runtime/runtime.ts";
import { readWorkerConfig } from "../../../tools/local/worker-config.ts";
import { LONG_TIMEOUTS } from "../../support/real-time.ts";

/** Runs the bundle until the test ends, and returns its URL. */
export async function startApplication(workerPath: string, vars: Record<string, string> = {}): Promise<string> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  let runtime: Runtime | undefined;
  onTestFinished(async () => {
    await runtime?.stop();
    await rm(directory, { recursive: true, force: true });
  });
  const config = readWorkerConfig({ ...LONG_TIMEOUTS, HALO_SHARDS: "1", HALO_REPLICAS: "1" });
  runtime = await Runtime.start(
    { ...config, vars: { ...config.vars, ...vars }, workerPath, dataDir: path.join(directory, "data"), port: 0 },
    { runDir: directory, logFile: path.join(directory, "log") },
  );
  return runtime.url;
}
