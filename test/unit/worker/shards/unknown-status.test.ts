// A reply with a status that this release does not know is no answer, because it may be a new kind of refusal.

import { expect, test } from "vitest";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { connectionLost, createWorld, from, readOk } from "../fake-world.ts";

const NEW_REFUSAL = { status: "throttled" } as never;

test("a read asks another replica after an unknown status", async () => {
  const world = createWorld();
  world.port.onRead = ({ replica }) =>
    world.port.calls.length === 1 ? NEW_REFUSAL : readOk(from(replica, "follower"));
  const result = await createShardClient(world).read({ key: "k", slot: 0, level: "eventual" });
  expect(result.status).toBe("ok");
  expect(new Set(world.port.asked("read")).size).toBe(2);
});

test("a write ends as unknown if its retry is forbidden, because its first attempt may have been applied", async () => {
  const world = createWorld();
  const forbidden = { status: "forbidden", reason: "not allowed" } as never;
  world.port.onWrite = () => (world.port.calls.length === 1 ? connectionLost() : forbidden);
  const write = { kind: "delete", key: "k", slot: 0, idempotency: { id: "once", fingerprint: "f" } } as const;
  expect(await world.clock.until(createShardClient(world).write(write))).toMatchObject({ status: "unknown" });
});

test("a write that cannot be repeated ends as unknown after an unknown status", async () => {
  const world = createWorld();
  world.port.onWrite = () => NEW_REFUSAL;
  const result = await createShardClient(world).write({ kind: "delete", key: "k", slot: 0 });
  expect(result).toMatchObject({ status: "unknown", reason: expect.stringContaining("unknown status") });
  expect(world.port.asked("write")).toHaveLength(1);
});
