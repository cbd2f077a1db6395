// `npm run bench -- responses`: the caching proxy in workerd, in front of a server in this process.

import { setTimeout as sleep } from "node:timers/promises";
import { request } from "undici";
import { startOrigin } from "../../tools/local/origin.ts";
import { CONSTANT_TEXT } from "../data-set.ts";
import { amount, command, DIR, flag, whole } from "../harness/command.ts";
import { type Contender, cpuUs, interleave, type Laps, rps } from "../harness/contender.ts";
import { onStage, type Stage } from "../harness/stage.ts";
import { align, median, round, spread } from "../harness/statistics.ts";
import type { System } from "../harness/system.ts";
import { bar, type Finding, judge, verdictLine } from "../harness/targets.ts";

const OPTIONS = {
  rounds: whole(5, "rounds"),
  seconds: amount(2, "measured seconds of each run"),
  dir: DIR,
  json: flag("print the figures as JSON"),
};

const PAGES = 200;
const MISSES = 200;
const CALLERS = 1_000;
/** How long the origin takes for the page that all callers miss. */
const SLOW_ORIGIN_MS = 2_000;

const FIRST_VARIANT = { Accept: "*/*", "Accept-Language": "en" };
const OTHER_VARIANT = { Accept: "*/*", "Accept-Language": "de" };

const BARS = [
  bar("isolate_hit", "a hit in the isolate against a Worker that returns a constant", { least: 0.8 }),
  bar("replica_hit", "a hit from a replica against GET /v1/kv", { least: 0.9 }),
  bar("miss_added_ms", "first byte of a miss beyond the origin's and one read at home", { most: 2 }, "ms"),
  bar("origin_requests", `requests to the origin if ${CALLERS} callers miss together`, { most: 1 }, ""),
];

export const responses = command("responses", OPTIONS, async ({ dir, json, ...size }) => {
  const asked = new Map<string, number>();
  const origin = await startOrigin(async ({ url = "" }, response) => {
    asked.set(url, (asked.get(url) ?? 0) + 1);
    if (url === "/slow") await sleep(SLOW_ORIGIN_MS);
    response.setHeader("Cache-Control", "max-age=3600").setHeader("Content-Type", "text/plain").end(CONSTANT_TEXT);
  });
  return await onStage(dir, async (stage) => {
    const vars = { HALO_ORIGIN: origin.url };
    const near = await stage.ownHalo("proxy", { vars });
    const far = await stage.ownHalo("proxy-without-nearCache", { vars: { ...vars, HALO_NEAR_CACHE_MS: "0" } });
    const laps = await interleave(await contendersOf(stage, near, far), { ...size, warmupSeconds: 1 }, stage);
    const miss = await missAddedMs(far, origin.url);
    await Promise.all(Array.from({ length: CALLERS }, () => firstByteMs(`${near.url}/slow`)));
    const verdicts = judge(BARS, {
      isolate_hit: ratioOf(laps, "isolate_hit", "constant"),
      replica_hit: ratioOf(laps, "replica_hit", "get"),
      miss_added_ms: miss,
      origin_requests: { value: spread([asked.get("/slow") ?? Number.NaN]) },
    });
    const figures = { bars: verdicts, paths: laps.summary(), errors: stage.errorSamples };
    console.log(json ? JSON.stringify(figures, undefined, 2) : align(verdicts.map(verdictLine)));
    for (const sample of stage.errorSamples) console.error(sample);
    return stage.errors === 0 && verdicts.every(({ state }) => state === "met") ? 0 : 1;
  }).finally(origin.stop);
});

async function contendersOf(stage: Stage, near: System, far: System): Promise<Contender[]> {
  const { headers } = far.target;
  for (let page = 0; page < PAGES; page++) {
    await fetch(`${far.url}/v1/kv/${page}`, { method: "PUT", headers, body: CONSTANT_TEXT });
    // `fetch` would add headers that the load does not have, and so store other variants.
    for (const variant of [FIRST_VARIANT, OTHER_VARIANT])
      await (await request(`${far.url}/pages/${page}`, { headers: variant })).body.dump();
  }
  const contender = (id: string, { url, pids }: System, prefix: string, pages: number): Contender => {
    let count = 0;
    const workload: Contender["workload"] = () => ({
      next: () => ({ method: "GET", path: `${prefix}${count++ % pages}` }),
      check: (_, reply) => (reply.text() === CONSTANT_TEXT ? undefined : `status ${reply.status}, another body`),
    });
    return { id, title: id, target: { url, headers: FIRST_VARIANT }, pids, connections: stage.connections, workload };
  };
  return [
    contender("constant", await stage.system("constant"), "/", 1),
    contender("constant_headers", await stage.system("constant-headers"), "/", 1),
    contender("isolate_hit", near, "/pages/", 1),
    { ...contender("get", far, "/v1/kv/", PAGES), target: { url: far.url, headers: { ...FIRST_VARIANT, ...headers } } },
    contender("replica_hit", far, "/pages/", PAGES),
    { ...contender("other_variant", far, "/pages/", PAGES), target: { url: far.url, headers: OTHER_VARIANT } },
  ];
}

function ratioOf(laps: Laps, id: string, baseline: string): Finding {
  const cpu = (name: string) => Math.round(laps.spread(name, cpuUs).median);
  return laps.finding(id, baseline, rps, `${cpu(id)} µs of CPU against ${cpu(baseline)}`);
}

async function missAddedMs({ url, target }: System, originUrl: string): Promise<Finding> {
  const times = { origin: [] as number[], home: [] as number[], miss: [] as number[] };
  for (let page = 0; page < MISSES; page++) {
    times.origin.push(await firstByteMs(`${originUrl}/direct`));
    times.home.push(await firstByteMs(`${url}/v1/kv/0`, target.headers));
    times.miss.push(await firstByteMs(`${url}/new/${page}`));
    // This request waits until the response is stored, so that the write does not delay the next measurement.
    await firstByteMs(`${url}/new/${page}`);
  }
  const [origin, home, miss] = [median(times.origin), median(times.home), median(times.miss)];
  const note = `miss ${round(miss)} ms, origin ${round(origin)} ms, read ${round(home)} ms`;
  return { value: spread([miss - origin - home]), note };
}

async function firstByteMs(url: string, headers?: Readonly<Record<string, string>>): Promise<number> {
  const startedMs = performance.now();
  const response = await fetch(url, { headers });
  const ms = performance.now() - startedMs;
  if ((await response.text()) !== CONSTANT_TEXT) throw new Error(`${url}: status ${response.status}, another body`);
  return ms;
}
