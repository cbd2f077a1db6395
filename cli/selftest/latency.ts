// Measures the latency of reads at each level, and of writes. The Worker's own figure comes from Server-Timing, so it
// does not depend on the distance to this machine.

import { type Halo, text } from "../../client/index.ts";
import type { ConsistencyName } from "../../verification/checkers/client-operation.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import type { Connection } from "./connection.ts";
import { quantile } from "./estimates.ts";
import { LEVEL_NAMES, LEVELS } from "./history.ts";

export type Request = ConsistencyName | "write";
/** Writes come first, so that reads find their keys. */
export const REQUESTS: readonly Request[] = ["write", ...LEVEL_NAMES];

export interface Timing {
  /** The time in the Worker. Absent: HALO_SERVER_TIMING is off. */
  readonly workerMs?: number | undefined;
  /** The time as seen from this machine. */
  readonly clientMs: number;
}

/**
 * The idle time before a measurement. A group becomes quiescent after 5 s by default, and its objects hibernate 10 s
 * later.
 */
export const IDLE_MS = 20_000;
const SAMPLES = 21;
/** Requests use several keys in turn, so that they reach several shards. */
const KEYS = 7;

/** The longest wait for the standbys. It is the default of HALO_STANDBY_SECONDS. */
const SYNC_WAIT_MS_MAX = 60_000;

/** Returns the time after which every standby has the writes that it lacks now. */
export function untilSyncedMs({ shards }: ClusterView): number {
  const leftMs = shards.map(({ standby }) => (standby?.behindMs ? standby.behindMsMax - standby.behindMs : 0));
  return Math.min(SYNC_WAIT_MS_MAX, Math.max(0, ...leftMs));
}

export class LatencyMeter {
  readonly #halo: Halo;
  #sent = 0;
  #workerMs: number | undefined;

  constructor(connection: Connection, namespace: string) {
    this.#halo = connection.client(namespace, {
      fetch: async (url, init) => {
        // With this header, a replica answers. A local hit would say nothing about the platform.
        const headers = { ...Object.fromEntries(new Headers(init.headers)), "Halo-Balance": "nearest" };
        const response = await connection.fetch(url, { ...init, headers });
        const found = /(?:^|, )e;dur=([\d.]+)/.exec(response.headers.get("Server-Timing") ?? "");
        this.#workerMs = found === null ? undefined : Number(found[1]);
        return response;
      },
    });
  }

  async once(request: Request): Promise<Timing> {
    const key = `latency-${this.#sent++ % KEYS}`;
    const startedMs = performance.now();
    if (request === "write") await this.#halo.set(key, "v", text);
    else await this.#halo.get(key, text, { consistency: LEVELS[request] });
    return { workerMs: this.#workerMs, clientMs: Math.round(performance.now() - startedMs) };
  }

  /** Returns the medians of requests that follow each other without a pause. */
  async warm(request: Request): Promise<Timing> {
    const timings: Timing[] = [];
    while (timings.length < SAMPLES) timings.push(await this.once(request));
    const inWorker = timings.flatMap(({ workerMs }) => workerMs ?? []);
    const atClient = timings.map(({ clientMs }) => clientMs);
    return { workerMs: inWorker.length > 0 ? quantile(inWorker, 0.5) : undefined, clientMs: quantile(atClient, 0.5) };
  }
}
