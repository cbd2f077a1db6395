// Draws a Hono application, its visitors, and their requests across deployments and rollbacks.

import { SeededRandom } from "../../support/random.ts";
import { ACTIONS, type Outcome, type Page, type Site, VALIDATORS, VARIABLES, type Visitor } from "./hono-app.ts";

export interface Visit {
  /** A position in the site's visitors. */
  readonly visitor: number;
  /** The version that serves the request, as a position in the site's pages. */
  readonly version: number;
  /** Whether the browser sends the validators of its copy. */
  readonly revalidates: boolean;
}

export interface Step {
  /** These requests begin at the same time. */
  readonly visits: readonly Visit[];
  readonly pauseMs: number;
}

export interface Scenario {
  readonly site: Site;
  /** The options of `cache()`. */
  readonly options: { ignoreHeaders: string[]; keyHeaders: string[]; staleWhileRevalidateMs: number };
  readonly steps: readonly Step[];
  /** The requests that must become hits after the steps, if they are repeated. */
  readonly repeated: readonly Visit[];
}

const STEPS = 30;
const VERSIONS = 3;
const VISITORS = 4;

/** Each list has values that a digest could confuse. Undefined: the variable is not set. */
const VALUES: readonly (readonly unknown[])[] = [
  ["ada", "bob", undefined],
  [1, "1", 2],
  [null, undefined, "null", "undefined"],
  ["", 0, false, null],
  [true, "true", false],
  [new Date(1), new Date(2), new Date(1).toJSON(), 1],
  [{ name: "ada" }, { name: "bob" }, { id: "ada" }, {}],
  [{ team: { roles: ["a"] } }, { team: { roles: ["b"] } }, { team: null }],
  [["a", "b"], ["a,b"], ["b", "a"], { 0: "a", 1: "b" }],
];
const KEYED_HEADER = "Accept-Language";
/** The cache ignores this header unless Vary names it. */
const BROWSER_HEADER = "Sec-CH-Prefers-Color-Scheme";
const STORED: readonly Outcome[] = ["html", "html", "html", "html", "html", "json", "json", "301", "302", "404"];
/** The cache may pass a URL that has answered with one of these. */
const FAILURES: readonly Outcome[] = ["403", "410", "503", "throw"];

export function drawScenario(seed: number): Scenario {
  const random = new SeededRandom(seed, "hono transparency");
  // The lengths of the lists have no common factor, so the seeds go through their combinations in turn.
  const inTurn = <T>(list: readonly T[]) => list[seed % list.length] as T;
  const vary = inTurn([[], [], [KEYED_HEADER], [BROWSER_HEADER], [KEYED_HEADER, BROWSER_HEADER]]);
  const site: Site = {
    hono: inTurn([4, 5] as const),
    pages: drawPages(random),
    visitors: drawVisitors(random, vary),
    vary,
    validator: inTurn(Object.keys(VALIDATORS) as Site["validator"][]),
    evaluates: inTurn(["never", "before reading", "after reading"] as const),
    hasLogger: random.chance(0.4),
    delayMs: random.pick([0, 5, 200]),
  };
  const options = {
    ignoreHeaders: ["Cookie"],
    keyHeaders: random.pick([[], [], [], ["CF-IPCity"], ["CF-IPCountry"]]),
    staleWhileRevalidateMs: random.pick([0, 20_000]),
  };
  const steps = drawSteps(random);
  const drawRepeated = () => ({ visitor: random.below(VISITORS), version: random.below(VERSIONS), revalidates: false });
  return { site, options, steps, repeated: mustHit(site, options.keyHeaders) ? [drawRepeated(), drawRepeated()] : [] };
}

/** Whether all versions of the page may be stored, and read only inputs that a visitor's requests have in common. */
function mustHit({ pages, hasLogger }: Site, keyHeaders: readonly string[]): boolean {
  const isShared = (action: string) => !(action in ACTIONS.unshared) || keyHeaders.includes(action);
  return pages.every(({ first, branches, late }) => {
    // While a stream is open, the cache cannot tell the logger's reads from those of the stream.
    if (late && (late.length > 0 || hasLogger)) return false;
    return branches.every(({ actions, outcome }) => STORED.includes(outcome) && [...first, ...actions].every(isShared));
  });
}

function drawPages(random: SeededRandom): Page[] {
  const { version, variable, country, exempt, unshared } = ACTIONS;
  const kinds = [version, variable, variable, variable, country, country, exempt];
  if (random.chance(0.3)) kinds.push(unshared, unshared);
  const outcomes = random.chance(0.25) ? [...STORED, ...FAILURES] : STORED;
  const streamShare = random.pick([0, 0, 0.7]);
  const drawActions = () => Array.from({ length: random.below(3) }, () => random.pick(Object.keys(random.pick(kinds))));
  const drawBranch = () => ({
    actions: [...drawActions(), ...(random.chance(0.6) ? ["version"] : [])],
    outcome: random.pick(outcomes),
  });
  const drawPage = (): Page => ({
    first: drawActions(),
    branches: Array.from({ length: random.pick([1, 2]) }, drawBranch),
    late: random.chance(streamShare) ? drawActions() : undefined,
  });
  // Many deployments leave the handler as it is.
  const usual = drawPage();
  return Array.from({ length: VERSIONS }, () => (random.chance(0.6) ? usual : drawPage()));
}

/** The visitors have few values for each input, so that they often share a variant. */
function drawVisitors(random: SeededRandom, vary: readonly string[]): Visitor[] {
  const values = VARIABLES.map((name) => [name, random.pick(VALUES)] as const);
  // A zone can turn off the location's headers. Its requests still have `cf`.
  const hasLocationHeaders = random.chance(0.8);
  // docs/use/responses/cache-key.md: with an ignored cookie, even a URL's first request lacks the browser's headers.
  const cookieShare = vary.includes(BROWSER_HEADER) ? 0 : random.pick([0, 0.5, 1]);
  return Array.from({ length: VISITORS }, (_, at) => {
    const [country, city] = [random.pick(["US", "DE"]), random.pick(["Berlin", "Hanover"])];
    const variables = values.map(([name, list]) => [name, random.pick(list)]);
    const headers = {
      ...Object.fromEntries(vary.map((name) => [name, random.pick(["a", "a", "b"])])),
      ...(hasLocationHeaders && { "CF-IPCountry": country, "CF-IPCity": city }),
      ...(random.chance(cookieShare) && { Cookie: `session=${at}` }),
    };
    return { country, city, headers, variables: Object.fromEntries(variables.filter(([, one]) => one !== undefined)) };
  });
}

function drawSteps(random: SeededRandom): Step[] {
  let [previous, current] = [0, 0];
  // During a gradual deployment, the previous version serves some of the requests.
  const previousShare = random.pick([0, 0.3]);
  const drawVisit = () => ({
    visitor: random.below(VISITORS),
    version: random.chance(previousShare) ? previous : current,
    revalidates: random.chance(0.5),
  });
  return Array.from({ length: STEPS }, () => {
    if (random.chance(0.2)) [previous, current] = [current, random.below(VERSIONS)];
    const visits = Array.from({ length: random.pick([1, 1, 3]) }, drawVisit);
    return { visits, pauseMs: random.chance(0.12) ? random.pick([22_000, 22_000, 125_000]) : 500 };
  });
}
