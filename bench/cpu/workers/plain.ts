// The same calls to one plain Durable Object with a SQLite table.

import { DurableObject } from "cloudflare:workers";
import {
  areAbsent,
  areBinary,
  areValues,
  BINARY,
  BINARY_KEYS,
  type Calls,
  isValue,
  KEYS,
  LARGE,
  newUrls,
  nextKey,
  respond,
  SMALL,
} from "./calls.ts";

export class Store extends DurableObject<unknown> {
  readonly #sql = this.ctx.storage.sql;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    this.#sql.exec("CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID");
  }

  read(key: string) {
    return this.#sql.exec("SELECT value FROM entries WHERE key = ?", key).toArray()[0]?.value;
  }

  readMany(keys: string[]) {
    return keys.map((key) => this.read(key));
  }

  write(key: string, value: string | Uint8Array): void {
    this.#sql.exec("INSERT OR REPLACE INTO entries VALUES (?, ?)", key, value);
  }
}

type Stores = DurableObjectNamespace<Store>;

let writes = 0;

/** Writes and the large value have their own objects, so that their rows do not slow down the searches of other calls. */
function stub(stores: Stores, key = "") {
  return stores.getByName(key === "large" ? key : key.startsWith("put:") ? "writes" : "store");
}

const parse = (text: unknown): unknown => JSON.parse(text as string);
const get = async (stores: Stores) => isValue(parse(await stub(stores).read(nextKey())));

/** Writes a different value each time, because SQLite would skip a page that has not changed. */
function put(stores: Stores, key: string, value: object): Promise<void> {
  return stub(stores, key).write(key, JSON.stringify({ ...value, id: writes++ }));
}

const CALLS: Calls<Stores> = {
  async seed(stores) {
    for (const key of KEYS) await put(stores, key, SMALL);
    for (const key of BINARY_KEYS) await stub(stores).write(key, BINARY);
    await put(stores, "large", LARGE);
  },
  get,
  hit: get,
  put: (stores) => put(stores, `put:${nextKey()}`, SMALL),
  many: async (stores) => areValues((await stub(stores).readMany(KEYS)).map(parse)),
  manyBytes: async (stores) => areBinary(await stub(stores).readMany(BINARY_KEYS)),
  manyMiss: async (stores) => areAbsent(await stub(stores).readMany(newUrls())),
  getLarge: async (stores) => isValue(parse(await stub(stores, "large").read("large")), LARGE),
  putLarge: (stores) => put(stores, "large", LARGE),
};

export default {
  fetch: ({ url }: Request, _: unknown, ctx: { readonly exports: { readonly Store: Stores } }) =>
    respond(url, ctx.exports.Store, CALLS),
};
