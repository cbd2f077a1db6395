// The application of the incident drill, and the record of what it and its operator see.

import type { GetOrSetOptions, Halo, HaloError } from "../../../client/index.ts";
import type { Region } from "../../../routing/regions/region.ts";
import type { Variables } from "../../support/platform/deployment.ts";
import type { Invocation } from "../../support/platform/edge-isolate.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

/** The drill's keys, values and lock names contain this text, so that a test finds them in a log line. */
export const SECRET = "s3cret";
export const KEY = `${SECRET}:key`;
export const TTL = { ttlMs: 60_000 };

/** After this many writes, the isolate knows the shard's leader and its usual round trip. */
const WARM_UP_WRITES = 25;

export interface Scene {
  readonly variables?: Variables;
  /** The application's region. Default: the home. */
  readonly region?: Region;
  /** Runs before the first request. */
  prepare?(cluster: Cluster): void;
  /** Causes the incident in a cluster that is warm. */
  run(drill: Drill, cluster: Cluster): Promise<unknown>;
}

/** One request of the application. It returns a short text about its result. */
export type Work = (halo: Halo, invocation: Invocation) => Promise<string>;
type Loaded = Awaited<ReturnType<Halo["getOrSetEntry"]>>;

interface Visits {
  /** Default: 4. */
  readonly count?: number;
  readonly headersOf?: (visit: number) => Record<string, string>;
}

/** An application as `init` sets it up: each isolate has the embedded client without options. */
export class Drill {
  /** What the application's requests have returned, or the slugs of their errors. */
  readonly results: string[] = [];
  readonly #cluster: Cluster;
  readonly #region: Region;
  readonly #clients = new WeakMap<object, Halo>();
  #logStart = 0;
  #leader = "";

  constructor(cluster: Cluster, region = cluster.deployment.home) {
    this.#cluster = cluster;
    this.#region = region;
  }

  /** Halo's log since the incident began. */
  get log(): readonly string[] {
    return this.#cluster.deployment.log.slice(this.#logStart);
  }

  /** The replica that led the shard when the warm-up ended. */
  get leader() {
    return this.#cluster.operator.object(this.#leader);
  }

  get replicas() {
    return [...this.#cluster.deployment.objects.values()].filter(({ name }) => /:s\d+:r\d+:/.test(name));
  }

  async warmUp(): Promise<void> {
    const { deployment } = this.#cluster;
    deployment.onCall = ({ from, to, args }) => {
      if (from === "edge" && args[0] === "write") this.#leader = to;
    };
    for (let at = 0; at < WARM_UP_WRITES; at++) await this.write("warm");
    deployment.onCall = () => undefined;
  }

  /** Forgets the log and the results so far. */
  begin(): void {
    this.#logStart = this.#cluster.deployment.log.length;
    this.results.length = 0;
  }

  isolate(number = 1) {
    const edge = this.#cluster.deployment.edge(this.#region, number);
    const halo = this.#clients.get(edge) ?? new edge.worker.application.Halo({ binding: edge.worker.embedded });
    this.#clients.set(edge, halo);
    return { edge, halo };
  }

  async request(work: Work, isolate = 1): Promise<void> {
    const { edge, halo } = this.isolate(isolate);
    const result = this.#cluster.time.until(edge.invoke((invocation) => work(halo, invocation)));
    this.results.push(await result.catch((error: HaloError) => `throws ${error.slug ?? error}`));
  }

  write(key = KEY, isolate = 1): Promise<void> {
    return this.request((halo) => halo.set(key, SECRET).then(() => "written"), isolate);
  }

  /** Gets KEY with a loader that takes `ms`. */
  load(ms: number, options: GetOrSetOptions = TTL, isolate = 1): Promise<void> {
    const work: Work = (halo, invocation) => sourceOf(halo.getOrSetEntry(KEY, this.origin(invocation, ms), options));
    return this.request(work, isolate);
  }

  /** Returns a function that answers after `ms`. */
  origin(invocation: Invocation, ms: number): () => Promise<string> {
    return () => invocation.waitFor(new Promise((resolve) => this.#cluster.time.after(ms, () => resolve(SECRET))));
  }

  /** Visits a page behind Hono's middleware. Each result is a `Cache-Status` header. */
  async visit(render: (invocation: Invocation) => Promise<Response>, { count = 4, headersOf }: Visits = {}) {
    const { edge, halo } = this.isolate();
    const { Hono, honoCache } = edge.worker.application;
    const app = new Hono<{ Bindings: Invocation }>();
    app.use("*", honoCache({ halo, ...TTL }));
    app.get("*", (c) => render(c.env));
    for (let visit = 0; visit < count; visit++) {
      await this.request(async (_, invocation) => {
        const context = { waitUntil: invocation.waitUntil, passThroughOnException() {}, props: {} };
        const request = new Request(`https://shop.test/${SECRET}`, { headers: headersOf?.(visit) ?? {} });
        const response = await app.fetch(request, invocation, context);
        await response.arrayBuffer();
        return response.headers.get("Cache-Status") ?? "no header";
      });
      await this.#cluster.time.pass(500);
    }
  }
}

/** Says where the value came from, and why it was not stored. */
export async function sourceOf(loaded: Promise<Loaded>): Promise<string> {
  const { source, storeError } = await loaded;
  return storeError === undefined ? source : `${source}: ${storeError.slug}`;
}

/** Plays a scene in a cluster with the default settings. */
export function play(scene: Scene): Promise<Pick<Drill, "log" | "results">> {
  return withCluster({ HALO_SHARDS: "1-64", ...scene.variables }, async (cluster) => {
    const drill = new Drill(cluster, scene.region);
    scene.prepare?.(cluster);
    await drill.warmUp();
    drill.begin();
    await scene.run(drill, cluster);
    // Work in the background may still log.
    await cluster.time.pass(1_000);
    return { log: drill.log, results: drill.results };
  });
}
