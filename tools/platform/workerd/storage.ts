// Imposes production's write time, size limit and row quotas on an object's real storage, by replacing its methods.

import { needsWriteQuota, PLATFORM_ERRORS } from "../profiles.ts";
import type { ObjectRecord } from "./account.ts";
import type { Context } from "./context.ts";

const PAGE_BYTES = 4_096;

/**
 * With the compatibility flag `experimental`, workerd has this method to set SQLite's page limit. SQLite itself then
 * throws SQLITE_FULL.
 */
interface LimitedSql extends SqlStorage {
  setMaxPageCountForTest(pages: number): void;
}

export function imposeOnStorage(storage: DurableObjectStorage, context: Context, record: ObjectRecord): void {
  const { sql, kv } = storage;
  const meter = new RowMeter(context, record);
  const limitSize = () =>
    (sql as LimitedSql).setMaxPageCountForTest(Math.ceil(context.account.profile.objectStorageBytes / PAGE_BYTES));
  const [exec, sync, deleteAll] = [sql.exec.bind(sql), storage.sync.bind(storage), storage.deleteAll.bind(storage)];

  limitSize();
  Object.assign(sql, {
    exec(query: string, ...bindings: unknown[]) {
      if (!needsWriteQuota(query)) return meter.select(() => exec(query, ...bindings));
      meter.assertMayWrite();
      const cursor = exec(query, ...bindings);
      if (cursor.rowsWritten > 0 || /^\s*DROP/i.test(query)) meter.write(cursor.rowsWritten);
      return cursor;
    },
  });
  Object.assign(kv, {
    get: meter.reading(kv.get.bind(kv)),
    put: meter.writing(kv.put.bind(kv)),
    delete: meter.writing(kv.delete.bind(kv)),
  });
  Object.assign(storage, {
    get: rejecting(meter.reading(storage.get.bind(storage))),
    put: rejecting(meter.writing(storage.put.bind(storage))),
    setAlarm: rejecting(meter.writing(storage.setAlarm.bind(storage))),
    deleteAlarm: rejecting(meter.writing(storage.deleteAlarm.bind(storage))),
    // Sets the size limit again, because `deleteAll` replaces the database, and the new one has lost that limit.
    deleteAll: () => deleteAll().then(limitSize),
    sync: () => Promise.all([sync(), context.passGate()]).then(() => context.beginEvent()),
  });
}

type Method<Args extends unknown[], Result> = (...args: Args) => Result;

function rejecting<Args extends unknown[], Result>(method: Method<Args, Result>): Method<Args, Promise<Result>> {
  return async (...args) => method(...args);
}

/** Charges rows to the day's quotas, and closes the output gate after a write. Throws if a quota is used up. */
class RowMeter {
  readonly #context: Context;
  readonly #record: ObjectRecord;
  /** The cursor of the last SELECT. It reads its rows lazily, so they are charged at the next read. */
  #lastCursor: { readonly rowsRead: number } | undefined;
  #lastWriteEvent: number | undefined;

  constructor(context: Context, record: ObjectRecord) {
    this.#context = context;
    this.#record = record;
  }

  assertMayWrite(): void {
    if (this.#context.account.quotas.isUsedUp("rowsWrittenPerDay")) throw new Error(PLATFORM_ERRORS.rowsWritten);
  }

  write(rows: number): void {
    const { account, event } = this.#context;
    account.quotas.charge("rowsWrittenPerDay", rows);
    // The writes of one event are confirmed together.
    if (event !== this.#lastWriteEvent) this.#context.closeGateUntil(account.confirmedAtMs(this.#record));
    this.#lastWriteEvent = event;
  }

  select<Cursor extends { readonly rowsRead: number }>(open: () => Cursor): Cursor {
    this.#read(0);
    const cursor = open();
    this.#lastCursor = cursor;
    return cursor;
  }

  /** Returns `method`, charged as one row read. */
  reading<Args extends unknown[], Result>(method: Method<Args, Result>): Method<Args, Result> {
    return (...args) => {
      this.#read(1);
      return method(...args);
    };
  }

  /** Returns `method`, charged as one row written. */
  writing<Args extends unknown[], Result>(method: Method<Args, Result>): Method<Args, Result> {
    return (...args) => {
      this.assertMayWrite();
      this.write(1);
      return method(...args);
    };
  }

  #read(rows: number): void {
    const { quotas } = this.#context.account;
    quotas.charge("rowsReadPerDay", this.#lastCursor?.rowsRead ?? 0);
    this.#lastCursor = undefined;
    if (quotas.isUsedUp("rowsReadPerDay")) throw new Error(PLATFORM_ERRORS.rowsRead);
    quotas.charge("rowsReadPerDay", rows);
  }
}
