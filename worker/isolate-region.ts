// The region of the data centre that runs this isolate. No field of a request says that: with Smart Placement, both the
// coordinates and the `colo` of `request.cf` may be those of a distant visitor. So the isolate asks the trace page, in
// the background. Until it knows its region, it routes by measured latencies alone, and uses no read replica.

import { fetchColo, TRACE_URL, type TraceFetch } from "../durable/wire/stubs/trace.ts";
import { regionOfColo } from "../routing/regions/colo-regions.ts";
import { EDGE_REGION_VARIABLE, REGIONS, type Region } from "../routing/regions/region.ts";
import { readSetting, type Variables } from "../settings/read.ts";
import type { Timers } from "./shards/ports.ts";

/** The time between two requests for the trace page, until one succeeds. */
export const TRACE_RETRY_MS = 60_000;

export interface IsolateRegionPorts {
  readonly timers: Timers;
  readonly fetch: TraceFetch;
  now(): number;
  isOnCloudflare(env: Variables): boolean;
  /** Keeps the work going after the current request has ended, and handles its failure. */
  background(work: Promise<unknown>): void;
}

export class IsolateRegion {
  readonly #ports: IsolateRegionPorts;
  #region: Region | undefined;
  /**
   * The earliest time of the next attempt. A time guards the retry instead of a promise, because the platform may
   * cancel the request that asks, and its promise would never resolve.
   */
  #askAtMs = Number.NEGATIVE_INFINITY;

  constructor(ports: IsolateRegionPorts) {
    this.#ports = ports;
  }

  /** The region of this isolate, or undefined while it is unknown. Once known, it never changes. */
  get known(): Region | undefined {
    return this.#region;
  }

  /** Begins to look for the region, if that is due. Call it in each request. It neither waits nor throws. */
  learn(env: Variables): void {
    if (this.#askAtMs === Number.POSITIVE_INFINITY) return;
    const nowMs = this.#ports.now();
    if (nowMs < this.#askAtMs) return;
    this.#askAtMs = nowMs + TRACE_RETRY_MS;
    this.#ports.background(this.#find(env));
  }

  /** Asks the trace page now, for `selftest --probe`. It does not change `known`. */
  async findColo(env: Variables): Promise<{ hasAsked: boolean; colo?: string | undefined }> {
    const url = this.#traceUrl(env);
    if (url === undefined) return { hasAsked: false };
    return { hasAsked: true, colo: await fetchColo(url, this.#ports.fetch, this.#ports.timers) };
  }

  async #find(env: Variables): Promise<void> {
    const local = REGIONS.find((region) => region === (env as Record<string, unknown>)[EDGE_REGION_VARIABLE]);
    const url = local === undefined ? this.#traceUrl(env) : undefined;
    if (url === undefined) return this.#settle(local);
    const colo = await fetchColo(url, this.#ports.fetch, this.#ports.timers);
    if (colo !== undefined) this.#settle(regionOfColo(colo));
  }

  /** Returns the URL of the trace page. Outside Cloudflare, there is none unless HALO_COLO_URL names one. */
  #traceUrl(env: Variables): string | undefined {
    const read = readSetting("HALO_COLO_URL", env.HALO_COLO_URL);
    const configured = read.ok ? (read.value as string | undefined) : undefined;
    return configured ?? (this.#ports.isOnCloudflare(env) ? TRACE_URL : undefined);
  }

  #settle(region: Region | undefined): void {
    this.#region = region;
    this.#askAtMs = Number.POSITIVE_INFINITY;
  }
}
