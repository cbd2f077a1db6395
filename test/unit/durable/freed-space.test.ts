// Rows that no longer count give their space back, on the production adapter and real SQLite.

import { expect, test } from "vitest";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { range } from "./collected-shard.ts";
import { put, SqlReplica } from "./sql-replica.ts";

const KEYS = range(12).map((number) => `k${number}`);
const VALUE = "x".repeat(20_000);

function remove(key: string, returnPrevious?: true): Mutation {
  return { kind: "delete", slot: 3, key, returnPrevious, idempotency: { id: "delete", fingerprint: "f" } };
}

/** Applies the mutations, and returns the size of the tree's pages when checkpoint and merges have ended. */
function bytesAfter(replica: SqlReplica, mutations: readonly Mutation[], stampMs = 1_000): number {
  replica.append({ stampMs, mutations });
  replica.finishCheckpoint();
  for (let steps = 0; replica.storage.compact(); steps++) expect(steps).toBeLessThan(10_000);
  const copy = replica.disk.copy();
  const { sql } = copy.open();
  const tables = sql.exec<{ name: string }>("SELECT name FROM sqlite_master WHERE name LIKE 'segment_%'").toArray();
  const sizes = tables.map(({ name }) =>
    Number(sql.exec(`SELECT TOTAL(length(data)) AS bytes FROM ${name}`).one().bytes),
  );
  copy.close();
  return sizes.reduce((sum, size) => sum + size, 0);
}

test.each<[string, number, Mutation[]]>([
  ["all values are deleted with idempotency keys", 0.1, KEYS.map((key) => remove(key))],
  ["half of them are deleted with idempotency keys", 0.6, KEYS.slice(6).map((key) => remove(key))],
  ["all values are replaced by small ones", 0.1, KEYS.map((key) => put(key, "1"))],
])("space is freed when %s", (_what, share, mutations) => {
  const replica = new SqlReplica();
  const full = bytesAfter(
    replica,
    KEYS.map((key) => put(key, VALUE, "put")),
  );
  expect(bytesAfter(replica, mutations)).toBeLessThan(share * full);
});

test.each<[string, Mutation[], number]>([
  ["are forgotten", [{ kind: "forget_outcomes", bytesMax: 1 }], 1_000],
  ["have expired", [], 2 * IDEMPOTENCY_RETENTION_MS],
])("space is freed when large outcomes %s", (_what, mutations, stampMs) => {
  const replica = new SqlReplica();
  let full = 0;
  for (const key of KEYS) full = bytesAfter(replica, [put(key, VALUE), remove(key, true)]);
  expect(bytesAfter(replica, mutations, stampMs)).toBeLessThan(0.2 * full);
});

test("merging ends although the tree holds more than its rows account for", () => {
  const replica = new SqlReplica();
  const scopes = range(40).map(
    (number) => ({ kind: "prefix", namespace: "", prefix: `${number}`.padEnd(500) }) as const,
  );
  expect(
    bytesAfter(
      replica,
      scopes.map((scope) => ({ kind: "purge", scope, isSoft: false })),
    ),
  ).toBeGreaterThan(20_000);
});

test("a restart does not rewrite a tree whose index of long keys is as large as its entries", () => {
  const before = new SqlReplica();
  const keys = range(100).map((number) => `${number}`.padEnd(500));
  bytesAfter(
    before,
    keys.map((key) => put(key, "1")),
  );
  const replica = new SqlReplica(before.disk);
  bytesAfter(replica, [put("k", "1")]);
  expect(replica.storage.rowsWritten).toBeLessThan(keys.length / 2);
});
