// What steady readers are owed while nothing fails: their hits are local, and they keep a sliding lifetime alive.

import type { Consistency, Lifetime } from "../../../../../client/index.ts";
import type { Call, Space } from "../../call.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { type Method, readKeys, type Seen } from "./reads.ts";

const ROUNDS = 5;
const BOUND_MS = 2_000;
/** Every entry is older than the bound in the next round, so that only a list of changes can make a read local. */
const PAUSE_MS = BOUND_MS + 100;
const SLIDING_MS = 7_000;
/** With slower calls, too little of the bound and of the lifetime is left. */
const CALL_MS_MAX = 600;
const LONG: Consistency = { boundedMs: 60_000 };

export async function readSteadily(world: World, visit: Visit, space: Space): Promise<void> {
  const [{ random }, startMs] = [visit, world.nowMs];
  const [first, second, session] = [`{${startMs}}first`, `{${startMs}}second`, `{${startMs}}session`];
  const method = random.pick<Method>(["get", "getMany", "getOrSet"]);
  const sessionMethod = random.pick<Method>([method, method, "kv"]);
  const sessionLevel = random.pick<Consistency>([LONG, LONG, "eventual", { boundedMs: BOUND_MS }]);
  const set = (key: string, lifetime: Lifetime) =>
    visit.call({ label: `set ${key}`, space, needs: [key], kind: "write" }, () =>
      visit.client(space).set(key, "steady", visit.app.text, lifetime),
    );
  for (const key of [first, second]) if ((await set(key, {})).outcome !== "ok") return;
  const written = await set(session, { slidingMs: SLIDING_MS });
  const rounds = [];
  while (rounds.length < ROUNDS) {
    rounds.push({
      renewing: await readKeys(visit, space, method, [first], { boundedMs: BOUND_MS / 4 }),
      vouched: await readKeys(visit, space, method, [second], { boundedMs: BOUND_MS }),
      repeated: await readKeys(visit, space, method, [first], LONG),
      sliding: await readKeys(visit, space, sessionMethod, [session], sessionLevel),
    });
    await visit.sleep(PAUSE_MS);
  }
  const isQuick = (call: Call) => call.outcome === "ok" && call.endMs - call.startMs < CALL_MS_MAX;
  if (!isQuiet(world, space, startMs) || ![written, ...rounds.flatMap(Object.values)].every(isQuick)) return;
  world.count("steady reader");
  const report = (kind: string, call?: Call) => call && world.violation("a cache caches", kind, call.label, { call });
  const isRemote = ({ value }: Call<readonly Seen[]>) => value?.[0]?.tier === undefined;
  for (const name of ["vouched", "repeated"] as const) {
    const remote = rounds.map((round) => round[name]).filter(isRemote);
    if (remote.length >= ROUNDS - 1) report(`${name} read is not local`, remote.at(-1));
  }
  report("sliding lifetime ends while it is read", rounds.find(({ sliding }) => !sliding.value?.[0]?.text)?.sliding);
}

/** Whether nothing has failed or moved since `fromMs`, and no write of the minutes before has an unknown outcome. */
export function isQuiet({ health, topologies, calls, nowMs }: World, { home }: Space, fromMs: number): boolean {
  return (
    health.during(fromMs, nowMs).every(({ kind }) => kind === "slow_start") &&
    topologies.during(home, fromMs, nowMs).every(({ moves }) => moves === undefined) &&
    calls.every(({ outcome, startMs }) => outcome === "ok" || startMs < fromMs - 120_000)
  );
}
