// What the keys of `npm start` do, and the report that the terminal and the console show.

import type { SampleReport, SampleStep } from "../../console/src/sample-report.ts";
import type { RegionCluster } from "../local/supervisor.ts";
import { showFailover } from "./failover.ts";
import { SAMPLE_NAMESPACE, type SampleTraffic } from "./sample-traffic.ts";

/** The report keeps this many steps, which is enough for one failover. */
const STEPS_MAX = 8;

export interface ControlsParts {
  /** Undefined: the cluster runs in one process. */
  readonly processes: RegionCluster | undefined;
  readonly traffic: SampleTraffic;
  readonly onStep: (step: SampleStep) => void;
}

export class Controls {
  readonly #parts: ControlsParts;
  readonly #closed = new AbortController();
  #steps: readonly SampleStep[] = [];
  /** The failover in progress. It never rejects. */
  #failover: Promise<void> | undefined;

  constructor(parts: ControlsParts) {
    this.#parts = parts;
  }

  get report(): SampleReport {
    return { ...this.#parts.traffic.figures, steps: this.#steps };
  }

  /** The line of the footer that says what the keys can do now. */
  get keys(): string {
    const { processes, traffic } = this.#parts;
    if (this.#failover !== undefined) return "A failover is in progress.   [x] exit";
    const kill = processes === undefined ? "" : "[k] kill the leader   ";
    return `[t] ${traffic.isRunning ? "stop" : "start"} sample traffic   ${kill}[x] exit`;
  }

  /** Starts or stops the sample traffic. Does nothing during a failover, which needs the traffic. */
  toggleTraffic(): void {
    const { traffic } = this.#parts;
    if (this.#failover !== undefined) return;
    if (traffic.isRunning) {
      void traffic.stop();
      this.#note("traffic", "Stopped the sample traffic.");
    } else {
      traffic.start();
      this.#note("traffic", `Started sample traffic in the namespace "${SAMPLE_NAMESPACE}".`);
    }
  }

  /**
   * Starts a failover, and the sample traffic if that is not running. Does nothing during another failover, so that a
   * majority always survives.
   */
  killLeader(): void {
    const { processes: cluster, traffic } = this.#parts;
    const { signal } = this.#closed;
    if (this.#failover !== undefined) return;
    if (cluster === undefined) {
      this.#note("error", "All replicas run in one process, so the leader cannot be killed alone.");
      return;
    }
    if (!traffic.isRunning) this.toggleTraffic();
    this.#failover = showFailover({ cluster, traffic, signal, report: (kind, text) => this.#note(kind, text) })
      .catch((error: unknown) => {
        // Keeps only the first line of the message, because the later lines repeat the log.
        const [reason] = (error instanceof Error ? error.message : String(error)).split("\n");
        if (!signal.aborted) this.#note("error", `The failover did not finish: ${reason}`);
      })
      .finally(() => {
        this.#failover = undefined;
      });
  }

  /**
   * Stops the traffic, aborts a running failover, and waits for both to end. Otherwise a process that the failover is
   * restarting would outlive the cluster's `stop`.
   */
  async close(): Promise<void> {
    this.#closed.abort();
    await Promise.all([this.#failover, this.#parts.traffic.stop()]);
  }

  #note(kind: SampleStep["kind"], text: string): void {
    const step = { recordedAt: Date.now(), kind, text };
    this.#steps = [...this.#steps, step].slice(-STEPS_MAX);
    this.#parts.onStep(step);
  }
}
