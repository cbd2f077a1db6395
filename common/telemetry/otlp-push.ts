// Pushes telemetry to a collector by OTLP over HTTP (JSON). No request waits for a push: after a reply, the caller asks
// whether a push is due, and lets it run in the background. Only one push runs at a time, with a deadline. A failed
// push is counted and dropped. That loses no metrics, because the next push has the same sums.

import { withTimeout } from "../time/in-time.ts";
import type { ReplicaTimers } from "../time/port.ts";
import type { OtlpConfig } from "./config.ts";

export const PUSH_DEADLINE_MS = 10_000;
/** Maximum size of a push. Larger ones are not sent. */
export const PUSH_BYTES_MAX = 4 * 1024 * 1024;

export type Signal = "metrics" | "traces";

export interface OtlpPushDeps {
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly timers: Pick<ReplicaTimers, "after">;
  /** The body to push. Undefined: there is nothing to push. */
  payload(signal: Signal, nowMs: number): Uint8Array | undefined;
  onResult(signal: Signal, isOk: boolean): void;
}

export class OtlpPush {
  readonly #config: OtlpConfig;
  readonly #deps: OtlpPushDeps;
  #dueMs: number | undefined;
  #isPushing = false;

  constructor(config: OtlpConfig, deps: OtlpPushDeps) {
    this.#config = config;
    this.#deps = deps;
  }

  /**
   * Starts a push if one is due; the caller keeps the promise in the background. Undefined: none is due. The first push
   * is due an interval after the first call.
   */
  maybePush(nowMs: number): Promise<void> | undefined {
    this.#dueMs ??= nowMs + this.#config.intervalMs;
    if (nowMs < this.#dueMs || this.#isPushing) return undefined;
    this.#dueMs = nowMs + this.#config.intervalMs;
    this.#isPushing = true;
    return this.push(nowMs).then(() => {
      this.#isPushing = false;
    });
  }

  /** Pushes at once. Never rejects. */
  async push(nowMs = 0): Promise<void> {
    await Promise.all([this.#push("metrics", nowMs), this.#push("traces", nowMs)]);
  }

  async #push(signal: Signal, nowMs: number): Promise<void> {
    let isOk = false;
    try {
      const body = this.#deps.payload(signal, nowMs);
      if (body === undefined) return;
      if (body.byteLength <= PUSH_BYTES_MAX) {
        isOk = await withTimeout(PUSH_DEADLINE_MS, this.#deps.timers, (abort) => this.#send(signal, body, abort));
      }
    } catch {
      // The error is not logged: its text may contain secrets.
    }
    this.#deps.onResult(signal, isOk);
  }

  async #send(signal: Signal, body: Uint8Array, abort: AbortSignal): Promise<boolean> {
    const response = await this.#deps.fetch(`${this.#config.url}/v1/${signal}`, {
      method: "POST",
      headers: { ...this.#config.headers, "Content-Type": "application/json" },
      body,
      // Following a redirect would send the token in the headers to another server.
      redirect: "manual",
      signal: abort,
    });
    await response.body?.cancel();
    return response.ok;
  }
}
