// How calls travel to a replica, with an object that a test scripts.

import { expect, test, vi } from "vitest";
import { type Packed, pack, unpack } from "../../../durable/wire/codec.ts";
import type { ReadOk, ReadRequest } from "../../../durable/wire/protocol.ts";
import { createReplicaPort } from "../../../worker/shards/rpc/replica-port.ts";

const ADDRESS = { shard: 0, replica: 1, generation: 0, name: "halo:test:s0:r1:g0", region: "weur" } as const;
const REQUEST: ReadRequest = { v: 1, to: ADDRESS.name, epoch: 0, slot: 3, key: "k", level: "strong" };
const VALUE = new Uint8Array(200_000).fill(7);
const FOUND: ReadOk = {
  status: "ok",
  level: "strong",
  clockMs: 0,
  from: { shard: 0, replica: 1, role: "leader", term: 2, index: 9 },
  entry: { version: 4, contentType: "text/plain", value: VALUE, size: VALUE.byteLength, modifiedMs: 0 },
};

function scripted(answer: () => Packed) {
  const calls: { readonly call: string; readonly request: unknown }[] = [];
  const stub = {
    async ask(call: string, packed: Packed) {
      calls.push({ call, request: unpack(packed) });
      return answer();
    },
  };
  const namespace = { idFromName: (name: string) => name, get: () => stub };
  return { calls, namespace, port: createReplicaPort({ HALO_REPLICA_WEUR: namespace }, undefined) };
}

test("a read is one call, whatever the size of its value", async () => {
  const { calls, port } = scripted(() => pack(FOUND));
  expect(await port.read(ADDRESS, REQUEST)).toEqual(FOUND);
  expect(calls).toEqual([{ call: "read", request: REQUEST }]);
});

test("a replica is on the machine of its number, if its region has several", async () => {
  const [first, second] = [scripted(() => pack(FOUND)), scripted(() => pack(FOUND))];
  const env = { HALO_REPLICA_WEUR: first.namespace, HALO_REPLICA_WEUR_1: second.namespace };
  const port = createReplicaPort(env, undefined);
  await port.read(ADDRESS, REQUEST);
  expect([first.calls.length, second.calls.length]).toEqual([0, 1]);
  await port.read({ ...ADDRESS, replica: 100, name: "halo:test:s0:r100:g0" }, REQUEST);
  expect([first.calls.length, second.calls.length]).toEqual([1, 1]);
});

test("a call that breaks fails as a whole", async () => {
  const { calls, port } = scripted(() => {
    throw new Error("Network connection lost.");
  });
  await expect(port.read(ADDRESS, REQUEST)).rejects.toThrow("Network connection lost.");
  expect(calls).toHaveLength(1);
});

test("a reply is disposed, so that the runtime does not warn of a relayed one", async () => {
  const dispose = vi.fn();
  const reply = async () => ({ ...pack(FOUND), [Symbol.dispose]: dispose });
  const namespace = { idFromName: (name: string) => name, get: () => ({ ask: reply, status: reply }) };
  const port = createReplicaPort({ HALO_REPLICA_WEUR: namespace }, undefined);
  expect(await port.read(ADDRESS, REQUEST)).toEqual(FOUND);
  await port.status(ADDRESS, { v: 1, to: ADDRESS.name });
  expect(dispose).toHaveBeenCalledTimes(2);
});
