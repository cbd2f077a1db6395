// An overloaded replica refuses every kind of new work, and nothing that finishes work which it has accepted.

import { expect, test } from "vitest";
import { HOT_KEY_URGENCY } from "../../../durable/shard/admission/load-gate.ts";
import { FINISHING_URGENCY, type WriteRequest } from "../../../durable/wire/protocol.ts";
import { target } from "../../simulation/transactions/requests.ts";
import { type Host, ShardGroup } from "./shard-group.ts";
import { add, headerFor, Shards } from "./transactions/shards.ts";

const PER_SECOND_MAX = 100;
const KEY = target("k");
const FILL = { ...KEY, leaseMs: 30_000, waitMs: 0, isEarly: false, holder: "first" };
const PART = { ...KEY, upload: "upload", part: 0 };

async function limitedLeader(group = new ShardGroup()): Promise<Host> {
  group.requestsPerSecondMax = PER_SECOND_MAX;
  for (const host of group.hosts) host.restart();
  return await group.lead(0);
}

/** Uses up the rate, even for the most urgent requests of clients. */
function overload(host: Host): void {
  const read = (count = 0) => host.read(`other ${count}`, "eventual", { urgency: 0 });
  for (let count = 0; count < PER_SECOND_MAX; count++) void read(count);
  expect(read()).toMatchObject({ status: "overloaded" });
}

const CALLS: Readonly<Record<string, (host: Host) => unknown>> = {
  read: (host) => host.read("k"),
  quorumRead: (host) => host.replica.quorumRead({ ...headerFor(host), keys: [KEY], valueBytesMax: 100 }),
  write: (host) => host.put("k", "v"),
  batch: (host) => host.replica.batch({ ...headerFor(host), level: "strong", operations: [add("k")] }),
  fill: (host) => host.replica.fill({ ...headerFor(host), ...FILL }),
  purge: (host) =>
    host.replica.purge({ ...headerFor(host), scopes: [{ kind: "tag", namespace: "", tag: "t" }], isSoft: false }),
  part: (host) => host.replica.part({ ...headerFor(host), ...PART }),
};

test.each(Object.entries(CALLS))("%s is counted once, and shed before any work is done", async (_, call) => {
  const leader = await limitedLeader();
  overload(leader);
  const before = structuredClone(leader.replica.status());
  expect(await leader.group.clock.until(Promise.resolve(call(leader)))).toMatchObject({ status: "overloaded" });
  const { client_requests = 0, requests_shed = 0 } = before.counters ?? {};
  expect(leader.replica.status()).toMatchObject({
    lastIndex: before.lastIndex,
    counters: { client_requests: client_requests + 1, requests_shed: requests_shed + 1 },
  });
});

test.for(["read", "quorumRead", "write", "batch", "fill"])(
  "%s of a hot key is shed before other keys",
  async (kind) => {
    const leader = await limitedLeader();
    const { clock } = leader.group;
    await clock.until(leader.put("k", "1"));
    const flood = Array.from({ length: 2 * PER_SECOND_MAX }, () => CALLS[kind]?.(leader));
    const other = leader.put("other", "v");
    const replies = await clock.until(Promise.all(flood));
    expect(replies[0]).not.toHaveProperty("hotHeldMs");
    expect(replies.at(-1)).toMatchObject({ status: "overloaded", shedFrom: HOT_KEY_URGENCY, hotHeldMs: 0 });
    expect(await clock.until(other)).toMatchObject({ status: "ok" });
  },
);

test("a fill lease is released under overload, so that the next caller does not wait for its end", async () => {
  const leader = await limitedLeader();
  const { clock } = leader.group;
  const fill = (holder: string) => clock.until(leader.replica.fill({ ...headerFor(leader), ...FILL, holder }));
  const first = await fill("first");
  const token = first.status === "ok" && first.fill?.state === "granted" ? first.fill.token : 0;
  overload(leader);
  const mutation = { kind: "release_fill", ...KEY, token } as const;
  const release: WriteRequest = { ...headerFor(leader), slot: KEY.slot, mutation, urgency: FINISHING_URGENCY };
  expect(await clock.until(leader.replica.write(release))).toMatchObject({ status: "ok" });
  await clock.pass(2_000);
  expect(await fill("second")).toMatchObject({ fill: { state: "granted" } });
});

test("a finishing write keeps its urgency on a hot key, such as a contended lock", async () => {
  const group = new ShardGroup();
  const leader = await limitedLeader(group);
  const put = (urgency: number) => group.clock.until(leader.put("k", "v", { urgency }));
  for (let count = 0; count < 2 * PER_SECOND_MAX; count++) await put(0);
  expect(await put(0)).toMatchObject({ status: "overloaded", shedFrom: HOT_KEY_URGENCY });
  expect(await put(FINISHING_URGENCY)).toMatchObject({ status: "ok" });
});

test("finishing requests count towards the rate, but a flood of them leaves capacity for urgent ones", async () => {
  const leader = await limitedLeader();
  const part = () => leader.replica.part({ ...headerFor(leader), ...PART, urgency: FINISHING_URGENCY });
  const replies = await leader.group.clock.until(Promise.all(Array.from({ length: 2 * PER_SECOND_MAX }, part)));
  expect(replies.filter(({ status }) => status !== "ok")).toEqual([]);
  expect(leader.read("k")).toMatchObject({ status: "overloaded" });
  expect(leader.read("k", "eventual", { urgency: 0 })).toMatchObject({ status: "ok" });
});

test("an overloaded participant finishes a decided transaction", async () => {
  const shards = new Shards(2);
  const [a, b] = [shards.keyIn(0), shards.keyIn(1)];
  const participant = await limitedLeader(shards.groupOf(b));
  await shards.values(a, b);
  shards.lost = ["finish"];
  await shards.run({ onSuccess: [add(a), add(b)] });
  await shards.clock.pass(10);
  const finish = shards.sent.find(({ step }) => step.kind === "finish");
  if (finish === undefined) throw new Error("the coordinator has not announced its decision");
  expect(shards.open(b)?.intents).toBe(1);
  overload(participant);
  expect(await shards.clock.until(participant.replica.transact(finish))).toMatchObject({
    outcome: { kind: "finished" },
  });
});
