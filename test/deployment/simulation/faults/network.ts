// Faults of the network, and the errors with which the platform turns calls away.

import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";
import { connectionLost, overloaded } from "../../../simulation/call-errors.ts";
import type { CutMode } from "../../../simulation/network.ts";
import { type ObjectCall, ORIGIN } from "../../../support/platform/deployment.ts";
import { drawVariant } from "../draw.ts";
import type { World } from "../world.ts";
import { type Fault, namesOf, type Strike } from "./strike.ts";

const edgesOf = ({ edges }: World) => edges.map(({ machine }) => machine);
const machinesOf = (world: World) => [...namesOf(world.objects), ...edgesOf(world)];

export const NETWORK_FAULTS = {
  partition(strike) {
    const { world, random, victim, voters } = strike;
    const minority = namesOf(voters.slice(0, Math.max(1, Math.floor((voters.length - 1) / 2))));
    const some = machinesOf(world).filter(() => random.chance(0.3));
    cut(strike, random.pick([[victim.name], minority, some]), machinesOf(world), "both");
  },
  one_way_cut(strike) {
    cut(strike, [strike.victim.name], machinesOf(strike.world), strike.random.pick(["outgoing", "incoming"]));
  },
  /** Only the edges still reach the object. */
  estrange: (strike) => cut(strike, [strike.victim.name], namesOf(strike.world.objects), "both"),
  /** One machine, or all edges, cannot reach the object. */
  route(strike) {
    const { world, random, victim } = strike;
    const others = random.pick([edgesOf(world), [random.pick(edgesOf(world))], [random.pick(machinesOf(world))]]);
    cut(strike, [victim.name], others, random.pick(["both", "outgoing", "incoming"]));
  },
  clog({ world, random, victim, voters, briefMs, record }) {
    const other = random.pick([...namesOf(voters), ...edgesOf(world)]);
    const [from, to] = random.chance(0.5) ? [victim.name, other] : [other, victim.name];
    world.deployment.infrastructure.network.clog(from, to, world.nowMs + briefMs);
    record([victim.name], "outage", `${from} > ${to}`, briefMs);
  },
  lossy({ world, hold }) {
    const { network } = world.deployment.infrastructure;
    network.isCalm = false;
    hold("all", "", () => {
      network.isCalm = true;
    });
  },
  /** The most common incident of the platform: a share of the calls to one region fails. */
  error_rate({ world, random, victim, hold }) {
    const accountLoad = () => Object.assign(new Error(PLATFORM_ERRORS.accountLoad), { overloaded: true });
    const [error, share] = [random.pick([connectionLost, overloaded, accountLoad]), random.pick([0.05, 0.1, 0.3])];
    const refuse = ({ to }: ObjectCall) => {
      const isInRegion = () => world.objects.find(({ name }) => name === to)?.region === victim.region;
      if (random.chance(share) && isInRegion()) throw error();
    };
    world.onCall.add(refuse);
    hold("all", `${share} in ${victim.region}: ${error().message}`, () => world.onCall.delete(refuse));
  },
  daily_limit: (strike) =>
    refuseAll(strike, strike.random.pick([PLATFORM_ERRORS.objectRequests, PLATFORM_ERRORS.duration])),
  spending_limit: (strike) => refuseAll(strike, PLATFORM_ERRORS.spendingLimit),
  /** Between an HTTP client and Halo, requests and responses are lost. */
  lost_replies({ world, random, hold }) {
    const [{ servers }, { host }] = [world.deployment, new URL(ORIGIN)];
    servers.set(host, async (request, from) => {
      const lost = drawVariant(random, { nothing: 5, request: 1, response: 3 });
      const response = lost === "request" ? undefined : await from.fetch(request);
      if (response !== undefined && lost === "nothing") return response;
      await response?.body?.cancel();
      throw connectionLost();
    });
    const edges = world.edges.filter(({ connection }) => connection === "http").map(({ machine }) => machine);
    hold(edges, "", () => servers.set(host, (request, from) => from.fetch(request)));
  },
} satisfies Record<string, Fault>;

function refuseAll({ world, hold }: Strike, message: string): void {
  const refuse = () => {
    throw new Error(message);
  };
  world.onCall.add(refuse);
  hold("all", message, () => world.onCall.delete(refuse));
}

/** The machines `inside` count as failed. */
function cut(
  { world, random, hold }: Strike,
  inside: readonly string[],
  others: readonly string[],
  direction: "both" | "outgoing" | "incoming",
): void {
  const { network } = world.deployment.infrastructure;
  const mode = drawVariant<CutMode>(random, { silent: 1, refusing: 1 });
  const outside = others.filter((machine) => !inside.includes(machine));
  const ends = inside.flatMap((left) =>
    outside.flatMap((right) => [
      ...(direction === "incoming" ? [] : [network.cut(left, right, mode)]),
      ...(direction === "outgoing" ? [] : [network.cut(right, left, mode)]),
    ]),
  );
  hold(inside, `${mode}, ${direction}, ${outside.length > 4 ? `${outside.length} machines` : outside}`, () => {
    for (const end of ends) end();
  });
}
