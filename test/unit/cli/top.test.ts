// What `halo top` and `--wait` show of the cluster's views.

import { describe, expect, test } from "vitest";
import { remainingWork } from "../../../cli/settle.ts";
import { progressText } from "../../../cli/terminal/progress.ts";
import { type Moment, screenLines, viewLine } from "../../../cli/top/frame.ts";
import { clusterView, replicaView, shardView } from "./view.ts";

const PLAIN = {
  title: (text: string) => text,
  bad: (text: string) => `!${text}!`,
  warning: (text: string) => `?${text}?`,
};

describe("a screen", () => {
  const moment = (changed: Partial<Moment> = {}): Moment => {
    const view = changed.view ?? clusterView();
    return { view, rates: undefined, changes: [], stale: undefined, ...changed };
  };

  test("shows each shard with its leader and the lag of its followers", () => {
    const lines = screenLines(moment(), PLAIN, 24);
    expect(lines[0]).toBe("halo 0.1.0  epoch 0  2 shards  6/6 replicas  12:00:00");
    expect(lines.filter((line) => /active .* weur {4}enam \(0\) {2}apac \(0\)$/.test(line))).toHaveLength(2);
  });

  test("marks a suspected replica, and says why the view is out of date", () => {
    const dead = replicaView({ replica: 2, health: "dead", error: "no answer", role: null, lag: null });
    const view = clusterView({ shards: [shardView({ replicas: [replicaView(), replicaView({ replica: 1 }), dead] })] });
    const lines = screenLines(moment({ view, stale: "\u001b[2Jgone" }), PLAIN, 24);
    expect(lines).toContainEqual(expect.stringContaining("!enam (0)  apac dead!"));
    expect(lines).toContain("!stale since 12:00:00: \\x1b[2Jgone!");
    expect(viewLine(moment({ view }))).toContain("suspect: halo:halo:s0:r2:g1 dead");
  });

  test("distinguishes a sleeping group from one that has lost its leader", () => {
    const replicas = (quiesced: boolean) =>
      [0, 1, 2].map((replica) => replicaView({ replica, role: "follower", quiesced }));
    const sleeping = clusterView({ shards: [shardView({ replicas: replicas(true) })] });
    const headless = clusterView({ shards: [shardView({ replicas: replicas(false) })] });
    expect(screenLines(moment({ view: sleeping }), PLAIN, 24).join("\n")).toContain("?quiescent?");
    expect(screenLines(moment({ view: headless }), PLAIN, 24).join("\n")).toContain("?no leader?");
    expect(viewLine(moment({ view: sleeping }))).not.toContain("without a leader");
    expect(viewLine(moment({ view: headless }))).toContain("1 shard without a leader");
  });

  test("shows each namespace's hit ratio, and the share that the near cache answered", () => {
    const hits = [
      { namespace: "", reads: 3_000, hits: 2_999, nearCacheHits: 1_500 },
      { namespace: "sessions", reads: 1_000, hits: 1, nearCacheHits: 0 },
    ];
    const lines = screenLines(moment({ view: clusterView({ hits }) }), PLAIN, 24).map((line) => line.split(/ {2,}/));
    expect(lines).toContainEqual(["(default)", "3,000", "100.0 %", "50.0 %"]);
    expect(lines).toContainEqual(["sessions", "1,000", "0.1 %", "0.0 %"]);
    expect(viewLine(moment({ view: clusterView({ hits }) }))).toContain("  75.0 % hits");
  });

  test("fits the terminal's height, and says how many shards it leaves out", () => {
    const shards = Array.from({ length: 100 }, (_, shard) => shardView({ shard }));
    const changes = Array.from({ length: 100 }, (_, at) => ({
      recordedAt: at,
      kind: "epoch" as const,
      text: `epoch ${at}`,
    }));
    const hits = shards.map(({ shard }) => ({ namespace: `n${shard}`, reads: 1, hits: 1, nearCacheHits: 0 }));
    const view = clusterView({ shards, hits });
    for (const height of [5, 10, 24, 50]) {
      expect(screenLines(moment({ view, changes }), PLAIN, height).length).toBeLessThanOrEqual(height);
    }
    const lines = screenLines(moment({ view, changes }), PLAIN, 24);
    expect(lines.join("\n")).toMatch(/… \d+ more shards/);
    expect(lines.at(-1)).toContain("epoch 99");
  });
});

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
});

test("progress shows the share, the rate and the remaining time", () => {
  expect(progressText({ done: 50, total: 200, elapsedMs: 5_000 }, "slots")).toBe(
    "[██████░░░░░░░░░░░░░░░░░░] 25 % 50 of 200 slots, 10/s, 15s left",
  );
  expect(progressText({ done: 0, total: 0, elapsedMs: 0 }, "slots")).toContain("100 %");
  expect(progressText({ done: 1_000, total: undefined, elapsedMs: 1_000 }, "entries")).toBe("1,000 entries, 1,000/s");
});
