// `npm run bench -- backup`: exports and imports more than 4 GiB with the real CLI, and reports its peak memory.

import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, stat } from "node:fs/promises";
import path from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import { projectRoot } from "../../tools/local/project.ts";
import { amount, command, DIR, JSON_FILE, writeJson } from "../harness/command.ts";
import { startStandIn } from "./stand-in.ts";

const VALUE_BYTES = 2 ** 20;
const BASE64_GROWTH = 4 / 3;
/** Makes a process print its peak resident memory in KiB, as the last line of its standard output. */
const REPORT_MEMORY = 'data:text/javascript,process.on("exit", () => console.log(process.resourceUsage().maxRSS))';

const OPTIONS = { gib: amount(4.3, "size of the file in GiB"), dir: DIR, json: JSON_FILE };

export const backup = command("backup", OPTIONS, async ({ gib, dir = path.join(projectRoot, ".halo"), json }) => {
  await mkdir(dir, { recursive: true });
  const file = path.join(await mkdtemp(path.join(dir, "backup-")), "backup.ndjson");
  const segments = Math.ceil((gib * 2 ** 30) / (VALUE_BYTES * BASE64_GROWTH));
  const { environment, sent, received, stop } = await startStandIn({ segments, valueBytes: VALUE_BYTES });
  try {
    const exported = await measure("export", file, environment);
    const imported = await measure("import", file, environment);
    const { size } = await stat(file);
    const isRight = size >= gib * 2 ** 30 && size === sent.bytes && isDeepStrictEqual(sent, received);
    console.log(`the file has ${size} bytes, and the import has sent ${isRight ? "the same" : "other"} bytes`);
    writeJson(json, { bytes: size, exported, imported });
    return isRight ? 0 : 1;
  } finally {
    stop();
    await rm(path.dirname(file), { recursive: true });
  }
});

async function measure(name: string, file: string, environment: Readonly<Record<string, string>>) {
  const startMs = performance.now();
  const args = ["--import", REPORT_MEMORY, path.join(projectRoot, "cli/halo.js"), name, file, "--home", "weur"];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: { ...process.env, ...environment } });
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  const peakMiB = Math.round(Number(stdout.trim().split("\n").at(-1)) / 1_024);
  console.log(`${name}: ${seconds} s, peak memory ${peakMiB} MiB`);
  return { seconds, peakMiB };
}
