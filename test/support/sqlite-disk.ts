// The disk of one replica as real SQLite (Node's own, in memory) behind the port that a Durable Object's storage has, with the
// platform's rules. What one turn writes becomes durable together, and turns become durable in order: a crash loses the last
// ones, whole. Opening the disk again supersedes the instance before, which fails at every access from then on.
// test/workerd/storage/sql-contract.test.ts compares it with the runtime's own SQLite.

import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";
import type { SqlCursor, SqlPort, SqlValue } from "../../durable/persistence/sql-port.ts";
import { StorageGoneError } from "../simulation/sim-storage.ts";

/** Of the platform: bindings of one statement, and bytes of one value. */
const BINDINGS_MAX = 100;
const VALUE_BYTES_MAX = 2_000_000;

const REFUSED = /^\s*(pragma|begin|commit|end|rollback|savepoint|release|attach|detach|vacuum)\b/i;

/** As in workerd, free pages do not count. */
const SIZE_QUERY =
  "SELECT (page_count - freelist_count) * page_size AS size FROM pragma_page_count, pragma_freelist_count, pragma_page_size";

type Row = Record<string, SqlValue>;

interface Prepared {
  /** Returns its rows as arrays, which Node builds much faster than objects. */
  readonly statement: StatementSync;
  /** Empty: the statement returns no rows. */
  readonly columns: readonly string[];
}

export class SqliteDisk {
  /** Called before each statement of an instance; what it throws is the statement's failure. */
  onStatement: (query: string, bindings: readonly SqlValue[]) => void = () => {};
  /** Called before the first write of each turn. */
  onTurn: () => void = () => {};
  /** The rows that queries of its instances have returned. */
  rowsRead = 0;
  readonly #db: DatabaseSync;
  readonly #statements = new Map<string, Prepared>();
  /** The instance that may use the disk, counted from 1. */
  #instance = 0;
  /** Turns that have written and are not known to be durable: each is a savepoint, numbered like this. */
  #firstTurn = 1;
  #lastTurn = 0;
  #isInTurn = false;

  constructor(content?: Uint8Array) {
    this.#db = new DatabaseSync(":memory:");
    if (content !== undefined) this.#db.deserialize(content);
  }

  /** Storage for a new instance. `onSuperseded` is called before an access fails because a newer instance has the disk. */
  open(onSuperseded = () => {}): SqlPort {
    this.#instance += 1;
    const instance = this.#instance;
    const check = () => {
      if (instance === this.#instance) return;
      onSuperseded();
      throw new StorageGoneError("this instance has been superseded");
    };
    return this.#port(check, true);
  }

  /** Storage through which a test reads, without superseding the instance. */
  observe(): SqlPort {
    return this.#port(() => {}, false);
  }

  #port(check: () => void, countsRows: boolean): SqlPort {
    const disk = this;
    return {
      sql: {
        exec<R extends Row>(query: string, ...bindings: SqlValue[]) {
          check();
          const cursor = disk.#exec<R>(query, bindings);
          if (countsRows) disk.rowsRead += cursor.rowsRead;
          return cursor;
        },
        get databaseSize() {
          check();
          return Number(disk.#prepared(SIZE_QUERY).statement.get()?.[0]);
        },
      },
      transactionSync: (run) => {
        check();
        return this.#transaction(run);
      },
    };
  }

  /** The instance has lost its storage, and no other has it yet. */
  supersede(): void {
    this.#instance += 1;
  }

  /** What was written since the last turn is one turn. Returns the number of the last one that has written anything. */
  endTurn(): number {
    this.#isInTurn = false;
    return this.#lastTurn;
  }

  /** All turns up to this one are durable. */
  flushed(turn: number): void {
    if (this.#isInTurn || turn < this.#lastTurn || this.#firstTurn > this.#lastTurn) return;
    this.#db.exec(`RELEASE turn_${this.#firstTurn}`);
    this.#firstTurn = this.#lastTurn + 1;
  }

  /** The instance ends, and with it whatever was written after this turn. */
  crash(turn: number): void {
    this.supersede();
    const firstLost = Math.max(turn + 1, this.#firstTurn);
    if (firstLost <= this.#lastTurn) this.#db.exec(`ROLLBACK TO turn_${firstLost}`);
    this.#isInTurn = false;
    this.flushed(this.#lastTurn);
  }

  /** The whole database, of which `new SqliteDisk` makes another. All turns must be durable. */
  copy(): SqliteDisk {
    return new SqliteDisk(this.#db.serialize());
  }

  close(): void {
    this.supersede();
    this.#db.close();
  }

  #exec<R extends Row>(text: string, bindings: readonly SqlValue[]): SqlCursor<R> {
    // No statement of the adapter has a semicolon in it.
    const queries = text.split(";").filter((query) => query.trim() !== "");
    if (queries.length > 1 && bindings.length > 0) throw new Error("expected one statement with these bindings");
    let cursor = new Cursor<R>([], [], 0);
    for (const query of queries) {
      this.onStatement(query, bindings);
      cursor = this.#run(query, bindings, cursor.rowsWritten);
    }
    return cursor;
  }

  /** `written`: the rows that the earlier statements of the same text have written. */
  #run<R extends Row>(query: string, bindings: readonly SqlValue[], written: number): Cursor<R> {
    if (REFUSED.test(query)) throw new Error(`not authorized: ${query}`);
    if (bindings.length > BINDINGS_MAX) throw new Error("too many SQL variables");
    const values = bindings.map(boundValue);
    const { statement, columns } = this.#prepared(query);
    if (columns.length > 0) {
      const rows = statement.all(...values) as unknown as unknown[][];
      return new Cursor(columns, rows.map(withBuffers), written);
    }
    this.#beginTurn();
    return new Cursor([], [], written + rowsWrittenBy(query, Number(statement.run(...values).changes)));
  }

  #prepared(query: string): Prepared {
    let prepared = this.#statements.get(query);
    if (prepared === undefined) {
      const statement = this.#db.prepare(query);
      statement.setReturnArrays(true);
      prepared = { statement, columns: statement.columns().map(({ name }) => name) };
      this.#statements.set(query, prepared);
    }
    return prepared;
  }

  #beginTurn(): void {
    if (this.#isInTurn) return;
    this.#isInTurn = true;
    this.#lastTurn += 1;
    this.onTurn();
    this.#db.exec(`SAVEPOINT turn_${this.#lastTurn}`);
  }

  #transaction<T>(run: () => T): T {
    this.#beginTurn();
    this.#db.exec("SAVEPOINT of_port");
    try {
      const result = run();
      this.#db.exec("RELEASE of_port");
      return result;
    } catch (error) {
      this.#db.exec("ROLLBACK TO of_port; RELEASE of_port");
      throw error;
    }
  }
}

function boundValue(value: SqlValue): SQLInputValue {
  if (value === null || typeof value === "number") return value;
  const bytes = typeof value === "string" ? Buffer.byteLength(value) : value.byteLength;
  if (bytes > VALUE_BYTES_MAX) throw new Error("string or blob too big");
  // Views are bound as they are (see `blob` of the schema).
  return value instanceof ArrayBuffer ? new Uint8Array(value) : value;
}

function rowsWrittenBy(query: string, changes: number): number {
  if (/^\s*create table (?!if)/i.test(query)) return 2;
  // SQLite leaves the count of the last change as it was where a statement changes no rows.
  return /^\s*(insert|update|delete|replace)\b/i.test(query) ? changes : 0;
}

/** Node gives each blob a buffer of its own, so none needs a copy. */
function withBuffers(values: readonly unknown[]): SqlValue[] {
  return values.map((value) => (value instanceof Uint8Array ? value.buffer : value) as SqlValue);
}

class Cursor<R extends Row> implements SqlCursor<R> {
  readonly rowsRead: number;
  readonly rowsWritten: number;
  readonly #columns: readonly string[];
  readonly #rows: SqlValue[][];

  constructor(columns: readonly string[], rows: SqlValue[][], rowsWritten: number) {
    this.#columns = columns;
    this.#rows = rows;
    this.rowsRead = rows.length;
    this.rowsWritten = rowsWritten;
  }

  toArray(): R[] {
    return this.#rows.map((values) => {
      const row: Row = {};
      let at = 0;
      for (const name of this.#columns) row[name] = values[at++] as SqlValue;
      return row as R;
    });
  }

  one(): R {
    const [row] = this.toArray();
    if (row === undefined || this.rowsRead > 1) throw new Error(`expected exactly one row, found ${this.rowsRead}`);
    return row;
  }

  raw<Values extends SqlValue[]>(): Values[] {
    return this.#rows as Values[];
  }

  [Symbol.iterator](): Iterator<R> {
    return this.toArray()[Symbol.iterator]();
  }
}
