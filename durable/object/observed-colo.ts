// The data centre in which an object runs. It is kept in memory only: the platform relocates an object by starting a
// new instance.

import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { fetchColo, TRACE_DEADLINE_MS, type TraceFetch } from "../wire/stubs/trace.ts";

/** Number of failed requests after which the object stops trying. */
const ATTEMPTS_MAX = 3;

export class ObservedColo {
  readonly #url: () => string | undefined;
  readonly #fetch: TraceFetch;
  readonly #timers: Pick<ReplicaTimers, "after">;
  #colo: string | undefined;
  #attempts = 0;
  #asking: Promise<void> | undefined;

  /**
   * `url` returns the address of a page with lines of the form `name=value`, one of them `colo`. If it returns
   * undefined, no request is made.
   */
  constructor(url: () => string | undefined, request: TraceFetch, timers: Pick<ReplicaTimers, "after">) {
    this.#url = url;
    this.#fetch = request;
    this.#timers = timers;
  }

  /** Code of the data centre. Undefined: not known yet. */
  get known(): string | undefined {
    return this.#colo;
  }

  /** Requests the page unless the code is known, and waits at most `waitMs` for it. The request continues after that. */
  async find(waitMs = TRACE_DEADLINE_MS): Promise<void> {
    const isDue = this.#colo === undefined && this.#asking === undefined && this.#attempts < ATTEMPTS_MAX;
    const url = isDue ? this.#url() : undefined;
    if (url !== undefined) this.#asking = this.#ask(url);
    if (this.#asking !== undefined) await inTime(this.#asking, waitMs, this.#timers);
  }

  /** Never rejects. After a failure, the next call of `find` tries again. */
  async #ask(url: string): Promise<void> {
    this.#attempts += 1;
    this.#colo = await fetchColo(url, this.#fetch, this.#timers);
    this.#asking = undefined;
  }
}
