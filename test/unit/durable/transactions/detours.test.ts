// A step reaches its leader while any follower can forward it, and a leader that is only slow keeps its direct route.

import { expect, test } from "vitest";
import { pause } from "../../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../../common/time/port.ts";
import type { ShardPort } from "../../../../durable/shard/host/ports.ts";
import { ShardCalls, STEP_MS_MAX } from "../../../../durable/shard/transactions/shard-calls.ts";
import type { WriteReply } from "../../../../durable/wire/protocol.ts";

type Route = () => Promise<WriteReply>;

const timers: ReplicaTimers = {
  now: () => Date.now(),
  after(ms, run) {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  },
};

const working: Route = async () => ({ status: "ok", from: { term: 1 } }) as WriteReply;
const broken: Route = () => Promise.reject(new Error("Network connection lost."));
const silent: Route = () => new Promise(() => undefined);
const busy: Route = async () => ({ status: "overloaded", retryAfterMs: 1_000 });
const older: Route = async () => ({ status: "unavailable", isUnsupported: true, reason: "unknown call", term: 0 });
const after = (ms: number, route: Route) => () => pause(ms, timers).then(route);

/** Replica 0 leads. `routes` has the direct route to it, and those through the replicas 1 and 2. */
function shardWith(routes: [Route, Route, Route]) {
  const replicas = routes.map((_, replica) => ({ name: `r${replica}`, replica }));
  const taken: number[] = [];
  const send: ShardPort["send"] = async (to, _, via = to) => {
    if (to.replica !== 0) return { status: "not_leader", leader: 0, term: 1 };
    taken.push(via.replica);
    return (routes[via.replica] as Route)();
  };
  const calls = new ShardCalls({
    core: { status: { config: { roundTripMsMax: 0 } } },
    driver: { callsSent: 0 },
    ports: { timers, ownership: { epoch: 1, placed: () => replicas }, shards: { send } },
  } as never);
  /** Sends one step. Returns the status of its answer, and the routes that it took. */
  const step = async () => {
    const answer = await calls.ask(1, { step: {} as never }, Date.now() + STEP_MS_MAX);
    return [answer?.status, taken.splice(0)] as const;
  };
  return { routes, step };
}

test.for(Object.entries({ broken, busy, older }))(
  "the second follower forwards if the first is %s",
  async ([, first]) => {
    expect(await shardWith([silent, first, working]).step()).toEqual(["ok", [0, 1, 2]]);
  },
);

test.for(Object.entries({ broken, busy, silent }))(
  "a remembered detour that is now %s fails no step",
  async ([, now]) => {
    const { routes, step } = shardWith([silent, working, working]);
    await step();
    expect(await step()).toEqual(["ok", [1]]);
    routes[1] = now;
    expect((await step())[0]).toBe("ok");
    expect(await step()).toEqual(["ok", [2]]);
  },
);

test("a direct call that breaks late does not discard its copy", async () => {
  expect(await shardWith([after(300, broken), after(100, working), working]).step()).toEqual(["ok", [0, 1]]);
});

test("a direct call that breaks late is repeated if its copy is lost", async () => {
  const { routes, step } = shardWith([after(300, broken), silent, silent]);
  const answer = step();
  routes[0] = working;
  expect(await answer).toEqual(["ok", [0, 1, 0]]);
});

test("an overload that two followers report is the leader's answer", async () => {
  expect(await shardWith([silent, busy, busy]).step()).toEqual(["overloaded", [0, 1, 2]]);
});

test("a slow leader gets one copy, and no detour although that copy was answered first", async () => {
  const { routes, step } = shardWith([after(1_000, working), after(740, working), working]);
  expect(await step()).toEqual(["ok", [0, 1]]);
  routes[0] = working;
  await pause(20, timers);
  expect(await step()).toEqual(["ok", [0]]);
});
