// What the edge makes of a transaction before a replica gets it.

import { expect, test } from "vitest";
import { bytes, op } from "../../../../client/index.ts";
import { TRANSACTION_VALUE_BYTES_MAX } from "../../../../durable/store/limits.ts";
import { createTestHalo } from "../../../../testing/index.ts";

test("the largest value fits, also if JSON needs six characters for each of its bytes", async () => {
  const zeros = new Uint8Array(TRANSACTION_VALUE_BYTES_MAX);
  const stored = await createTestHalo().transaction({ onSuccess: [op.set("a", zeros, bytes)] });
  expect(stored.succeeded).toBe(true);
});
