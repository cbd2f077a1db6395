// The name of a shard's state, as the command line and the console show it.

import { expect, test } from "vitest";
import type { ReplicaView } from "../../../worker/admin/admin-schemas.ts";
import { shardStatus } from "../../../worker/admin/shard-status.ts";

const idle = { error: null, quiesced: true };
const awake = { error: null, quiesced: false };
const down = { error: "no answer", quiesced: null };

test.each([
  ["active", "a", [awake, awake, down]],
  ["quiescent", null, [idle, idle, idle]],
  ["quiescent", null, [idle, idle, down]],
  ["quiescent", null, [idle]],
  ["no leader", null, [idle, awake, idle]],
  ["no leader", null, [idle, down, down]],
  ["no leader", null, [down]],
])("%s: leader %s, replicas %j", (status, leader, replicas) => {
  expect(shardStatus({ leader, replicas: replicas as ReplicaView[] })).toBe(status);
});
