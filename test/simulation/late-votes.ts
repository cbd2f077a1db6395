// Holds back the replies to a candidate until it has ended its round (durable/REPLICATION.md, "Late votes"). Other faults
// rarely do that: a round ends only after a refusal, or when no client has needed the candidate for a while.

import type { SeededRandom } from "../support/random.ts";
import type { Instance } from "./instance.ts";
import type { SwarmConfig } from "./swarm.ts";

/** The shortest idle time of any world, so that a storm has room for many rounds that end this way. */
const QUIESCE_AFTER_MS = 700;
/** How long the replies are held back, as a multiple of the idle time. A candidate notices that time at its next timeout. */
const HOLD_FACTOR = [1.2, 2.2] as const;
/** The links open within this time, so a vote may arrive before or after the appends of a rival. */
const SPREAD_MS = 200;
/** Otherwise the clients go on, so the other replicas may elect a leader before the votes arrive. */
const SILENCE_SHARE = 0.5;

export function withLateVotes(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const lateVotesProbability = random.between(0.4, 0.9);
  return { ...world, lateVotesProbability, timing: { ...world.timing, quiesceAfterMs: QUIESCE_AFTER_MS } };
}

/** Called when a candidate has asked for votes. `senders`: the machines that may send it messages. */
export function maybeHoldVotes({ host }: Instance, senders: readonly string[]): void {
  const { world } = host;
  const { config, faultRandom: random, loop, network } = world;
  if (!world.isStormy || config.lateVotesProbability === undefined) return;
  if (!random.chance(config.lateVotesProbability)) return;
  const untilMs = loop.nowMs + config.timing.quiesceAfterMs * random.between(...HOLD_FACTOR);
  world.coverage.count("replies to a candidate held back");
  world.note(host.name, "gets no message until", Math.round(untilMs));
  for (const sender of senders) network.clog(sender, host.name, untilMs + random.between(0, SPREAD_MS));
  if (random.chance(SILENCE_SHARE)) world.clientsSilentUntilMs = Math.max(world.clientsSilentUntilMs, untilMs);
}
