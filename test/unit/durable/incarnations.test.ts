// A shard after recoveries: versions, fill tokens, log positions and epochs at the largest values that they can have.

import { expect, test } from "vitest";
import { completeStandby, standbyPart, takeOver } from "../../../durable/shard/standby/takeover.ts";
import { fillRevision, fillToken } from "../../../durable/store/model/fill-token.ts";
import { PROTOCOL_VERSION, type WriteReply } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { continuedIn, INCARNATIONS_MAX } from "../../../routing/topology/incarnation.ts";
import { parseFillToken } from "../../../worker/v1/kv/kv-fill.ts";
import { type Host, restarted, ShardGroup, textIn } from "./shard-group.ts";

/** The first and the last recoveries. A skipped incarnation still raises all numbers, so the last one has the largest. */
const INCARNATIONS = [2, 3, 4, INCARNATIONS_MAX - 1, INCARNATIONS_MAX];

const groupIn = (incarnation: number) =>
  new ShardGroup({ replicas: 1, regions: ["weur"], clusterIncarnation: incarnation });

/** The shard's state as a standby would have it now. */
function copyOf(host: Host) {
  host.replica.storeAll();
  return completeStandby(restarted(host).storage);
}

/** Starts `incarnation` with the copy, and returns the leader. Default: the copy of a shard that never reached its standby. */
async function recovered(incarnation: number, copy = groupIn(1).host(0).storage): Promise<Host> {
  const group = groupIn(incarnation);
  const first = group.host(0);
  await takeOver(first.storage, { member: first.member, shard: 0, topology: group.topology }, async (after) =>
    standbyPart(copy, after),
  );
  restarted(first);
  return group.lead(0);
}

async function fillTokenOf({ group, name, replica }: Host, key: string): Promise<number> {
  const header = { v: PROTOCOL_VERSION, to: name, epoch: group.topology.epoch, slot: slotOf(key), key };
  const reply = await group.clock.until(
    replica.fill({ ...header, holder: "a", leaseMs: 9_000, waitMs: 0, isEarly: false }),
  );
  if (reply.status !== "ok" || reply.fill?.state !== "granted") throw new Error(JSON.stringify(reply));
  return reply.fill.token;
}

async function put(host: Host, key: string, token?: number) {
  const reply: WriteReply = await host.group.clock.until(host.put(key, "value", { fillToken: token }));
  if (reply.status !== "ok") throw new Error(JSON.stringify(reply));
  return { ...reply, version: reply.outcome.kind === "stored" ? reply.outcome.version : 0 };
}

test("after recoveries up to the last, fills are stored, and versions and log positions grow and stay exact", async () => {
  let leader = await groupIn(1).lead(0);
  let last = await put(leader, "first");
  for (const incarnation of INCARNATIONS) {
    leader = await recovered(incarnation, copyOf(leader));
    const token = await fillTokenOf(leader, `key-${incarnation}`);
    expect(parseFillToken(String(token))).toEqual({ ok: true, value: token });
    const stored = await put(leader, `key-${incarnation}`, token);
    expect(stored.version).toBeGreaterThan(last.version);
    expect(stored.from.index).toBeGreaterThan(last.from.index);
    last = stored;
  }
  // The command line reads numbers of up to 15 digits.
  expect(String(last.version).length).toBeLessThanOrEqual(15);
  expect(textIn(await leader.group.clock.until(Promise.resolve(leader.read("first"))))).toBe("value");
});

test("a fill token of a lost home is refused in later incarnations, because a purge may be lost", async () => {
  let leader = await groupIn(1).lead(0);
  await put(leader, "first");
  const token = await fillTokenOf(leader, "page");
  for (const incarnation of INCARNATIONS) {
    leader = await recovered(incarnation, copyOf(leader));
    await put(leader, "other");
    expect((await put(leader, "page", token)).outcome.kind).toBe("fill_refused");
  }
});

test("in no incarnation does a fill token of the first one look recent", () => {
  const token = fillToken({ revision: 5, term: 1 }, 0);
  for (let incarnation = 2, first = 5; incarnation <= INCARNATIONS_MAX; incarnation++) {
    first = continuedIn(incarnation, first);
    expect(fillRevision(token, first + 1e9)).toBeLessThan(first);
  }
});

test("a shard without a standby continues above all versions and positions of the incarnation before", async () => {
  const lost = await put(await recovered(2), "key");
  const next = await put(await recovered(3), "key");
  expect(next.version - lost.version).toBeGreaterThan(1e12);
  expect(next.from.index - lost.from.index).toBeGreaterThan(1e12);
  expect(next.from.term - lost.from.term).toBeGreaterThan(1e12);
});
