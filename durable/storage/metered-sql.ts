// Wraps the object's SQLite, and counts the rows read and written as the platform bills them.

import type { SqlCursor, SqlDatabase, SqlValue } from "./sql-port.ts";

export class MeteredSql {
  readonly #sql: SqlDatabase;
  /**
   * The newest cursor. Its row count is final only after it has been consumed, so the count is added when the next
   * statement begins.
   */
  #newest: Pick<SqlCursor<unknown>, "rowsRead"> | undefined;
  #rowsRead = 0;
  #rowsWritten = 0;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  /** Runs a query or a change of the schema. Does not count written rows. */
  exec<Row extends Record<string, SqlValue>>(query: string, ...bindings: SqlValue[]): SqlCursor<Row> {
    this.#rowsRead += this.#newest?.rowsRead ?? 0;
    const cursor = this.#sql.exec<Row>(query, ...bindings);
    this.#newest = cursor;
    return cursor;
  }

  /** Runs a statement that writes rows, and counts these rows. */
  run(query: string, ...bindings: SqlValue[]): void {
    this.#rowsWritten += this.exec(query, ...bindings).rowsWritten;
  }

  get rowsRead(): number {
    return this.#rowsRead + (this.#newest?.rowsRead ?? 0);
  }

  get rowsWritten(): number {
    return this.#rowsWritten;
  }

  /** Size of the whole database. */
  get bytes(): number {
    return this.#sql.databaseSize;
  }
}
