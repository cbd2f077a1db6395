import { describe, expect, it } from "vitest";
import { recordKey, storedKey } from "../../../common/keys/keyspace.ts";
import { IDEMPOTENCY_RETENTION_MS, NAMESPACES_MAX } from "../../../common/keys/limits.ts";
import { Growths } from "../../../durable/shard/admission/growths.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { OUTCOME_QUEUES_MAX } from "../../../durable/store/state/outcome-queues.ts";
import {
  append,
  increment,
  limit,
  OneShard,
  prefix,
  purge,
  put,
  remove,
  SLOT,
  START_MS,
  transaction,
} from "./one-shard.ts";

const kept = (id = "payment-7") => ({ idempotency: { id, fingerprint: "f".repeat(64), retention: "kept" } }) as const;
const PAYMENT = increment("balance", "100", kept());

describe("a kept record answers a repeat", () => {
  const RECORD = { slot: SLOT, key: recordKey("balance", "payment-7"), version: 1 };
  it.each<[string, (shard: OneShard) => unknown]>([
    ["a restart", (shard) => shard.restart()],
    ["a trim of all other records", (shard) => shard.do({ kind: "forget_outcomes", bytesMax: 0 })],
    ["a purge of its namespace", (shard) => shard.do(purge(prefix("")))],
    ["a purge of all locks", (shard) => shard.do(purge({ kind: "locks", namespace: "" }))],
    ["an eviction that names it", (shard) => shard.do({ kind: "reclaim", rows: [RECORD], evicts: true })],
    ["all but a millisecond of a day", (shard) => shard.apply(START_MS + IDEMPOTENCY_RETENTION_MS - 1)],
  ])("after %s", (_, event) => {
    const shard = new OneShard();
    const first = shard.do(PAYMENT);
    expect(shard.row(RECORD.key)).toMatchObject(RECORD);
    shard.do(remove("other", { idempotency: { id: "newer", fingerprint: "f" } }));
    event(shard);
    expect(shard.do(PAYMENT)).toEqual(first);
    expect(shard.do({ ...PAYMENT, idempotency: { id: "payment-7", fingerprint: "g" } }).kind).toBe(
      "idempotency_conflict",
    );
  });
});

it("a record that an earlier format has stored answers a repeat, but is not kept", () => {
  const shard = new OneShard();
  const first = shard.do({ ...PAYMENT, idempotency: { ...kept().idempotency, retention: undefined } });
  expect(shard.do(PAYMENT)).toEqual(first);
  expect(shard.store.usage.recordBytes).toBe(0);
});

it("after a day the key counts again, and the new record takes the space of the old one", () => {
  const shard = new OneShard();
  shard.do(PAYMENT);
  const { recordBytes } = shard.store.usage;
  expect(shard.apply(START_MS + IDEMPOTENCY_RETENTION_MS, PAYMENT, PAYMENT)).toMatchObject([
    { value: "200" },
    { value: "200" },
  ]);
  expect(shard.store.usage.recordBytes).toBe(recordBytes);
});

it("kept records count in each namespace, up to the limit of namespaces, and take no version", () => {
  const shard = new OneShard();
  const missing = (at: number) => remove(storedKey(`t${at}`, "k"), { ifMatch: "any", ...kept() });
  for (let at = 0; at < NAMESPACES_MAX; at++) expect(shard.do(missing(at)).kind).toBe("precondition_failed");
  expect(shard.do(missing(NAMESPACES_MAX)).kind).toBe("table_full");
  shard.restart();
  const { bytes, keys, recordBytes } = shard.store.usage.of(`t${2 * OUTCOME_QUEUES_MAX}`);
  expect({ keys, recordBytes, revision: shard.store.revision }).toEqual({ keys: 0, recordBytes: bytes, revision: 0 });
  expect(shard.store.usage.recordBytes).toBe(shard.store.usage.bytes);
});

it.each<[string, KeyMutation]>([
  ["an increment", increment("n", "-1.2345678901234567e-300", { isFloat: true, ttlMs: 1e9, ...kept() })],
  ["an append", append("large", "x", kept())],
  ["a rate limit", limit("login", kept())],
  ["a write that returns the previous value", put("large", "x", { returnPrevious: true, ...kept() })],
  ["a write that returns a long content type", put("typed", "x", { returnPrevious: true, ...kept() })],
  [
    "a transaction that reads a content type which it has written",
    transaction({
      onSuccess: [put("a", "", { contentType: "ÿ".repeat(255) }), { kind: "get", slot: SLOT, key: "a" }],
      ...kept(),
    }),
  ],
  [
    "a transaction that reads what it has written",
    transaction({
      onSuccess: [
        put("a", "x".repeat(9_000)),
        { kind: "get", slot: SLOT, key: "a" },
        { kind: "get", slot: SLOT, key: "large" },
      ],
      ...kept(),
    }),
  ],
])("the leader expects enough space for the record of %s", (_, mutation) => {
  const shard = new OneShard();
  shard.do(put("large", "x".repeat(50_000)));
  shard.do(put("typed", "x", { contentType: "ÿ".repeat(255), metadata: JSON.stringify("m".repeat(900)), tags: ["t"] }));
  const expected = new Growths(shard.store).of(mutation).at(-1)?.rowBytes ?? 0;
  shard.do(mutation);
  const spareBytes = expected - shard.store.usage.recordBytes;
  expect(spareBytes).toBeGreaterThanOrEqual(0);
  expect(spareBytes).toBeLessThan(400);
});

describe("of the records that give way", () => {
  const sent = (count: number, retention?: "retries", owner?: string) =>
    Array.from({ length: count }, (_, at) =>
      remove("k", {
        owner,
        idempotency: { id: `${retention} ${owner} ${at}`.padEnd(40), fingerprint: "f", retention },
      }),
    );

  /** Applies the groups in order, leaves room for 100 records, and counts what is left of each group. */
  function leftOf(...groups: KeyMutation[][]): number[] {
    const shard = new OneShard();
    shard.apply(START_MS, ...groups.flat());
    shard.restart();
    shard.do({ kind: "forget_outcomes", bytesMax: (100 * shard.store.outcomeQueues.bytes) / groups.flat().length });
    return groups.map((group) => group.filter((one) => shard.store.answerBefore(one) !== undefined).length);
  }

  it("those of generated keys go first, even if they are newer", () =>
    expect(leftOf(sent(70), sent(500, "retries"))).toEqual([70, 30]));

  it("a flood of chosen keys leaves a quarter of the space for retries", () =>
    expect(leftOf(sent(40, "retries"), sent(500))).toEqual([25, 75]));

  it("one caller's chosen keys do not displace another caller's generated ones", () =>
    expect(leftOf(sent(40, "retries"), sent(500, undefined, "token:flood"))).toEqual([40, 60]));
});

it("a namespace knows by when its next kept record expires", () => {
  const HOUR_MS = 3_600_000;
  const shard = new OneShard();
  const hourOf = (namespace: string, hour: number) =>
    shard.store.usage.recordExpiryMs(namespace, hour * HOUR_MS) / HOUR_MS;
  for (const hour of [1.5, 9.5, 24.5]) shard.apply(hour * HOUR_MS, increment("n", "1", kept(`${hour}`)));
  shard.restart();
  expect([hourOf("", 25), hourOf("", 26), hourOf("", 34), hourOf("other", 25)]).toEqual([26, 34, 49, 49]);
  shard.apply(25.75 * HOUR_MS, { kind: "reclaim", rows: [{ slot: SLOT, key: recordKey("n", "1.5"), version: 1 }] });
  expect(hourOf("", 25.75)).toBe(34);
});
