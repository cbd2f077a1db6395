// Finds the data centre in which an object runs. The platform places an object when it is created, and does not report
// where. But some pages name the data centre of their caller. The object requests such a page when `known(true)` is
// called, until one request has succeeded. Without HALO_COLO_URL it requests nothing.

import { withTimeout } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";

/** Maximum length of the page. A longer page is ignored: the expected one has a few lines. */
const TRACE_CHARS_MAX = 4_096;
const DEADLINE_MS = 2_000;
/** Number of failed requests after which the object stops trying. */
const ATTEMPTS_MAX = 3;

export class ObservedColo {
  readonly #url: string | undefined;
  readonly #fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly #timers: Pick<ReplicaTimers, "after">;
  #colo: string | undefined;
  #attempts = 0;
  #isAsking = false;

  /**
   * `url`: a page with lines of the form `name=value`, one of them `colo`, like `/cdn-cgi/trace`. Undefined: never ask.
   */
  constructor(
    url: string | undefined,
    request: (url: string, init: RequestInit) => Promise<Response>,
    timers: Pick<ReplicaTimers, "after">,
  ) {
    this.#url = url;
    this.#fetch = request;
    this.#timers = timers;
  }

  /**
   * Code of the data centre. Undefined: not known yet. `asks`: if the code is not known, this starts a request for it,
   * and a later call returns the result.
   */
  known(asks: boolean): string | undefined {
    const isDue = asks && this.#colo === undefined && !this.#isAsking && this.#attempts < ATTEMPTS_MAX;
    if (isDue && this.#url !== undefined) void this.#ask(this.#url);
    return this.#colo;
  }

  /** Requests the page in the background. Failures have no effect. */
  async #ask(url: string): Promise<void> {
    this.#attempts += 1;
    this.#isAsking = true;
    try {
      const text = await withTimeout(DEADLINE_MS, this.#timers, async (signal) => {
        const response = await this.#fetch(url, { signal, redirect: "manual" });
        return response.ok ? response.text() : "";
      });
      this.#colo = text.length > TRACE_CHARS_MAX ? undefined : coloIn(text);
    } catch {
      // The next call of `known` tries again.
    } finally {
      this.#isAsking = false;
    }
  }
}

/** Finds a line like `colo=AMS`. */
export function coloIn(trace: string): string | undefined {
  return /^colo=([A-Z]{3})\r?$/m.exec(trace)?.[1];
}
