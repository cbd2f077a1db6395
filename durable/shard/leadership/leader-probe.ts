// Checks a leader that an edge reports as silent. The edge may be far away or have a broken link, so its report alone
// is not enough to depose the leader. Platform-free.

import { inTime } from "../../../common/time/in-time.ts";
import { LatencyEstimator } from "../../../routing/health/latency-estimator.ts";
import { regionRoundTripMs } from "../../../routing/regions/region-distance.ts";
import { memberId } from "../../../routing/topology/replica-name.ts";
import type { SuspectRequest } from "../../wire/protocol.ts";
import type { Options, Ports } from "../replica-options.ts";
import type { Services } from "../services.ts";

/**
 * The shortest time to wait for a leader's answer. It is longer than a pause for garbage collection, and than the start
 * of a hibernated object.
 */
export const ANSWER_MS_MIN = 250;
/** The shortest time to wait if an edge's call has already timed out, which rules out a short pause. */
const SECOND_ANSWER_MS_MIN = 150;

interface Probe {
  readonly leader: string;
  readonly answers: LatencyEstimator;
  /**
   * The result of the ping under way: whether the leader is missing. Further reports about the leader wait for this
   * result.
   */
  isMissing: Promise<boolean> | undefined;
}

type LeaderProbeDeps = Options<"region" | "shard" | "timing"> &
  Ports<"ownership" | "timers" | "transport"> &
  Services<"core">;

export class LeaderProbe {
  readonly #deps: LeaderProbeDeps;
  /** The leader that was pinged last. */
  #last: Probe | undefined;

  constructor(deps: LeaderProbeDeps) {
    this.#deps = deps;
  }

  /** Whether this replica, too, gets no answer from the leader. */
  async misses(leader: string, evidence: SuspectRequest["evidence"]): Promise<boolean> {
    const { core, options, ports } = this.#deps;
    const heardMs = core.status.leaderClock?.receivedMs ?? Number.NEGATIVE_INFINITY;
    // The edge has waited for longer than this without an answer, so a leader that this replica has heard recently is
    // only busy.
    const isHeard = core.status.leader === leader && ports.timers.now() - heardMs < 2 * options.timing.heartbeatMs;
    if (evidence === "silent" && isHeard) return false;
    if (this.#last?.leader !== leader) {
      const answers = new LatencyEstimator(SECOND_ANSWER_MS_MIN, this.#distanceMs(leader));
      this.#last = { leader, answers, isMissing: undefined };
    }
    const asked = this.#last;
    asked.isMissing ??= this.#ask(asked, evidence === "silent" ? 0 : ANSWER_MS_MIN).finally(() => {
      asked.isMissing = undefined;
    });
    return asked.isMissing;
  }

  async #ask({ leader, answers }: Probe, leastMs: number): Promise<boolean> {
    const { core, ports } = this.#deps;
    const { timers, transport } = ports;
    const startedMs = timers.now();
    // A late answer still shows how far away the leader is.
    const answered = transport.ping(leader).then((pong) => {
      answers.onReply(timers.now() - startedMs, timers.now());
      return pong;
    });
    const pong = await inTime(answered, Math.max(leastMs, answers.timeoutMs(startedMs)), timers);
    // A leader that found its storage damaged answers, but will not lead again.
    const isMissing = pong === undefined || pong.hasLostEntries === true;
    // Any message since the ping shows that there is a leader, even if a new one sent it.
    return isMissing && core.status.heardMs <= startedMs;
  }

  #distanceMs(leader: string): number {
    const { options, ports } = this.#deps;
    const placed = ports.ownership.placed(options.shard).find((replica) => memberId(replica) === leader);
    return placed === undefined ? 0 : regionRoundTripMs(options.region, placed.region);
  }
}
