// Pure. What one isolate knows of the replicas that it asks: requests in flight and measured latencies. The shard
// client writes it and the balancing policies read it. Isolates do not share it.
//
// There are two latencies. The average of recent answers tells how far away a replica is. The peak tells how it is
// doing: a slow answer raises it at once, and it falls with time (Finagle's "peak EWMA"). So a replica that becomes
// slow is avoided after one slow answer instead of ten.

/** Share of the newest sample in the average. About the last ten requests count. */
export const LATENCY_SMOOTHING = 0.2;

/** Time in which the peak latency falls about two thirds of the way to the latency of newer answers. */
export const PEAK_DECAY_MS = 5_000;

/**
 * How long a measurement is valid. After that, the latency counts as unknown. So a replica that was slow once is tried
 * again, although the policies prefer the others.
 */
export const LATENCY_VALID_MS = 10_000;

/**
 * Requests in flight are counted by periods of this length. A request that never ends counts until the end of the
 * period after the one in which it began. This happens if a client disconnects: the runtime then drops its request
 * without notice. No other request takes that long.
 */
export const IN_FLIGHT_PERIOD_MS = 5_000;

interface Load {
  period: number;
  inFlightNow: number;
  inFlightBefore: number;
  latencyMs: number;
  peakMs: number;
  measuredMs: number;
}

export class ReplicaLoads {
  readonly #loads = new Map<string, Load>();

  begin(name: string, nowMs: number): void {
    this.#inPeriod(name, nowMs).inFlightNow += 1;
  }

  /** Notes that a request has ended. `latencyMs`: absent if the request got no answer. */
  end(name: string, startedMs: number, nowMs: number, latencyMs?: number): void {
    const load = this.#inPeriod(name, nowMs);
    const age = load.period - periodOf(startedMs);
    if (age === 0) load.inFlightNow = Math.max(0, load.inFlightNow - 1);
    else if (age === 1) load.inFlightBefore = Math.max(0, load.inFlightBefore - 1);
    if (latencyMs === undefined) return;
    const sinceMs = nowMs - load.measuredMs;
    const isFirst = sinceMs > LATENCY_VALID_MS;
    load.latencyMs = isFirst ? latencyMs : load.latencyMs + LATENCY_SMOOTHING * (latencyMs - load.latencyMs);
    load.peakMs =
      isFirst || latencyMs >= load.peakMs
        ? latencyMs
        : latencyMs + (load.peakMs - latencyMs) * Math.exp(-sinceMs / PEAK_DECAY_MS);
    load.measuredMs = nowMs;
  }

  /**
   * Notes that the caller no longer waits for this request. Its latency would have been at least the time until now.
   */
  abandon(name: string, startedMs: number, nowMs: number): void {
    const waitedMs = nowMs - startedMs;
    const isNews = waitedMs > (this.peakMs(name, nowMs) ?? 0);
    this.end(name, startedMs, nowMs, isNews ? waitedMs : undefined);
  }

  inFlight(name: string, nowMs: number): number {
    const load = this.#loads.get(name);
    if (load === undefined) return 0;
    const age = periodOf(nowMs) - load.period;
    return age <= 0 ? load.inFlightNow + load.inFlightBefore : age === 1 ? load.inFlightNow : 0;
  }

  /** Average latency in milliseconds. Undefined if there is no recent measurement. */
  latencyMs(name: string, nowMs: number): number | undefined {
    return this.#measured(name, nowMs)?.latencyMs;
  }

  /** Peak latency in milliseconds. Undefined if there is no recent measurement. */
  peakMs(name: string, nowMs: number): number | undefined {
    return this.#measured(name, nowMs)?.peakMs;
  }

  /** Forgets all replicas except these. Must be called with the names in each new topology, to bound the memory. */
  retain(names: ReadonlySet<string>): void {
    for (const name of this.#loads.keys()) if (!names.has(name)) this.#loads.delete(name);
  }

  #measured(name: string, nowMs: number): Load | undefined {
    const load = this.#loads.get(name);
    return load === undefined || nowMs - load.measuredMs > LATENCY_VALID_MS ? undefined : load;
  }

  #inPeriod(name: string, nowMs: number): Load {
    let load = this.#loads.get(name);
    if (load === undefined) {
      load = {
        period: periodOf(nowMs),
        inFlightNow: 0,
        inFlightBefore: 0,
        latencyMs: 0,
        peakMs: 0,
        measuredMs: Number.NEGATIVE_INFINITY,
      };
      this.#loads.set(name, load);
    }
    const age = periodOf(nowMs) - load.period;
    if (age > 0) {
      load.inFlightBefore = age === 1 ? load.inFlightNow : 0;
      load.inFlightNow = 0;
      load.period += age;
    }
    return load;
  }
}

function periodOf(nowMs: number): number {
  return Math.floor(nowMs / IN_FLIGHT_PERIOD_MS);
}
