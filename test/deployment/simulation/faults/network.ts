// Faults of the network, and the errors with which the platform turns calls away.

import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";
import { connectionLost, overloaded } from "../../../simulation/call-errors.ts";
import type { CutMode } from "../../../support/network.ts";
import { type ObjectCall, ORIGIN } from "../../../support/platform/deployment.ts";
import { Scope } from "../../../support/platform/isolate.ts";
import { drawVariant } from "../draw.ts";
import type { World } from "../world.ts";
import { type Fault, namesOf, type Strike } from "./strike.ts";

const edgesOf = ({ edges }: World) => edges.map(({ machine }) => machine);
export const machinesOf = (world: World) => [...namesOf(world.objects), ...edgesOf(world)];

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
  route(strike) {
    const { world, random, victim, voters } = strike;
    const other = random.pick([...voters, ...voters, ...world.objects]);
    cut(strike, [victim.name], [other.name], random.pick(["both", "outgoing", "incoming"]));
  },
  /** One edge, or all of them, cannot reach the object. */
  edge_route(strike) {
    const { world, random, victim } = strike;
    const edge = random.pick(edgesOf(world));
    if (random.chance(0.2)) return clog(strike, edge);
    cut(strike, [victim.name], random.pick([edgesOf(world), [edge]]), random.pick(["both", "outgoing", "incoming"]));
  },
  clog: (strike) => clog(strike, strike.random.pick([strike.victim, ...strike.voters]).name),
  lossy({ world, hold }) {
    const { network } = world.deployment.infrastructure;
    if (!network.isCalm) return;
    network.isCalm = false;
    hold("all", "", () => {
      network.isCalm = true;
    });
  },
  /** Shards learn late how a transaction has ended, so its keys stay prepared after its acknowledgement. */
  late_commits({ world, random, hold }) {
    const isFinish = ({ method, args }: ObjectCall) =>
      method === "transact" && /"kind":"finish"/.test(Object(args[0]).text);
    const delay = (call: ObjectCall) => isFinish(call) && world.sleep(random.between(200, 2_000));
    world.onCall.add(delay);
    hold("all", "", () => world.onCall.delete(delay));
  },
  /** The most common incident of the platform: a share of the calls to one region fails. */
  error_rate({ world, random, victim, hold }) {
    const accountLoad = () => Object.assign(new Error(PLATFORM_ERRORS.accountLoad), { overloaded: true });
    const [error, share] = [random.pick([connectionLost, overloaded, accountLoad]), random.pick([0.05, 0.1, 0.3])];
    const inRegion = () => namesOf(world.objects.filter(({ region }) => region === victim.region));
    const failing = inRegion();
    const refuse = ({ to }: ObjectCall) => {
      if (!random.chance(share) || !inRegion().includes(to)) return;
      if (!failing.includes(to)) failing.push(to);
      throw error();
    };
    world.onCall.add(refuse);
    hold(failing, `${share} in ${victim.region}: ${error().message}`, () => world.onCall.delete(refuse));
  },
  daily_limit: (strike) =>
    refuseAll(strike, strike.random.pick([PLATFORM_ERRORS.objectRequests, PLATFORM_ERRORS.duration])),
  spending_limit: (strike) => refuseAll(strike, PLATFORM_ERRORS.spendingLimit),
  /** Between an HTTP client and Halo, requests and responses are lost. */
  lost_replies({ world, random, hold }) {
    const [{ servers }, { host }] = [world.deployment, new URL(ORIGIN)];
    servers.set(host, async (request, from) => {
      const lost = drawVariant(random, { nothing: 5, request: 1, response: 3 });
      const response = lost === "request" ? undefined : await from.fetch(request, Scope.running);
      if (response !== undefined && lost === "nothing") return response;
      await response?.body?.cancel();
      throw connectionLost();
    });
    const edges = world.edges.filter(({ connection }) => connection === "http").map(({ machine }) => machine);
    hold(edges, "", () => servers.set(host, (request, from) => from.fetch(request, Scope.running)));
  },
} satisfies Record<string, Fault>;

function clog({ world, random, victim, briefMs, record }: Strike, other: string): void {
  const [from, to] = random.chance(0.5) ? [victim.name, other] : [other, victim.name];
  world.deployment.infrastructure.network.clog(from, to, world.nowMs + briefMs);
  record([victim.name], "outage", `clogged ${from} > ${to}`, briefMs);
}

function refuseAll({ world, hold }: Strike, message: string): void {
  const refuse = () => {
    throw new Error(message);
  };
  world.onCall.add(refuse);
  hold("all", message, () => world.onCall.delete(refuse));
}

/** The machines `inside` count as failed. */
export function cut(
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
