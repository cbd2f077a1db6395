// A Worker of a test's own in workerd, with one class of objects: for what the runtime does with code of Halo's that needs no cluster.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { buildWorker } from "../../../tools/local/build.ts";
import { Runtime } from "../../../tools/local/runtime/runtime.ts";
import { readWorkerConfig } from "../../../tools/local/worker-config.ts";

export interface TestWorker {
  readonly url: string;
  /** Returns the lines that workerd has logged so far. */
  logLines(): Promise<string[]>;
  stop(): Promise<void>;
}

/** `source`: of the Worker, whose objects are of the class Answering and bound as OBJECT. */
export async function startTestWorker(
  name: string,
  source: string,
  flags: readonly string[] = [],
): Promise<TestWorker> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const logFile = path.join(directory, "log");
  const runtime = await Runtime.start(
    {
      ...readWorkerConfig(),
      compatibilityFlags: [...readWorkerConfig().compatibilityFlags, ...flags],
      name,
      workerPath: await buildWorker(source),
      vars: {},
      objects: [{ binding: "OBJECT", className: "Answering", worker: name }],
      dataDir: path.join(directory, "data"),
      port: 0,
    },
    { runDir: directory, logFile },
  );
  return {
    url: runtime.url,
    logLines: async () => (await readFile(logFile, "utf8")).split("\n").filter((line) => line !== ""),
    stop: async () => {
      await runtime.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
}
