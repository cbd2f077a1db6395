// The readers of a lane share its calls. Neither one key nor one tenant may harm the others.

import { expect, test } from "vitest";
import { bytes, type Halo, op } from "../../../client/index.ts";
import { TOGETHER_BYTES_MAX } from "../../../durable/shard/reads/batched-reads.ts";
import { unpack } from "../../../durable/wire/codec.ts";
import { BATCH_OPERATIONS_MAX } from "../../../durable/wire/protocol.ts";
import type { StepRequest } from "../../../durable/wire/transaction-step.ts";
import { HOLD_MS } from "../../../worker/shards/relay/relay.ts";
import { STANDING_MS } from "../../../worker/shards/relay/turn.ts";
import { damageEverywhere } from "../../support/platform/damage.ts";
import { isRelay, ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { callsDuring } from "../../support/platform/homes.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import {
  crowdOf,
  expectRelayed,
  keyOfEachShard,
  LOW_THRESHOLDS,
  mentions,
  ONE_SHARD,
  readAll,
  untilRelayed,
  withLowThresholds,
} from "../relay-crowd.ts";

const ONE_REPLICA = { HALO_REPLICAS: "1" };

/** Makes the shard of `key` crowded, and returns the client of one isolate, whose reads all meet in one relay. */
async function relayedReader(cluster: Cluster, key: string): Promise<Halo> {
  const crowd = crowdOf(cluster, undefined, 2);
  await untilRelayed(cluster, () => readAll(crowd, key));
  return crowd[1] as Halo;
}

/** Expects that `key` is read promptly, first in one call with the key `apart`, whose read has just begun, and then again. */
async function expectUnharmed(cluster: Cluster, reader: Halo, key: string, apart: string): Promise<void> {
  const { time } = cluster;
  const calls = await callsDuring(cluster, async () => {
    for (let round = 0; round < 3; round++) {
      const startedMs = time.nowMs;
      expect(await reader.get(key)).toBe(1);
      expect(time.nowMs - startedMs).toBeLessThan(HOLD_MS / 2);
    }
  });
  expect(calls.some((call) => isRelay(call.from) && mentions(call, key) && mentions(call, apart))).toBe(true);
}

test("a key that a transaction across shards has locked delays no other key of its lane", () =>
  withLowThresholds({ ...ONE_REPLICA, HALO_SHARDS: "2" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const [coordinating = "", locked = ""] = await keyOfEachShard(cluster);
    const other = `{${locked}}:other`;
    const participant = (await operator.shards())[1]?.leader ?? "";
    await halo.set(other, 1);
    const reader = await relayedReader(cluster, other);
    const decided = time.pass(2_000);
    deployment.onCall = ({ from, to, method, args: [request] }) =>
      method === "transact" &&
      [from, to].includes(participant) &&
      unpack<StepRequest>(request as never).step.kind !== "prepare" &&
      decided;
    const committed = halo.transaction({ onSuccess: [coordinating, locked].map((key) => op.set(key, 2)) });
    await time.pass(200);
    const waiting = Promise.all([reader.get(locked), reader.getMany([other, locked])]);
    await expectUnharmed(cluster, reader, other, locked);
    expect((await operator.status(participant)).transactions?.intents).toBe(1);
    await expectRelayed(cluster, async () => expect(await waiting).toEqual([2, [1, 2]]));
    await committed;
  }));

test("a large value that travels slowly delays no other key of its lane", () =>
  withLowThresholds(ONE_REPLICA, async (cluster) => {
    const { halo, operator, time } = cluster;
    await halo.set("other", 1);
    await halo.set("large", new Uint8Array(TOGETHER_BYTES_MAX + 1), bytes);
    const reader = await relayedReader(cluster, "other");
    const replica = operator.object((await operator.shards())[0]?.leader);
    const call = replica.call.bind(replica);
    replica.call = async (...args) => {
      const reply = await call(...args);
      if (Object(reply).bytes?.byteLength > TOGETHER_BYTES_MAX) await time.pass(600);
      return reply;
    };
    const startedMs = time.nowMs;
    await expectRelayed(cluster, async () => {
      const large = reader.get("large", bytes);
      await expectUnharmed(cluster, reader, "other", "large");
      expect((await large)?.length).toBe(TOGETHER_BYTES_MAX + 1);
    });
    expect(time.nowMs - startedMs).toBeGreaterThan(600);
  }));

test("a damaged key fails no other key of its lane", () =>
  withLowThresholds(ONE_REPLICA, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    await halo.setMany(Array.from({ length: 400 }, (_, at) => [`key:${at}`, `value ${at} `.padEnd(300, ".")]));
    // A replica that starts with many unwritten changes takes a checkpoint.
    await operator.untilHibernated();
    const replica = operator.object((await operator.shards())[0]?.leader);
    await operator.untilHibernated();
    damageEverywhere(replica, "value 200 ");
    await halo.set("other", 1);
    const reader = await relayedReader(cluster, "other");
    const damaged = reader.get("key:200").catch((error) => error);
    await expectUnharmed(cluster, reader, "other", "key:200");
    expect(await damaged).toMatchObject({ status: 503 });
    const { log } = deployment;
    log.push(...log.splice(0).filter((line) => !line.includes('"replica_damaged"')));
  }));

test("the longest batch shares a call with another read, and need not wait for an empty lane", () =>
  withLowThresholds(ONE_REPLICA, async (cluster) => {
    const reader = await relayedReader(cluster, "k");
    const keys = Array.from({ length: BATCH_OPERATIONS_MAX }, (_, at) => `key:${at}`);
    await cluster.halo.setMany(["k", "key:0"].map((key) => [key, 1]));
    const calls = await callsDuring(cluster, async () => {
      const [value, values] = await Promise.all([reader.get("k"), reader.getMany(keys)]);
      expect([value, values[0], values.length]).toEqual([1, 1, keys.length]);
    });
    expect(calls.filter(({ to }) => !isRelay(to))).toHaveLength(1);
  }));

const KEYS_PER_TURN = 8;
const CALL_MS = 200;
const SMALL_TURNS = releaseWith(...LOW_THRESHOLDS, ["KEYS_PER_TURN = 1e3", `KEYS_PER_TURN = ${KEYS_PER_TURN}`]);

interface Sender {
  readonly namespace: string;
  readonly urgency: number;
  readonly keys: number;
}

/** Sends batches of new keys: from `flood` four times what a lane can serve, and few from `modest`. Returns their outcomes. */
function outcomesOf(flood: Sender, modest: Sender) {
  return withCluster({ ...ONE_SHARD, ...ONE_REPLICA }, async (cluster) => {
    const { deployment, time } = cluster;
    deployment.releaseOf = () => SMALL_TURNS;
    await relayedReader(cluster, "k");
    deployment.onCall = ({ from }) => isRelay(from) && time.pass(CALL_MS);
    let serial = 0;
    const send = async ({ namespace, urgency, keys }: Sender) => {
      const headers = {
        Authorization: `Bearer ${TOKEN}`,
        "Content-Type": "application/json",
        "Halo-Namespace": namespace,
        Priority: `u=${urgency}`,
      };
      const operations = Array.from({ length: keys }, () => ({ op: "get", key: `key:${serial++}` }));
      const init = { method: "POST", headers, body: JSON.stringify({ operations }) };
      const body = await (await deployment.fetch(`${ORIGIN}/v1/batch`, init)).text();
      return body.includes("overloaded") ? "refused" : JSON.parse(body).results[0].status === 404 ? "served" : body;
    };
    const keepSending = async (sender: Sender, everyMs: number) => {
      const sent: Promise<string>[] = [];
      for (let ms = 0; ms < 3 * STANDING_MS; ms += everyMs, await time.pass(everyMs)) sent.push(send(sender));
      return [...new Set(await Promise.all(sent))].sort();
    };
    const floodMs = (CALL_MS * Math.min(1, flood.keys / KEYS_PER_TURN)) / 4;
    let outcomes: string[][] = [];
    await expectRelayed(cluster, async () => {
      outcomes = await Promise.all([keepSending(flood, floodMs), keepSending(modest, 1.5 * CALL_MS)]);
    });
    return { flood: outcomes[0], modest: outcomes[1] };
  });
}

const ONLY_FLOOD_REFUSED = { flood: ["refused", "served"], modest: ["served"] };

test.for([KEYS_PER_TURN / 2, KEYS_PER_TURN])(
  "a tenant that floods a lane with urgent batches of %i keys is refused, and another tenant is not",
  async (keys) => {
    const outcomes = await outcomesOf(
      { namespace: "flood", urgency: 0, keys },
      { namespace: "shop", urgency: 3, keys: 2 },
    );
    expect(outcomes).toEqual(ONLY_FLOOD_REFUSED);
  },
);

test("within a tenant, a full lane refuses the reads with the lower Priority", async () => {
  const outcomes = await outcomesOf(
    { namespace: "shop", urgency: 4, keys: KEYS_PER_TURN / 2 },
    { namespace: "shop", urgency: 3, keys: 2 },
  );
  expect(outcomes).toEqual(ONLY_FLOOD_REFUSED);
});
