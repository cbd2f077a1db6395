// The tables of an object that could not raise its format when it opened.

import { expect, onTestFinished, test } from "vitest";
import { FORMATS } from "../../../common/format.ts";
import { FORMAT_KEY, openFormat, tablesWithFormat } from "../../../durable/persistence/stored-format.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { createPlatformTables, objectStorage } from "../../support/platform/object-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";

/** Opens an object of format 4 with one row, whose database is full until `disk.onStatement` is replaced. */
function openFull() {
  const disk = new SqliteDisk();
  onTestFinished(() => disk.close());
  const port = disk.open();
  createPlatformTables(port);
  const storage = objectStorage(port, { sync: async () => {}, onChange: () => {} });
  storage.kv.put(FORMAT_KEY, 4);
  storage.sql.exec("CREATE TABLE data (id INTEGER); INSERT INTO data VALUES (1)");
  disk.onStatement = (query) => {
    if (query.startsWith("INSERT")) throw new Error(PLATFORM_ERRORS.databaseFull);
  };
  expect(openFormat(storage)).toBe(4);
  return { disk, kv: storage.kv, tables: tablesWithFormat(storage) };
}

test("a full database can delete rows and tables without the new format", () => {
  const { kv, tables } = openFull();
  expect(tables.sql.exec("DELETE FROM data").rowsWritten).toBe(1);
  tables.sql.exec("DROP TABLE data");
  expect(kv.get(FORMAT_KEY)).toBe(4);
});

test("no row is inserted while the format cannot be stored, even if the row would fit", () => {
  const { disk, tables } = openFull();
  disk.onStatement = (query) => {
    if (/^INSERT .*_cf_KV/.test(query)) throw new Error(PLATFORM_ERRORS.databaseFull);
  };
  expect(() => tables.sql.exec("INSERT INTO data VALUES (2)")).toThrow(PLATFORM_ERRORS.databaseFull);
  expect(tables.sql.exec("SELECT id FROM data").toArray()).toEqual([{ id: 1 }]);
});

test("the format is stored again after a transaction that was rolled back", () => {
  const { disk, kv, tables } = openFull();
  disk.onStatement = () => {};
  const insert = () => tables.sql.exec("INSERT INTO data VALUES (2)");
  const insertAndFail = () => {
    insert();
    throw new Error("rolled back");
  };
  expect(() => tables.transactionSync(insertAndFail)).toThrow("rolled back");
  expect(kv.get(FORMAT_KEY)).toBe(4);
  insert();
  expect(kv.get(FORMAT_KEY)).toBe(FORMATS.max);
});
