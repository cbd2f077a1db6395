// Shared by the baselines. They serve Halo's paths, `/v1/kv/{key}`, and start with the benchmark's data set. Each
// baseline has as little code as possible, without authorization or checks.

import { DurableObject } from "cloudflare:workers";
import { DATA_SET, DATA_SET_KEYS, keyName, startValue } from "../data-set.ts";

const PATH_PREFIX = "/v1/kv/";
const encoder = new TextEncoder();

export function keyOf(request: Request): string {
  return decodeURIComponent(new URL(request.url).pathname.slice(PATH_PREFIX.length));
}

type Entries = Iterable<readonly [key: string, value: Uint8Array]>;

export function* dataSet(): Entries {
  for (let number = 0; number < DATA_SET_KEYS; number += 1) {
    yield [`${DATA_SET}/${keyName(number)}`, encoder.encode(startValue(number))];
  }
}

/** An object with a table of entries. A PUT writes one row: `WITHOUT ROWID` avoids a second index. */
export class TableStore<Env> extends DurableObject<Env> {
  /** `initial`: the entries with which an empty table is filled. */
  constructor(state: DurableObjectState, env: Env, initial: Entries = dataSet()) {
    super(state, env);
    state.storage.transactionSync(() => this.#fill(state.storage.sql, initial));
  }

  write(key: string, value: ArrayBuffer): void {
    this.ctx.storage.sql.exec(
      "INSERT INTO entries (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
      key,
      value,
    );
  }

  read(key: string): ArrayBuffer | undefined {
    const [row] = this.ctx.storage.sql.exec<{ value: ArrayBuffer }>("SELECT value FROM entries WHERE key = ?", key);
    return row?.value;
  }

  #fill(sql: SqlStorage, initial: Entries): void {
    sql.exec("CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID");
    if (sql.exec<{ present: number }>("SELECT count(*) AS present FROM entries").one().present > 0) return;
    for (const [key, value] of initial) sql.exec("INSERT INTO entries (key, value) VALUES (?, ?)", key, value);
  }
}

export function entryReply(value: BodyInit | undefined): Response {
  return value === undefined ? new Response("no such entry", { status: 404 }) : new Response(value);
}
