import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Mutation } from "../../../durable/store/command.ts";
import {
  groupOf,
  groupOfOwner,
  NO_OUTCOMES,
  OUTCOME_GROUPS,
  OutcomeNumbers,
} from "../../../durable/store/outcome-numbers.ts";
import { bytesReturned } from "../../../durable/store/sizes.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { CheckpointTable } from "./checkpoint-table.ts";
import { StoreModel } from "./model.ts";
import { increment, OneShard, put, SLOT, START_MS, touch, transaction } from "./one-shard.ts";

const RECORDS_MAX = 100;

describe("numbers of remembered outcomes", () => {
  it("make only the group that floods the table forget outcomes", () => {
    const numbers = new OutcomeNumbers(NO_OUTCOMES, RECORDS_MAX);
    const calm = [numbers.next(0), numbers.next(3)];
    const flood = Array.from({ length: 2 * RECORDS_MAX }, () => numbers.next(5));
    const isKept = (sequence: number) => !numbers.isForgotten(sequence);
    expect(calm.filter(isKept)).toEqual(calm);
    expect(flood.filter(isKept)).toEqual(flood.slice(-(RECORDS_MAX - calm.length)));
  });

  it("identify their group, are unique, and continue after a restart", () => {
    fc.assert(
      fc.property(fc.array(fc.nat({ max: OUTCOME_GROUPS - 1 })), (groups) => {
        const numbers = new OutcomeNumbers(NO_OUTCOMES, RECORDS_MAX);
        const given = groups.map((group) => numbers.next(group));
        const restarted = new OutcomeNumbers(numbers.ranges, RECORDS_MAX);
        expect(given.map(groupOf)).toEqual(groups);
        expect(new Set([...given, restarted.next(groups[0] ?? 0)]).size).toBe(groups.length + 1);
      }),
    );
  });

  it("give administrators their own group", () => {
    expect(groupOfOwner(undefined)).toBe(0);
    fc.assert(fc.property(fc.string(), (owner) => groupOfOwner(owner) > 0 && groupOfOwner(owner) < OUTCOME_GROUPS));
  });
});

it("a retry of a limited caller gets its first answer, after a checkpoint and a restart too", () => {
  const shard = new OneShard();
  const once = increment("n", "1", { idempotency: { id: "i", fingerprint: "f" }, owner: "token:a" });
  const first = shard.do(once);
  shard.restart();
  expect(shard.do(once)).toEqual(first);
});

describe("large outcomes", () => {
  const MIB = 1024 * 1024;
  /** Room for 4,000 KiB: three outcomes of 1 MiB, and most of a fourth. */
  const OPTIONS = { idempotencyRecordsMax: 1_000 };
  const GET = { kind: "get", slot: SLOT, key: "a" } as const;
  const by = (owner: string, id: string) => ({ owner, idempotency: { id, fingerprint: "f" } });
  const calm = increment("n", "1", by("token:calm", "i"));
  const ids = Array.from({ length: 10 }, (_, at) => String(at));
  const flood = ids.map((id) => transaction({ onSuccess: [GET, touch("a")], ...by("token:flood", id) }));
  const batch = { stampMs: START_MS, mutations: [put("a", "", { value: new Uint8Array(MIB) }), calm, ...flood] };
  const keptBy = (store: Store) => ids.filter((id) => store.remembered(SLOT, "a", id) !== undefined);
  const apply = (store: Store, ...mutations: Mutation[]) => store.apply({ stampMs: START_MS, mutations });
  const inTurn = (store: Store) => batch.mutations.flatMap((one) => apply(store, one));

  it("are limited in bytes, and displace only the oldest of their own caller", () => {
    const table = new CheckpointTable();
    const store = new Store(table, EMPTY_STORE_STATE, OPTIONS);
    const [, first, ...large] = inTurn(store);
    expect(large.map(bytesReturned)).toEqual(ids.map(() => MIB));
    expect(keptBy(store)).toEqual(ids.slice(-4));
    table.write(store.checkpointDelta());
    expect(table.recordCount).toBe(1 + 4);
    const restarted = new Store(table, table.state, OPTIONS);
    expect(keptBy(restarted)).toEqual(ids.slice(-4));
    expect(apply(restarted, calm)).toEqual([first]);
  });

  it("count as much in the shard to which their slot moves", () => {
    const source = new Store(new CheckpointTable(), EMPTY_STORE_STATE);
    inTurn(source);
    const target = new Store(new CheckpointTable(), EMPTY_STORE_STATE, OPTIONS);
    const move = { slot: SLOT, move: 1, attempt: 1 };
    apply(
      target,
      { kind: "found_slots", slots: new Uint8Array(SLOT_COUNT / 8) },
      { kind: "move", step: "import", from: 0, ...move },
      { kind: "import", chunk: 1, rows: [], removals: [], records: [...source.unwrittenRecords], ...move },
    );
    expect(keptBy(target)).toEqual(ids.slice(-4));
  });

  it("get the same numbers in the model", () => {
    const store = new Store(new CheckpointTable(), EMPTY_STORE_STATE, OPTIONS);
    const model = new StoreModel(OPTIONS.idempotencyRecordsMax);
    inTurn(store);
    model.apply(batch);
    expect(store.state.outcomes).toEqual(model.state.outcomes);
    expect(model.remembered.filter(({ isForgotten }) => !isForgotten).map(({ id }) => id)).toEqual([
      "i",
      ...keptBy(store),
    ]);
  });
});
