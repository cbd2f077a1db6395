// The store's notes on dead rows never say "none" while it has one, and the passes that callers cause are paced.

import fc from "fast-check";
import { expect, test } from "vitest";
import { partKey } from "../../../common/keys/keyspace.ts";
import { charged, debtOf, NO_DEBT, PASS_COST_MS_MAX } from "../../../durable/shard/admission/pass-pace.ts";
import { PASS_PAUSE_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import { ORPHAN_GRACE_MS } from "../../../durable/shard/maintenance/orphans.ts";
import { decodeBatch, encodeBatch } from "../../../durable/store/batch-codec.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { withUnknownDeadRows } from "../../../durable/store/state/dead-rows.ts";
import { slotOf } from "../../../routing/slots.ts";
import { CollectedShard, put, range } from "./collected-shard.ts";

const KEYS = ["a", "b", "c"];
const UPLOADS = ["u1", "u2", "u3"];
const target = (key: string) => ({ slot: slotOf(key), key });
const key = fc.constantFrom(...KEYS);
const upload = fc.constantFrom(...UPLOADS);
const ttlMs = fc.constantFrom(undefined, 50, 30_000, 10 * ORPHAN_GRACE_MS);
const stage = (key: string, upload: string): Mutation => ({
  kind: "stage",
  ...target(key),
  upload,
  part: 0,
  value: new Uint8Array(9),
});
const named = (key: string, upload: string, ttlMs?: number) =>
  put(key, { value: new Uint8Array(0), parts: { upload, count: 1, bytes: 9 }, ttlMs, tags: [key] });
const writes: fc.Arbitrary<Mutation[]> = fc.oneof(
  fc.tuple(key, ttlMs).map(([key, ttlMs]) => [put(key, { ttlMs, tags: [key] })]),
  fc.tuple(key, ttlMs).map(([key, ttlMs]): Mutation[] => [{ kind: "touch", ...target(key), ttlMs }]),
  key.map((key): Mutation[] => [{ kind: "delete", ...target(key) }]),
  key.map((tag): Mutation[] => [{ kind: "purge", scope: { kind: "tag", namespace: "", tag }, isSoft: false }]),
  // An upload's ID belongs to one key.
  fc.tuple(key, upload).map(([key, upload]) => [stage(key, upload + key)]),
  fc.tuple(key, upload, ttlMs).map(([key, id, ttlMs]) => [stage(key, id + key), named(key, id + key, ttlMs)]),
);
const steps = fc.oneof(
  fc.record({ write: writes }),
  fc.record({ inFlight: writes }),
  fc.record({ passMs: fc.constantFrom(100, PASS_PAUSE_MS, ORPHAN_GRACE_MS) }),
  fc.constantFrom("turn", "turn", "commit", "settle", "checkpoint", "election"),
);

function deadKeysOf(shard: CollectedShard): string[] {
  const nowMs = Math.max(shard.nowMs, shard.store.clockMs);
  return KEYS.flatMap((key) => {
    const value = shard.store.read(slotOf(key), key, nowMs);
    const unnamed = UPLOADS.map((id) => id + key).filter((id) => id !== value?.extras?.parts?.upload);
    const rows = [...(value === undefined ? [key] : []), ...unnamed.map((id) => partKey(key, id, 0))];
    return rows.filter((row) => shard.store.peek(slotOf(key), row) !== undefined);
  });
}

test("race: whatever happens during a pass, the notes know of each dead row, and are clear once all are gone", () => {
  let clear = 0;
  fc.assert(
    fc.property(fc.array(steps, { minLength: 10, maxLength: 60 }), (all) => {
      const shard = new CollectedShard();
      const { store } = shard;
      for (const step of all) {
        if (step === "election") shard.collector.leadershipChanged();
        else if (typeof step === "string") shard[step]();
        else if ("passMs" in step) shard.nowMs += step.passMs;
        else {
          shard.core.propose("batch", encodeBatch({ stampMs: shard.nowMs, mutations: Object.values(step).flat() }), 0, {
            isClients: true,
          });
          if ("write" in step) shard.commit();
        }
        for (const notes of [store.deadRows, store.deadRowsTracker.stored, store.fork().deadRows]) {
          if (notes.mayExist(shard.nowMs)) continue;
          expect(deadKeysOf(shard)).toEqual([]);
          if (store.passPace !== undefined) clear += 1;
        }
      }
      for (const _ of range(4)) {
        shard.nowMs += 11 * ORPHAN_GRACE_MS;
        shard.settle();
      }
      expect(store.fork().deadRows.mayExist(shard.nowMs)).toBe(false);
    }),
  );
  expect(clear).toBeGreaterThan(0);
});

test("a finished upload leaves no note, and a replaced large value does", () => {
  const shard = new CollectedShard();
  shard.apply(stage("a", "u1"), named("a", "u1"));
  expect(shard.store.deadRows.mayExist(shard.nowMs)).toBe(false);
  shard.apply(put("a"));
  expect(shard.store.deadRows.hasRemovals).toBe(true);
});

test("a state without notes may have dead rows, unless its counters rule that out", () => {
  const mayExistAfter = (mutation: Mutation) => {
    const shard = new CollectedShard();
    shard.apply(mutation);
    shard.checkpoint();
    shard.store.restore({ ...shard.store.state, deadRows: undefined });
    return shard.store.deadRows.mayExist(shard.nowMs);
  };
  const large = put("a", { value: new Uint8Array(2 ** 20) });
  expect([put("a"), put("a", { ttlMs: 1e9 }), large].map(mayExistAfter)).toEqual([false, true, true]);
});

test("the record of a pass survives the log", () => {
  const deadRows = { fromMs: 5, hasRemovals: true, hasMoved: true, uploads: ["u"] };
  const batch = { stampMs: 1, mutations: [{ kind: "record_pass", deadRows, pace: { costMs: 1, paidMs: 2 } }] } as const;
  expect(decodeBatch(encodeBatch(batch))).toEqual(batch);
});

test.for([
  ["finds nothing", { rowsRead: 20, seenBytes: 3_200, freedBytes: 0 }, 20_000],
  ["finds a little", { rowsRead: 20, seenBytes: 3_200, freedBytes: 50 }, 10_000],
  ["frees a 32nd of the shard", { rowsRead: 20, seenBytes: 3_200, freedBytes: 100 }, 0],
  ["frees one part of a large shard", { rowsRead: 1e5, seenBytes: 1e9, freedBytes: 2 ** 20 }, 0],
  ["finds nothing in a large shard", { rowsRead: 1e5, seenBytes: 1e9, freedBytes: 0 }, PASS_COST_MS_MAX],
] as const)("the debt of a pass that %s", ([, work, debtMs]) => {
  expect(charged(NO_DEBT, work, 1_000).paidMs).toBe(1_000 + debtMs);
});

test("a clock that is set back leaves no lasting debt", () => {
  const pace = charged(NO_DEBT, { rowsRead: 20, seenBytes: 3_200, freedBytes: 0 }, 1e9);
  expect([debtOf(pace, 1e9), debtOf(pace, 1e9 - 3_600_000)]).toEqual([1, 0]);
});

test("a state that a repair or a recovery has changed may have dead rows", () => {
  const shard = new CollectedShard();
  shard.apply({ kind: "record_pass", deadRows: {}, pace: NO_DEBT });
  shard.checkpoint();
  shard.store.restore(withUnknownDeadRows(shard.store.state));
  expect(shard.store.deadRows.mayExist(shard.nowMs)).toBe(true);
});

test("a leader whose clock is behind the log's still waits for the rows that have expired by the log's", () => {
  const shard = new CollectedShard({ storageBytesMax: 1_000, namespaces: new Map() });
  shard.apply(put("old", { value: new Uint8Array(920), ttlMs: 10_000 }));
  shard.store.apply({ stampMs: shard.nowMs + 20_000, mutations: [] });
  expect(shard.write(put("new"))).toMatchObject({ status: "overloaded" });
  shard.settle();
  expect(shard.write(put("new"))).toMatchObject({ kind: "stored" });
});

test("race: the record of a pass does not hide a write that was in flight when the pass ended", () => {
  const shard = new CollectedShard();
  shard.apply(put("a", { ttlMs: 1 }));
  shard.turn();
  shard.commit();
  const batch = encodeBatch({ stampMs: shard.nowMs, mutations: [put("b", { ttlMs: 30_000 })] });
  shard.core.propose("batch", batch, 0, { isClients: true });
  while (shard.passes.report === undefined) shard.turn();
  shard.commit();
  expect(shard.store.deadRows.mayExist(shard.nowMs + 30_000)).toBe(true);
});
