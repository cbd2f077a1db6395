// The response cache, through `httpCache`, Hono's middleware or the reverse proxy. response-rules.ts judges it.

import type { Consistency, PurgeScope } from "../../../../client/index.ts";
import type { ResponsePolicy } from "../../../../common/http/response-policy.ts";
import type { Region } from "../../../../routing/regions/region.ts";
import { locationOf } from "../../../../routing/regions/region-distance.ts";
import { Scope } from "../../../support/platform/isolate.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec } from "../call.ts";
import { boundMsOf, drawConsistency, drawOptions, drawVariant, type OptionTable } from "../draw.ts";
import { RELOADS } from "../http.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type Invalidation, isCalm, isExhausted, stampede } from "./caches.ts";
import { Origin, type Page, SITE } from "./response-origin.ts";
import { type Fetch, type Front, PageHistory, PROXY_BOUND_MS, type Reply, type Sent } from "./response-rules.ts";
import type { Workload } from "./workload.ts";

const PROXY_HOST = "www.test";
/** With an address of the visitor's own, the proxy repeats a request that gets 429. */
const VISITOR_ADDRESS = "203.0.113.9";
const POLICY: OptionTable<ResponsePolicy> = {
  ttlMs: [3_000, 60_000],
  staleWhileRevalidateMs: [20_000],
  staleIfErrorMs: [0, 20_000],
  keyHeaders: [["Referer"]],
  ignoreHeaders: [["Cookie"]],
  trustHeaders: [["Accept-Language"]],
  ignoreParams: [["ref"], ["r*"]],
  ignoreTrackingParams: [true],
  sortParams: [true],
};

export const responses = (world: World, random: SeededRandom): Workload => new Responses(world, random);

class Responses implements Workload {
  readonly #world: World;
  readonly #origin: Origin;
  readonly #front: Front;
  readonly #policy: ResponsePolicy;
  readonly #namespace: string;
  readonly #consistency: Consistency;
  readonly #isNear: boolean;
  /** The share of requests that have each optional header and parameter. */
  readonly #variety: number;
  readonly #fetches: Fetch[] = [];
  readonly #changes: Invalidation[] = [];
  /** By invocation and page. No visit asks for a page twice. */
  readonly #sent = new Map<Scope, Map<Page, Sent>>();

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#origin = new Origin(world, random.fork("origin"));
    this.#front = drawVariant<Front>(random, { fetch: 1, hono: 1, proxy: 1 });
    this.#policy = drawOptions(random, POLICY);
    this.#namespace = this.#front === "proxy" ? "proxy" : "responses";
    this.#consistency = this.#front === "proxy" ? { boundedMs: PROXY_BOUND_MS } : drawConsistency(random);
    this.#isNear = random.chance(0.6);
    this.#variety = random.pick([0, 0.02, 0.02, 0.2]);
    world.deployment.servers.set(new URL(SITE).host, (request) => this.#askOrigin(request));
    if (this.#front !== "proxy") return;
    world.deployment.setVariables({
      HALO_ORIGIN: SITE,
      HALO_ORIGIN_HOSTS: random.pick(["", PROXY_HOST]),
      HALO_ORIGIN_RULES: JSON.stringify([
        { path: "/c", bypass: true },
        { path: "/*", tags: ["site"], ...this.#policy },
      ]),
      HALO_ORIGIN_NEAR: this.#isNear ? "on" : "off",
      HALO_ORIGIN_TIMEOUT_MS: random.pick(["", "2000"]),
      HALO_ORIGIN_FALLBACK_MS: random.pick(["", "3000"]),
    });
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const { homes } = this.#world;
    const [page, home] = [random.pick(this.#origin.pages), this.#isNear ? random.pick(homes) : homes[0]];
    const get = (one: Visit) => this.#get(one, page, home);
    if (random.chance(0.9)) return random.chance(0.1) ? stampede(this.#world, visit, get) : get(visit);
    page.version++;
    const changed = random.chance(0.4) ? this.#write(visit, page, home) : this.#purge(visit, page, home);
    return changed.then(() => random.chance(0.5) && get(visit));
  }

  async audit(visit: Visit): Promise<void> {
    for (const page of this.#origin.pages) await this.#get(visit, page, this.#world.homes[0]);
  }

  judge(): void {
    const records = { fetches: this.#fetches, answers: this.#origin.answers, changes: this.#changes };
    for (const page of this.#origin.pages)
      new PageHistory(this.#world, page, this.#front, this.#policy, records).check();
  }

  #get(visit: Visit, page: Page, home: Region): Promise<unknown> {
    const { random } = visit;
    const personal = { cookie: ["u=1", "u=2"], authorization: ["Basic a", "Basic b"], referer: ["https://a.test/"] };
    const selecting = {
      "accept-language": random.pick(["en", "en", "de"]),
      ...drawOptions<Record<string, string>>(random, personal, this.#variety),
    };
    // The middleware and the proxy ignore a visitor's directives, so the rules do not learn of them.
    const areObeyed = this.#front === "fetch";
    const directives = random.chance(areObeyed ? this.#variety / 2 : 0.3) ? random.pick(RELOADS) : {};
    const headers = { ...selecting, ...(areObeyed && directives) };
    const path = this.#drawPath(random, page, this.#variety);
    const method = random.chance(this.#variety / 2) ? "HEAD" : "GET";
    const hasWaitUntil = this.#front !== "fetch" || random.chance(0.6);
    const sent: Sent = { hasReturned: false, requests: [] };
    this.#sent.set(Scope.running, (this.#sent.get(Scope.running) ?? new Map()).set(page, sent));
    return visit.call(
      this.#specOf(`${method} ${path} ${Object.values(headers)}`, home, "home"),
      () => this.#send(visit, home, path, { method, headers: { ...headers, ...directives } }, hasWaitUntil, sent),
      (call) =>
        this.#fetches.push({
          page,
          path,
          method,
          headers,
          visit,
          hasWaitUntil: hasWaitUntil || visit.edge.connection === "embedded",
          boundMs: boundMsOf(this.#consistency),
          call,
          sent,
        }),
    );
  }

  /** Notes the request for the call that has sent it. */
  #askOrigin(request: Request): Promise<Response> {
    const page = this.#origin.pageOf(request);
    const sent = page && this.#sent.get(Scope.running)?.get(page);
    const response = this.#origin.fetch(request);
    if (sent === undefined) return response;
    const noted = { isLate: sent.hasReturned, isConditional: request.headers.has("if-none-match"), isBroken: false };
    sent.requests.push(noted);
    response.catch(() => {
      noted.isBroken = !request.signal.aborted;
    });
    return response;
  }

  /** One of the URLs that the policy treats as the page's. `share`: the probability of each difference. */
  #drawPath(random: SeededRandom, { path }: Page, share: number): string {
    const { ignoreParams, ignoreTrackingParams, sortParams } = this.#policy;
    const extras = [ignoreParams && "&ref=", ignoreTrackingParams && "&utm_source="]
      .filter((name) => name && random.chance(share))
      .map((name) => `${name}${random.below(2)}`);
    const isReversed = sortParams && random.chance(share);
    return (isReversed ? path.replace(/(m=1)&(.*)/, "$2&$1") : path) + extras.join("");
  }

  async #write(visit: Visit, page: Page, home: Region): Promise<void> {
    const { random } = visit;
    const method = random.pick(["POST", "PUT", "PATCH", "DELETE"]);
    const changed = this.#drawPath(random, page, 0.6);
    const form = `/form?${random.pick(["location", "content-location"])}=${encodeURIComponent(changed)}`;
    const path = random.pick([changed, form]);
    const call = await visit.call(
      this.#specOf(`${method} ${path}`, home, "homes"),
      () => this.#send(visit, home, path, { method }, random.chance(0.6)),
      (begun) => this.#changes.push({ call: begun, homes: this.#world.homes, keys: [page.path] }),
    );
    if (!call.value?.note.includes("not-invalidated")) return;
    call.outcome = "unknown";
    if (isCalm(this.#world, call) && !isExhausted(visit))
      this.#world.violation("containment", "healthy write does not invalidate", call.label, { call });
  }

  #purge(visit: Visit, page: Page, home: Region): Promise<unknown> {
    const { random } = visit;
    type Kind = Exclude<keyof PurgeScope, "soft" | "locksAndLimits"> | "delete";
    const kind = drawVariant<Kind>(random, {
      keys: 1,
      tags: 3,
      prefixes: 1,
      all: 1,
      delete: this.#front === "proxy" ? 0 : 2,
    });
    const [key, tag] = [`halo:response:${SITE}${page.path}`, random.pick([page.tag, page.tag, "site"])];
    const soft = kind !== "delete" && random.chance(0.3);
    const scope = { [kind]: kind === "all" || [kind === "tags" ? tag : key], soft };
    // A purge of a page's key is always hard.
    const isSoft = soft && kind !== "keys";
    const covers = (one: Page) =>
      one === page || kind === "all" || (kind === "tags" && [one.tag, "site"].includes(tag));
    const keys = this.#origin.pages.filter(covers).map(({ path }) => path);
    const halo = visit.rootClient({ namespace: this.#namespace });
    const remove = () => visit.app.httpCache(halo.at(home)).delete(SITE + page.path);
    return visit.call(
      {
        ...this.#specOf(`purge ${JSON.stringify(scope)}`, home, "homes"),
        role: kind === "delete" ? "store" : "client",
        isPurge: kind !== "delete",
      },
      async () => await (kind === "delete" ? remove() : halo.purge(scope)),
      (call: Call) => this.#changes.push({ call, homes: this.#world.homes, keys, isSoft }),
    );
  }

  /** The variants of a page may be on any shard. */
  #specOf(label: string, home: Region, needs: CallSpec["needs"]): CallSpec {
    const space = { namespace: this.#namespace, home };
    return { label: `${this.#front} ${label}`, space, needs, kind: "write", role: "cache", expects: ["OriginError"] };
  }

  async #send(
    visit: Visit,
    home: Region,
    path: string,
    init: RequestInit,
    hasWaitUntil: boolean,
    sent?: Sent,
  ): Promise<Reply> {
    const site = this.#front === "proxy" ? `https://${PROXY_HOST}` : SITE;
    const request = Object.assign(new Request(site + path, init), { cf: locationOf(home) });
    if (this.#front === "proxy") request.headers.set("cf-connecting-ip", VISITOR_ADDRESS);
    const response = await this.#respond(visit, request, hasWaitUntil).finally(() => {
      if (sent !== undefined) sent.hasReturned = true;
    });
    const { status, headers } = response;
    const answer = this.#origin.answers[Number(headers.get("answer") ?? -1)];
    const isIntact = (await response.text()) === (init.method === "GET" ? answer?.body : "");
    return { id: answer?.id, note: headers.get("cache-status") ?? "", status, isIntact };
  }

  async #respond(visit: Visit, request: Request, hasWaitUntil: boolean): Promise<Response> {
    const { app, invocation } = visit;
    const { waitUntil, isolate } = invocation;
    if (this.#front === "proxy") return isolate.worker.default.fetch(request, isolate.ports.env(), { waitUntil });
    const onError = visit.onErrorOfOpenCalls();
    const halo = visit.rootClient({ namespace: this.#namespace, consistency: this.#consistency, onError });
    const options = { ...this.#policy, tags: visit.random.chance(0.5) ? ["site"] : () => ["site"] };
    if (this.#front === "fetch") {
      const cache = app.httpCache(this.#isNear ? halo.near(request) : halo);
      return cache.fetch(request, { ...options, ...(hasWaitUntil && { waitUntil }) });
    }
    return new app.Hono()
      .use(app.honoCache({ ...options, halo, near: this.#isNear }))
      .all("*", (c) => invocation.waitFor(this.#askOrigin(c.req.raw)))
      .onError((error, c) => (error.name === "OriginError" ? c.text("failed", 500) : Promise.reject(error)))
      .fetch(request, {}, { waitUntil, passThroughOnException() {}, props: {} });
  }
}
