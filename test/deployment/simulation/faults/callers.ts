// What other callers do: they leave, run out of subrequests, or send too much. None of that excuses the failure of a call
// that they have not made, except a load that is spread over the whole shard.

import { CallQueue, OBJECT_CALLS_PER_SECOND } from "../../../support/platform/capacity.ts";
import type { QueuedCall } from "../../../support/platform/object-host.ts";
import { FEW_RELAYS, LOAD_SCALE } from "../releases.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type Fault, namesOf, type Strike } from "./strike.ts";

/** An object whose queue is longer than this counts as overloaded. */
const QUEUE_MS_MAX = 200;

export const CALLER_FAULTS = {
  early_end: (strike) =>
    affectVisits(strike, (visit) => {
      const { world, random } = strike;
      world.time.after(random.logarithmic(1, 1_000), () => {
        visit.leftMs = world.nowMs;
        visit.invocation.finish();
      });
    }),
  /** The application has used its subrequests for other services. */
  few_subrequests: (strike) =>
    affectVisits(strike, ({ invocation, random }) => {
      invocation.left.objectCalls = random.pick([0, 0, 1, 2, 4]);
    }),
  burst: (strike) => flood(strike, strike.random.between(0.5, 1.1), 5_000, ({ random }) => `${random.below(1e4)}`),
  hot_key: (strike) => flood(strike, 2, 7_000, () => "hot"),
} satisfies Record<string, Fault>;

function affectVisits({ world, random, hold }: Strike, affect: (visit: Visit) => void): void {
  const share = random.pick([0.1, 0.3]);
  const observer = (visit: Visit) => random.chance(share) && affect(visit);
  world.onVisit.add(observer);
  hold([], `${share} of the requests`, () => world.onVisit.delete(observer));
}

/** Sends increments at `share` of one object's capacity, once in a run. At full scale, that would be too many. */
async function flood(strike: Strike, share: number, lastsMs: number, keyOf: (visit: Visit) => string): Promise<void> {
  const { world, random, home } = strike;
  if (!world.isScaledDown || world.calls.some(({ space }) => space.namespace === "load")) return;
  const perSecond = (share * OBJECT_CALLS_PER_SECOND) / LOAD_SCALE;
  const space = { namespace: "load", home };
  const increment = (visit: Visit, key = keyOf(visit)) =>
    visit.call({ label: `increment ${key}`, space, needs: [key], kind: "write", role: "impatient" }, () =>
      visit.client(space, { retry: { attemptsMax: 1 } }).increment(key, 1, { ttlMs: 60_000 }),
    );
  strike.record([], "delay", `${Math.round(perSecond)} requests a second in ${home}`, lastsMs);
  const visits = [];
  for (const endMs = world.nowMs + lastsMs; world.nowMs < endMs; ) {
    visits.push(world.visit(increment, random.pick(world.edges)));
    await world.sleep(random.exponential(1_000 / perSecond));
  }
  await Promise.all(visits);
}

/** Gives each object its capacity, and records when one is overloaded by anything but a hot key. */
export function limitCapacity(world: World, scale: number): void {
  // An overloaded leader stays the leader, so its followers cannot serve in its place.
  const groupOf = (name: string) =>
    namesOf(world.objects).filter((one) => one.split(/:r\d+:/)[0] === name.split(/:r\d+:/)[0]);
  world.deployment.createQueue = (name) => {
    const queue = new CallQueue(scale, undefined, undefined, world.hasSmallCrowds ? FEW_RELAYS : undefined);
    const enter = (method: string, nowMs: number, call: QueuedCall) => {
      const waitMs = queue.enter(method, nowMs, call);
      if (waitMs <= QUEUE_MS_MAX) return waitMs;
      const active = world.health.during(nowMs, nowMs);
      const known = active.find(({ kind, machines }) => kind === "queue" && machines.includes(name));
      const isHotKey = active.some(({ kind }) => kind === "hot_key");
      if (known !== undefined) known.untilMs = Math.max(known.untilMs, nowMs + waitMs);
      else if (!isHotKey) world.disturb({ kind: "queue", machines: groupOf(name), effect: "outage" }, waitMs);
      return waitMs;
    };
    return { enter };
  };
}
