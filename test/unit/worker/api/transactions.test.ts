// What the edge makes of a transaction before a replica gets it.

import { expect, test } from "vitest";
import { bytes, op } from "../../../../client/index.ts";
import { TRANSACTION_VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import type { WriteReply, WriteRequest } from "../../../../durable/wire/protocol.ts";
import { createTestHalo } from "../../../../testing/index.ts";
import { setUp } from "../fake-edge.ts";
import { connectionLost, from } from "../fake-world.ts";

const DONE: WriteReply = {
  status: "ok",
  outcome: { kind: "transaction", succeeded: true, results: [] },
  from: from(0),
  clockMs: 0,
};

test("the largest value fits, also if JSON needs six characters for each of its bytes", async () => {
  const zeros = new Uint8Array(TRANSACTION_VALUE_BYTES_MAX);
  const stored = await createTestHalo().transaction({ onSuccess: [op.set("a", zeros, bytes)] });
  expect(stored.succeeded).toBe(true);
});

test.each([
  ["get", undefined],
  ["delete", "once"],
])("a transaction with a %s is repeated after a lost reply, and remembered under %s", async (name, id) => {
  const { call, port } = setUp();
  const sent: WriteRequest[] = [];
  port.onWrite = (_, request) => (sent.push(request) === 1 ? connectionLost() : DONE);
  const body = `{"then":[{"op":"get","key":"a"}],"else":[{"op":"${name}","key":"a"}]}`;
  const response = await call("POST", "/v1/transactions", { "Idempotency-Key": "once" }, body);
  expect([response.status, sent.map(({ mutation }) => mutation.idempotency?.id)]).toEqual([200, [id, id]]);
});

test("a branch may read a key any number of times around its one change, and change other keys", async () => {
  const { call, port } = setUp();
  port.onWrite = () => DONE;
  const [get, remove] = ['{"op":"get","key":"a"}', '{"op":"delete","key":"a"}'];
  const body = `{"then":[${get},${get},${remove},${get},{"op":"delete","key":"b"}],"else":[${remove}]}`;
  expect((await call("POST", "/v1/transactions", {}, body)).status).toBe(200);
});
