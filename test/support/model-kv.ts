// A model of Workers KV with the behaviour that Miniflare lacks: stale reads, and one write a second for a key.

import type { KVListOptions, KVMethods, KVPutOptions } from "../../client/kv/types.ts";

const now = () => Math.floor(Date.now() / 1_000);

/** The start of the cursor of an empty page. Other cursors are base64. */
const AFTER_EMPTY_PAGE = "empty-";

interface Row {
  readonly value: Uint8Array;
  readonly expiration: number | undefined;
  readonly metadata: unknown;
}

interface Hooks {
  /** Runs a call such as `KV put a`, and may delay or fail it. */
  around<T>(call: string, run: () => T): Promise<T>;
}

export class ModelKV {
  readonly rows = new Map<string, Row>();
  isDown = false;
  /** Whether an empty page with a cursor precedes each page of a listing, as it does behind many deleted keys. */
  hasEmptyPages = false;
  /** The number of puts and deletes that were applied. */
  writes = 0;
  /** Chooses for each read how far behind it is. */
  staleMs = () => 0;
  readonly #hooks: Hooks;
  /** The state before each write. */
  readonly #history: { readonly untilMs: number; readonly rows: ReadonlyMap<string, Row> }[] = [];
  readonly #writtenMs = new Map<string, number>();
  #cached: ReadonlyMap<string, Row> | undefined;

  constructor(hooks: Hooks) {
    this.#hooks = hooks;
  }

  /** Makes reads and listings show the present state from now on, as a cache would. */
  freezeReads(): void {
    this.#cached = new Map(this.rows);
  }

  text(key: string): string | undefined {
    const row = this.rows.get(key);
    return row && Buffer.from(row.value).toString();
  }

  async get(key: string | readonly string[], type?: string): Promise<unknown> {
    if (typeof key === "string") return (await this.getWithMetadata(key, type)).value;
    return new Map(await Promise.all(key.map(async (one) => [one, await this.get(one, type)] as const)));
  }

  getWithMetadata(key: string, type?: string) {
    return this.#hooks.around(`KV get ${key}`, () => {
      const row = this.#visible().get(key);
      const value = row && (type === "stream" ? new Response(row.value).body : Buffer.from(row.value).toString());
      return { value: value ?? null, metadata: row?.metadata ?? null, cacheStatus: null };
    });
  }

  put(key: string, value: string | Uint8Array, { expiration, expirationTtl, metadata }: KVPutOptions = {}) {
    return this.#write("put", key, () => {
      if ((expiration ?? 0) >= 2 ** 31) throw new TypeError("Value out of range.");
      const end = expirationTtl === undefined ? expiration : now() + expirationTtl;
      if (end !== undefined && end < now() + 60) throw new Error("KV PUT failed: 400 Invalid expiration");
      this.rows.set(key, { value: Buffer.from(value), expiration: end, metadata: metadata ?? undefined });
    });
  }

  delete(key: string) {
    return this.#write("delete", key, () => void this.rows.delete(key));
  }

  list({ limit = 1_000, prefix, cursor }: KVListOptions = {}) {
    return this.#hooks.around("KV list", () => {
      if (this.hasEmptyPages && !cursor?.startsWith(AFTER_EMPTY_PAGE))
        return { keys: [], list_complete: false, cursor: AFTER_EMPTY_PAGE + (cursor ?? ""), cacheStatus: null };
      const after = atob(cursor?.replace(AFTER_EMPTY_PAGE, "") ?? "");
      const rest = [...this.#visible()]
        .filter(([name]) => name.startsWith(prefix ?? "") && name > after)
        .sort(([a], [b]) => (a < b ? -1 : 1));
      const keys = rest.slice(0, limit).map(([name, { expiration, metadata }]) => ({ name, expiration, metadata }));
      return { keys, list_complete: rest.length <= limit, cursor: btoa(keys.at(-1)?.name ?? ""), cacheStatus: null };
    });
  }

  #visible(): ReadonlyMap<string, Row> {
    const seenMs = Date.now() - this.staleMs();
    const rows = [...(this.#cached ?? this.#history.find(({ untilMs }) => untilMs > seenMs)?.rows ?? this.rows)];
    return new Map(rows.filter(([, { expiration }]) => expiration === undefined || expiration > now()));
  }

  #write(name: string, key: string, apply: () => void): Promise<void> {
    return this.#hooks.around(`KV ${name} ${key}`, () => {
      if (this.isDown) throw new Error("KV PUT failed: 500 Internal Server Error");
      if (Date.now() - (this.#writtenMs.get(key) ?? 0) < 1_000) throw new Error("KV PUT failed: 429 Too Many Requests");
      this.#history.push({ untilMs: Date.now(), rows: new Map(this.rows) });
      apply();
      this.writes++;
      this.#writtenMs.set(key, Date.now());
    });
  }
}

/** Each isolate has a binding of its own. */
export function bindingOf(kv: ModelKV): KVMethods {
  const methods = ["get", "getWithMetadata", "put", "delete", "list"] as const;
  return Object.fromEntries(methods.map((name) => [name, kv[name].bind(kv)])) as unknown as KVMethods;
}
