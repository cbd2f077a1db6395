// Faults of relays. Deployments, partitions and the faults of a whole region also reach them.

import { isRelay } from "../../../support/platform/deployment.ts";
import { cut, machinesOf, NETWORK_FAULTS } from "./network.ts";
import { makeFaulty, OBJECT_FAULTS } from "./objects.ts";
import { type Fault, namesOf, type Strike } from "./strike.ts";

/** Calls to the relay fail at once, so its edges lose no time. */
const DEATHS: readonly Fault[] = [OBJECT_FAULTS.crash, OBJECT_FAULTS.crash, OBJECT_FAULTS.evict];

/** Its edges may have to wait until they give up on it, or ask a second relay. */
const DELAYS: readonly Fault[] = [
  OBJECT_FAULTS.freeze,
  OBJECT_FAULTS.freeze,
  OBJECT_FAULTS.zombie,
  OBJECT_FAULTS.overload,
  OBJECT_FAULTS.slow,
  NETWORK_FAULTS.edge_route,
  (strike) => makeFaulty(strike, { incoming: lossOf(strike) }),
  (strike) => makeFaulty(strike, { outgoing: lossOf(strike) }),
  (strike) => cut(strike, [strike.victim.name], machinesOf(strike.world), strike.random.pick(["both", "outgoing"])),
  (strike) => cut(strike, [strike.victim.name], namesOf(strike.world.objects), "both"),
];

export const RELAY_FAULTS = {
  dead_relay: (strike) => strikeRelay(strike, DEATHS),
  slow_relay: (strike) => strikeRelay(strike, DELAYS),
} satisfies Record<string, Fault>;

const lossOf = ({ random }: Strike) => random.pick(["fail", "hang"] as const);

/** Prefers a relay that is awake. Two slow relays would fail a call, so the other one of its region must not be slow. */
function strikeRelay(strike: Strike, faults: readonly Fault[]): unknown {
  const { world, random } = strike;
  const active = world.health.during(world.nowMs, world.nowMs);
  const slow = world.objects.filter(({ name }) =>
    active.some(({ kind, machines }) => kind === "slow_relay" && machines.includes(name)),
  );
  const relays = random.shuffled(
    world.objects.filter(
      (one) => isRelay(one.name) && !slow.some((other) => other !== one && other.region === one.region),
    ),
  );
  const victim = relays.find(({ isInMemory }) => isInMemory) ?? relays[0];
  return victim && random.pick(faults)({ ...strike, victim });
}
