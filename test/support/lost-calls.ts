// The loss of calls between objects, as both simulators draw it, and the promise of docs/understand/failover.md for it.

import type { CutMode, Network } from "./network.ts";
import type { SeededRandom } from "./random.ts";

/** After a loss of up to LOSS_MS_MAX, a shard works within RECOVERY_MS_MAX once a majority is connected again. */
export const LOSS_MS_MAX = 60_000;
export const RECOVERY_MS_MAX = 5_000;

/** Cuts the links between the machines. Returns the function that restores them. */
export function cutLinks(
  network: Network,
  machines: readonly string[],
  isCut: (from: string, to: string) => boolean = () => true,
  mode: CutMode = "silent",
): () => void {
  const ends = machines.flatMap((from) =>
    machines.filter((to) => to !== from && isCut(from, to)).map((to) => network.cut(from, to, mode)),
  );
  return () => {
    for (const end of ends) end();
  };
}

/**
 * Loses the messages of all or most links between the objects. `reconnect` ends that for a majority of the voters at least,
 * and returns the function that restores the remaining links.
 */
export function beginLoss(
  network: Network,
  random: SeededRandom,
  objects: readonly string[],
  voters: readonly string[],
) {
  const share = random.pick([1, 1, 0.7]);
  const end = cutLinks(network, objects, () => random.chance(share));
  const away = random.shuffled(voters).slice(0, random.below(Math.ceil(voters.length / 2)));
  const reconnect = () => {
    end();
    const isAway = (...ends: string[]) => ends.some((name) => away.includes(name));
    return cutLinks(network, objects, isAway, random.pick(["silent", "refusing"]));
  };
  return { ms: random.chance(0.2) ? LOSS_MS_MAX : random.logarithmic(500, LOSS_MS_MAX), away, reconnect };
}
