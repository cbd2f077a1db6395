// Measures the CPU time of an isolate's first request, which the free plan limits to 10 ms. The request calls no object.
// Each start is a new workerd, and the figure is the time of its main thread, so the machine's load has little effect.
// Run it on Linux with `npx node tools/scripts/first-request-cpu.ts`. Exit status 1: the median is above the limit.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { transform } from "esbuild";
import { Miniflare } from "miniflare";
import { buildWorker } from "../local/build.ts";
import { miniflareOptions } from "../local/runtime/runtime-plan.ts";
import { newToken } from "../local/token.ts";
import { readWorkerConfig } from "../local/worker-config.ts";

const CPU_MS_MAX = 10;
const STARTS = 9;
const CLASSES = ["HaloReplica", "HaloDirectory"];
const EMPTY_WORKER = `${CLASSES.map((name) => `export class ${name} {}`).join("\n")}
export default { fetch: () => Response.json({}) };`;

const { code } = await transform(readFileSync(await buildWorker(), "utf8"), { minify: true, format: "esm" });
const [empty, halo] = [await medianCpuMs(EMPTY_WORKER), await medianCpuMs(code)];
console.log(`first request: ${halo.toFixed(1)} ms of CPU (limit ${CPU_MS_MAX}); empty Worker: ${empty.toFixed(1)} ms`);
process.exitCode = halo <= CPU_MS_MAX ? 0 : 1;

async function medianCpuMs(code: string): Promise<number> {
  const times: number[] = [];
  for (let start = 0; start < STARTS; start++) times.push(await firstRequestCpuMs(code));
  return times.sort((a, b) => a - b)[Math.floor(STARTS / 2)] ?? Number.NaN;
}

async function firstRequestCpuMs(code: string): Promise<number> {
  const dataDir = mkdtempSync(path.join(tmpdir(), "halo-first-request-"));
  const workerPath = path.join(dataDir, "worker.mjs");
  writeFileSync(workerPath, code);
  const token = newToken();
  const { compatibilityDate, compatibilityFlags, vars } = readWorkerConfig();
  const plan = { name: "halo", workerPath, compatibilityDate, compatibilityFlags, classes: CLASSES, dataDir, port: 0 };
  const runtime = new Miniflare(miniflareOptions({ ...plan, vars: { ...vars, HALO_TOKEN: token } }));
  try {
    const url = new URL("/v1/whoami", await runtime.unsafeGetDirectURL("halo"));
    const pid = workerdPid();
    const cpuMs = () => Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "latin1"), 10) / 1e6;
    const beforeMs = cpuMs();
    const response = await fetch(url, { headers: { Authorization: `Bearer ${token}` } });
    const body = await response.text();
    if (!response.ok) throw new Error(`expected 200, got ${response.status}: ${body}`);
    return cpuMs() - beforeMs;
  } finally {
    await runtime.dispose();
    rmSync(dataDir, { recursive: true });
  }
}

function workerdPid(): string {
  const children = readFileSync(`/proc/self/task/${process.pid}/children`, "latin1").trim().split(" ");
  const pid = children.find((child) => readFileSync(`/proc/${child}/comm`, "latin1").startsWith("workerd"));
  if (pid === undefined) throw new Error("expected workerd among the child processes");
  return pid;
}
