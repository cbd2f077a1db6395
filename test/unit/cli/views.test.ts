// What `--wait` shows of the cluster's views.

import { describe, expect, test } from "vitest";
import { remainingWork } from "../../../cli/settle.ts";
import { progressText } from "../../../cli/terminal/progress.ts";
import { clusterView, replicaView, shardView } from "./view.ts";

describe("a change", () => {
  const pair = { from: 0, to: 1, epoch: 5, slots: 3 };

  test("is incomplete while slots move, and while cancelled moves are unconfirmed", () => {
    expect(remainingWork(clusterView({ epoch: 5, moves: { pending: [pair], cancelled: [pair] } }), 5)).toEqual({
      slots: 6,
      replicas: 0,
    });
    expect(remainingWork(clusterView({ epoch: 6 }), 5)).toEqual({ slots: 0, replicas: 0 });
  });

  test("is not judged by a view that is older than the change", () => {
    expect(remainingWork(clusterView({ epoch: 4 }), 5)).toBeUndefined();
  });

  test("of replicas is incomplete while a listed replica does not vote", () => {
    expect(
      remainingWork(clusterView({ epoch: 5, underReplicated: [{ shard: 0, missing: ["new"] }] }), 5)?.replicas,
    ).toBe(1);
  });

  test("of one replica waits for its successor, and not for other missing replicas", () => {
    const successor = { shard: 0, missing: ["halo:halo:s0:r2:g6"] };
    const other = { shard: 1, missing: ["halo:halo:s1:r2:g1"] };
    const only = { shard: 0, replica: 2 };
    const shards = [shardView({ replicas: [replicaView({ replica: 2, generation: 6 })] })];
    expect(
      remainingWork(clusterView({ epoch: 5, shards, underReplicated: [successor, other] }), 5, only)?.replicas,
    ).toBe(1);
    expect(remainingWork(clusterView({ epoch: 5, shards, underReplicated: [other] }), 5, only)?.replicas).toBe(0);
  });
});

test("progress shows the share, the rate and the remaining time", () => {
  expect(progressText({ done: 50, total: 200, elapsedMs: 5_000 }, "slots")).toBe(
    "[██████░░░░░░░░░░░░░░░░░░] 25 % 50 of 200 slots, 10/s, 15s left",
  );
  expect(progressText({ done: 0, total: 0, elapsedMs: 0 }, "slots")).toContain("100 %");
  expect(progressText({ done: 1_000, total: undefined, elapsedMs: 1_000 }, "entries")).toBe("1,000 entries, 1,000/s");
});
