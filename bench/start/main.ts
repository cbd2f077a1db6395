// `npm run bench -- start`: how much longer a Worker starts because it exports Halo's classes. It builds the package, lets
// Wrangler bundle two Workers as for a user, and starts them in turns. Exit status 0: the difference is within the limit.

import { execFile } from "node:child_process";
import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { projectRoot, stateDir } from "../../tools/local/project.ts";
import { command, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { rounded, spread } from "../harness/statistics.ts";
import { startCpuMs } from "../harness/worker-start.ts";

/** The most CPU time that the classes may add to a start. */
const ADDED_MS_MAX = 15;
const HANDLER = 'export default { fetch: () => new Response("x") };\n';
const WORKERS = {
  empty: `import { DurableObject } from "cloudflare:workers";\nexport class Empty extends DurableObject {}\n${HANDLER}`,
  halo: `export { HaloReplica, HaloDirectory, HaloEntrypoint } from "halo-cache/worker";\n${HANDLER}`,
};

const OPTIONS = { starts: whole(25, "starts of each Worker"), json: JSON_FILE };

export const start = command("start", OPTIONS, async ({ starts, json }) => {
  const directory = path.join(stateDir, "start");
  await run(process.execPath, "tools/scripts/build-package.ts");
  // Inside the project, `halo-cache` is the package itself.
  mkdirSync(directory, { recursive: true });
  for (const [name, source] of Object.entries(WORKERS)) {
    const file = path.join(directory, `${name}.js`);
    writeFileSync(file, source);
    const options = ["--name", name, "--compatibility-date", "2026-11-01", "--outdir", path.join(directory, name)];
    await run("wrangler", "deploy", file, "--dry-run", "--config", emptyConfig(directory), ...options);
  }
  const added: number[] = [];
  for (let round = 0; round < starts; round += 1) {
    const emptyMs = await startCpuMs(path.join(directory, "empty"), ["empty.js"]);
    added.push((await startCpuMs(path.join(directory, "halo"), ["halo.js"])) - emptyMs);
  }
  const kilobytes = Math.round(statSync(path.join(directory, "halo/halo.js")).size / 1_000);
  const { median, min, max } = rounded(spread(added));
  console.log(`CPU time that Halo's classes add to a start: ${median} ms (${min} to ${max}); bundle: ${kilobytes} kB`);
  writeJson(json, { added_cpu_ms: { median, min, max }, bundle_kb: kilobytes });
  rmSync(directory, { recursive: true });
  return median <= ADDED_MS_MAX ? 0 : 1;
});

/** Without a configuration of its own, Wrangler would use that of this project. */
function emptyConfig(directory: string): string {
  const file = path.join(directory, "wrangler.json");
  writeFileSync(file, "{}");
  return file;
}

async function run(program: string, ...args: readonly string[]): Promise<void> {
  const env = { ...process.env, CI: "1", WRANGLER_SEND_METRICS: "false" };
  await promisify(execFile)(program, args, { cwd: projectRoot, env });
}
