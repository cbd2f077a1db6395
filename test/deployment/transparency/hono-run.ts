// Plays one scenario in virtual time, and compares each reply with that of the application without a cache.

import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { VirtualTime } from "../../support/platform/virtual-time.ts";
import { addressOf, type Bindings, buildApp, JSON_TYPE, type Visitor } from "./hono-app.ts";
import type { Scenario, Visit } from "./hono-scenario.ts";

/** docs/reference/http-cache.md, "Uncacheable responses": the cache passes a URL for up to two minutes. */
const PASSING_MS = 125_000;
/** A new input can take two further requests to be stored, and the fourth request is then a hit. */
const REPEATS = 4;

const NodeRequest = Request;
const cfByRequest = new WeakMap<object, unknown>();
/** As in workerd, a request takes `cf` from its options, or else from the request that it copies. */
const WorkerRequest = new Proxy(NodeRequest, {
  construct(target, [input, init]) {
    const request = new target(input, init);
    const cf = init?.cf ?? cfByRequest.get(input);
    if (cf === undefined) return request;
    cfByRequest.set(request, cf);
    return Object.defineProperty(request, "cf", { value: cf, configurable: true });
  },
});

export interface Run {
  readonly seed: number;
  readonly scenario: Scenario;
  /** One line for each request. */
  readonly timeline: string[];
  readonly faults: string[];
  /** The status and Cache-Status of each reply. */
  readonly replies: string[];
}

/** What a browser shows. */
interface View {
  readonly status: number;
  readonly type: string | null;
  readonly location: string | null;
  readonly text: string;
}

/** A page in a browser's cache. */
interface Copy {
  readonly view: View;
  /** The number of the request that has loaded the page. */
  readonly serial: number;
  readonly conditions: Readonly<Record<string, string>>;
}

export async function runScenario(seed: number, scenario: Scenario): Promise<Run> {
  const run: Run = { seed, scenario, timeline: [], faults: [], replies: [] };
  const time = new VirtualTime();
  const uninstall = time.install(seed);
  globalThis.Request = WorkerRequest;
  // Reports an error as a fault, so that the failure names its seed.
  await play(time, run).catch((error) => run.faults.push(`${error}`));
  globalThis.Request = NodeRequest;
  uninstall();
  return run;
}

async function play(time: VirtualTime, run: Run): Promise<void> {
  const { steps, repeated } = run.scenario;
  const browsers = new Browsers(run);
  for (const { visits, pauseMs } of steps) {
    await time.until(Promise.all(visits.map((visit) => browsers.open(visit))));
    await time.pass(pauseMs);
  }
  if (repeated.length > 0) await time.pass(PASSING_MS);
  for (const visit of repeated) {
    let isHit = false;
    for (let at = 0; at < REPEATS && !isHit; at++) {
      isHit = (await time.until(browsers.open(visit))).includes("; hit");
      await time.pass(500);
    }
    if (!isHit) run.faults.push(`a page with few inputs is no hit after ${REPEATS} requests`);
  }
}

class Browsers {
  readonly #run: Run;
  readonly #cached: ReturnType<typeof buildApp>;
  readonly #plain: ReturnType<typeof buildApp>;
  readonly #copies = new Map<number, Copy>();
  /** The versions that have got a request. */
  readonly #deployed = new Set<number>();
  /** The bindings of the requests that the handler has answered with 304. */
  readonly #notModified = new WeakSet<Bindings>();
  readonly #firstMs = Date.now();
  #serial = 0;

  constructor(run: Run) {
    const { site, options } = run.scenario;
    // A simulated deployment would take several times as long for each seed.
    const halo = createTestHalo();
    this.#run = run;
    this.#cached = buildApp(site, cache({ halo, ...options }), (env) => this.#notModified.add(env));
    this.#plain = buildApp({ ...site, delayMs: 0 });
  }

  /** Sends the request, judges what the browser then shows, and returns the Cache-Status. */
  async open(visit: Visit): Promise<string> {
    const { scenario, timeline, faults, replies } = this.#run;
    const serial = ++this.#serial;
    // Only an ETag of the body covers all inputs. With it, the visitors take turns at one browser.
    const isExact = scenario.site.validator === "ETag of the body";
    const browser = isExact ? 0 : visit.visitor;
    const copy = visit.revalidates ? this.#copies.get(browser) : undefined;
    const env = bindingsOf(visit.version);
    this.#deployed.add(visit.version);
    const response = await this.#cached.fetch(this.#requestOf(visit, serial, copy?.conditions), env);
    const received = await viewOf(response);
    const kept = response.status === 304 ? copy : undefined;
    const view = kept?.view ?? received;
    const conditions = { ...kept?.conditions, ...conditionsOf(response) };
    if (view.status === 200) this.#copies.set(browser, { view, serial: kept?.serial ?? serial, conditions });
    else this.#copies.delete(browser);

    const cacheStatus = response.headers.get("cache-status") ?? "";
    replies.push(`${response.status} ${cacheStatus}`);
    timeline.push(
      `${((Date.now() - this.#firstMs) / 1_000).toFixed(1)} s: visitor ${visit.visitor} asks version ${visit.version} ` +
        `with ${JSON.stringify(copy?.conditions ?? {})}, and gets ${response.status}, ${cacheStatus}`,
    );
    // The other validators stay the same when the address or the trace changes, so a copy shows those of its request.
    const shownSerial = kept && !isExact ? kept.serial : serial;
    const expected = await this.#plainView(visit, shownSerial);
    if (isSame(view, expected)) return cacheStatus;
    // A date names no version. So the handler may confirm an old copy, and the cache may do so for a page of all versions.
    const isByDate = kept !== undefined && !("If-None-Match" in kept.conditions);
    const mayBeOld = isOfAllVersions(view) || (isByDate && (this.#notModified.has(env) || isOfAllVersions(expected)));
    if (mayBeOld && (await this.#isOfSomeVersion(view, visit, shownSerial))) return cacheStatus;
    faults.push(`visitor ${visit.visitor} sees ${JSON.stringify(view)} instead of ${JSON.stringify(expected)}`);
    timeline.push(`FAULT: ${faults.at(-1)}`);
    return cacheStatus;
  }

  async #isOfSomeVersion(view: View, visit: Visit, serial: number): Promise<boolean> {
    for (const version of this.#deployed)
      if (isSame(view, await this.#plainView({ ...visit, version }, serial))) return true;
    return false;
  }

  async #plainView(visit: Visit, serial: number): Promise<View> {
    return viewOf(await this.#plain.fetch(this.#requestOf(visit, serial), bindingsOf(visit.version)));
  }

  #requestOf({ visitor }: Visit, serial: number, conditions?: Copy["conditions"]): Request {
    const { seed, scenario } = this.#run;
    const { country, city, headers } = scenario.site.visitors[visitor] as Visitor;
    const address = addressOf(visitor, serial);
    // Each seed has its own host, because an isolate remembers URLs.
    return new Request(`https://site-${seed}.test/`, {
      headers: { ...headers, ...conditions, "CF-Connecting-IP": address, "X-Forwarded-For": address },
      cf: { country, city },
    } as RequestInit);
  }
}

function bindingsOf(version: number): Bindings {
  const id = `${version}f3c9a2e-7b41-4d58-9e06-5a1c8d2b7f40`;
  return { CF_VERSION_METADATA: { id, tag: `${version}`, timestamp: `2024-01-0${version + 1}T00:00:00Z` } };
}

async function viewOf(response: Response): Promise<View> {
  const { status, headers } = response;
  return { status, type: headers.get("content-type"), location: headers.get("location"), text: await response.text() };
}

function conditionsOf({ headers }: Response): Record<string, string> {
  const [etag, date] = [headers.get("etag"), headers.get("last-modified")];
  return { ...(etag && { "If-None-Match": etag }), ...(date && { "If-Modified-Since": date }) };
}

/** docs/use/responses.md, "After a deployment": a successful response that is not HTML stays cached. */
function isOfAllVersions({ status, type }: View): boolean {
  return status === 200 && type === JSON_TYPE;
}

function isSame(one: View, other: View): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
