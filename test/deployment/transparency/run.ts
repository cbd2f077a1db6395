// Plays one scenario on a simulated deployment, and has each plain visitor's reply judged.

import { Hono, type MiddlewareHandler } from "hono";
import { cache } from "../../../client/adapters/hono.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { isPlain, Judge } from "./judge.ts";
import { Origin } from "./origin.ts";
import { drawScenario, IGNORING, type Scenario, type Visit } from "./scenario.ts";

const ORIGIN_HOST = "origin.test";

export interface Run {
  readonly seed: number;
  readonly scenario: Scenario;
  /** One line for each request and each change of the page. */
  readonly timeline: string[];
  readonly faults: string[];
  /** The Cache-Status of each reply that was judged. */
  readonly judged: string[];
  /** The habits that the origin has shown, as in `range: 206`. */
  readonly habitsMet: Set<string>;
}

export async function runSeed(seed: number): Promise<Run> {
  const scenario = drawScenario(seed);
  const run: Run = { seed, scenario, timeline: [], faults: [], judged: [], habitsMet: new Set() };
  const proxy = {
    HALO_ORIGIN: `https://${ORIGIN_HOST}`,
    HALO_ORIGIN_RULES: JSON.stringify([{ path: "/*", ...policyOf(scenario) }]),
  };
  const settings = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
  const variables = scenario.front === "proxy" ? { ...settings, ...proxy } : settings;
  // Reports an error as a fault, so that the failure names its seed.
  await withCluster(variables, (cluster) => play(cluster, run), seed).catch((error) => run.faults.push(`${error}`));
  return run;
}

async function play(cluster: Cluster, { scenario, timeline, faults, judged, habitsMet }: Run): Promise<void> {
  const { halo, time } = cluster;
  const origin = new Origin(scenario.habits);
  const judge = new Judge(scenario, origin);
  const send = cacheBefore(origin, cluster, scenario);
  // Starts the cluster. Otherwise the first requests could bypass the cache.
  await halo.count();
  const firstMs = Date.now();
  const note = (line: string) => timeline.push(`${((Date.now() - firstMs) / 1_000).toFixed(1)} s: ${line}`);
  const request = async (visit: Visit) => {
    const startMs = Date.now();
    const response = await send(visit);
    const { status, headers } = response;
    const reply = { status, headers, text: await response.text(), startMs };
    const cacheStatus = headers.get("cache-status") ?? "";
    note(`${JSON.stringify(visit)} gets ${status}, answer ${headers.get("answer")}, ${cacheStatus}`);
    if (!isPlain(visit)) return;
    judged.push(cacheStatus);
    const fault = judge.faultOf(visit, reply);
    if (fault === undefined) return;
    faults.push(fault);
    note(`FAULT: ${fault}. The body is "${reply.text.trimEnd()}".`);
  };
  for (const { visits, changesPage, pauseMs } of scenario.steps) {
    await time.until(Promise.all(visits.map(request)));
    if (changesPage) {
      origin.changePage();
      note("The page changes.");
    }
    await time.pass(pauseMs);
  }
  for (const habit of origin.answers) if (habit !== undefined) habitsMet.add(habit);
}

function policyOf({ isIgnoring }: Scenario) {
  return isIgnoring ? IGNORING : {};
}

/** Puts the scenario's cache before the origin, and returns the function that sends a request to it. */
function cacheBefore(origin: Origin, { deployment, halo }: Cluster, scenario: Scenario) {
  const policy = policyOf(scenario);
  if (scenario.front === "proxy") {
    deployment.servers.set(ORIGIN_HOST, origin.fetch);
    return ({ url, ...init }: Visit) => deployment.fetch(url, init);
  }
  if (scenario.front === "fetch") {
    const options = { ...policy, fetch: origin.fetch, waitUntil: () => undefined };
    return ({ url, ...init }: Visit) => httpCache(halo).fetch(url, { ...init, ...options });
  }
  const app = new Hono().use(notModified, cache({ halo, ...policy })).all("*", (c) => origin.fetch(c.req.raw));
  return async ({ url, ...init }: Visit) => await app.request(url, init);
}

/** An application's middleware that reads the request's conditions only after `next()`. */
const notModified: MiddlewareHandler = async (c, next) => {
  await next();
  const isSame = (condition: string, validator: string) => c.req.header(condition) === c.res.headers.get(validator);
  if (isSame("if-none-match", "etag") || isSame("if-modified-since", "last-modified"))
    c.res = new Response(null, { status: 304 });
};
