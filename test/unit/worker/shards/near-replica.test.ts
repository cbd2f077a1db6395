// An edge far from all replicas: it asks its region's read replica once a reply says so, and the others if that fails.

import { describe, expect, it } from "vitest";
import type { ReadReply, ReadRequest } from "../../../../durable/wire/protocol.ts";
import type { Region } from "../../../../routing/regions/region.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { NEAR_COOLDOWN_MS, SLOW_PAUSE_MS_MIN, SLOW_REPLIES_MAX } from "../../../../worker/shards/group/near-replica.ts";
import type { ClientRead } from "../../../../worker/shards/operations.ts";
import { CLUSTER, createWorld, from, readOk } from "../fake-world.ts";

const KEY = "greeting";
const EVENTUAL: ClientRead = { key: KEY, slot: slotOf(KEY), level: "eventual" };
const READ_REPLICA = 108;

/** An edge in `region`, and replicas at home in `weur`. */
function setUp(region: () => Region | undefined = () => "oc") {
  const world = createWorld(buildTopology({ ...CLUSTER, regions: ["weur"] }));
  world.port.onRead = ({ replica }) => readOk(from(replica, "follower"));
  const client = createShardClient({ ...world, region });
  const read = async (options: Partial<ClientRead> = {}) => {
    const reply = client.read({ ...EVENTUAL, ...options });
    await world.clock.pass(10);
    return reply;
  };
  return { ...world, client, read };
}

type Scene = ReturnType<typeof setUp>;

const regionsNamed = ({ port }: Scene) =>
  port.calls.filter(({ kind }) => kind === "read").map(({ request }) => (request as ReadRequest).region);

/** The replicas at home say that there is a read replica. */
async function told(scene: Scene): Promise<Scene> {
  const { port, read } = scene;
  port.onRead = ({ replica }) => ({ ...readOk(from(replica, "follower")), hasReadReplica: true }) as ReadReply;
  await read();
  port.onRead = ({ replica }) => readOk(from(replica, "follower"));
  port.calls.length = 0;
  return scene;
}

describe("an edge whose region has no replica", () => {
  it("names its region in reads below strong, and only there", async () => {
    const scene = setUp();
    await scene.read();
    await scene.read({ level: "strong" });
    expect(regionsNamed(scene)).toEqual(["oc", undefined]);
  });

  it("asks the read replica as soon as a reply says so, and then names its region no more", async () => {
    const scene = await told(setUp());
    await scene.read();
    expect(scene.port.asked("read")).toEqual([READ_REPLICA]);
    expect(regionsNamed(scene)).toEqual([undefined]);
  });

  it("never asks it for a strong read", async () => {
    const scene = await told(setUp());
    await scene.read({ level: "strong" });
    expect(scene.port.asked("read")).not.toContain(READ_REPLICA);
  });

  it("asks another replica if the read replica refuses, and leaves it alone for a while", async () => {
    const scene = await told(setUp());
    scene.port.onRead = ({ replica }) =>
      replica === READ_REPLICA ? { status: "not_leader", leader: 0, term: 1 } : readOk(from(replica, "follower"));
    expect(await scene.read()).toMatchObject({ status: "ok" });
    expect(scene.port.asked("read")).toHaveLength(2);
    await scene.read();
    expect(scene.port.asked("read")).toHaveLength(3);
    await scene.clock.pass(NEAR_COOLDOWN_MS);
    await scene.read();
    expect(scene.port.asked("read").filter((replica) => replica === READ_REPLICA)).toHaveLength(2);
  });

  it("is served by another replica if the read replica is silent", async () => {
    const scene = await told(setUp());
    scene.port.onRead = ({ replica }) => (replica === READ_REPLICA ? "silence" : readOk(from(replica, "follower")));
    const reply = scene.read();
    await scene.clock.pass(1_000);
    expect(await reply).toMatchObject({ status: "ok" });
  });
});

it("an edge near a replica names no region", async () => {
  const scene = setUp(() => "eeur");
  await scene.read();
  expect(regionsNamed(scene)).toEqual([undefined]);
});

it("an edge that learns its region later names it from then on", async () => {
  let region: Region | undefined;
  const scene = setUp(() => region);
  await scene.read();
  region = "oc";
  await scene.read();
  expect(regionsNamed(scene)).toEqual([undefined, "oc"]);
});

describe("a read replica that is slower than the voters", () => {
  const SLOW_MS = 8;

  /** The voters answer at once. Returns a function that reads, and says whether the read replica was asked. */
  async function slowed() {
    const scene = await told(setUp());
    const state = { delayMs: SLOW_MS, areVotersUp: true };
    scene.port.onRead = ({ replica }) => {
      const reply = readOk(from(replica, "follower"));
      if (replica !== READ_REPLICA) return state.areVotersUp ? reply : new Error("Network connection lost.");
      return new Promise((resolve) => scene.clock.after(state.delayMs, () => resolve(reply)));
    };
    const asks = async (reads = 1) => {
      scene.port.calls.length = 0;
      await Promise.all(Array.from({ length: reads }, () => scene.read()));
      return scene.port.asked("read").includes(READ_REPLICA);
    };
    /** Reads until the read replica is left out, and returns how many reads it got. */
    const untilPaused = async () => {
      let count = 0;
      while (count < 20 && (await asks())) count += 1;
      return count;
    };
    return { ...scene, state, asks, untilPaused };
  }

  it("is paused, for longer each time, and used again once it is fast", async () => {
    const { clock, state, asks, untilPaused } = await slowed();
    expect(await untilPaused()).toBe(1 + SLOW_REPLIES_MAX);
    await clock.pass(SLOW_PAUSE_MS_MIN);
    expect(await untilPaused()).toBe(2);
    await clock.pass(SLOW_PAUSE_MS_MIN);
    expect(await asks()).toBe(false);
    await clock.pass(SLOW_PAUSE_MS_MIN);
    state.delayMs = 0;
    expect(await untilPaused()).toBe(20);
  });

  it("is not paused for reads after a pause, which wait for its start or its leader together", async () => {
    const { clock, asks } = await slowed();
    for (let burst = 0; burst < 2 * SLOW_REPLIES_MAX; burst += 1) {
      expect(await asks(2 * SLOW_REPLIES_MAX)).toBe(true);
      await clock.pass(6_000);
    }
  });

  it("serves reads during its pause if the voters are down", async () => {
    const { client, clock, state, untilPaused } = await slowed();
    await untilPaused();
    state.areVotersUp = false;
    const reply = client.read(EVENTUAL);
    await clock.pass(SLOW_PAUSE_MS_MIN / 2);
    expect(await reply).toMatchObject({ status: "ok", from: { replica: READ_REPLICA } });
  });
});
