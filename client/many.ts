// The client's methods for many keys: batches, scans, purges and transactions.

import { itemOfCall, sendBatch, valuesOf } from "./batch.ts";
import {
  bytes,
  type Codec,
  type CodecAndOptions,
  encodeWith,
  fromWire,
  type Json,
  tryDecode,
  type WireValue,
} from "./codec.ts";
import type { CallOptions, ReadOptions, WriteOptions } from "./core.ts";
import { decoded, entryOf, type FoundEntry } from "./entry.ts";
import { HaloDecodeError } from "./errors.ts";
import { type Conditions, type Headers, type Lifetime, type SetOptions, wireWrite, withDefaults } from "./headers.ts";
import { jsonBody } from "./json.ts";
import {
  type ItemResult,
  type ItemResults,
  type Operation,
  op,
  type Results,
  type Stored,
  type WireResult,
} from "./operation.ts";
import { given } from "./options/given.ts";
import { CALL, CONDITIONS, known, READ, STORE, WRITE } from "./options/known.ts";
import { nowMs } from "./retry.ts";
import { commit, type TransactionOptions, type TransactionWork, transact } from "./transaction.ts";
import { readCall, ValueClient } from "./values.ts";

export interface CountOptions extends ReadOptions {
  /** Only keys that start with this text. */
  readonly prefix?: string | undefined;
  /** The lowest key, inclusive. Keys are compared by their UTF-8 bytes. */
  readonly start?: string | undefined;
  /** The highest key, exclusive. */
  readonly end?: string | undefined;
}

export interface ScanOptions extends CountOptions {
  /** Lists the same keys in descending order. `start` is still the lower bound. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of keys in one page: 1 to 1,000. Default: 100. */
  readonly pageSize?: number | undefined;
  /** The cursor of an earlier page with the same `prefix`, `start`, `end` and `reverse`, to continue after it. */
  readonly cursor?: string | undefined;
}

export interface ScanItem<T> {
  readonly key: string;
  readonly version: number;
  readonly size: number;
  readonly contentType: string;
  readonly modifiedMs: number;
  readonly expiresMs?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly metadata?: string | undefined;
  /**
   * The value, if the scan has a codec. Undefined: the value is too large for a page, or cannot be decoded (see
   * `error`).
   */
  readonly value: T | undefined;
  /** Present if the value cannot be decoded. The error has the bytes, and the stored value is unchanged. */
  readonly error?: HaloDecodeError | undefined;
}

export interface ScanPage<T> {
  readonly items: readonly ScanItem<T>[];
  /** The cursor of the next page, for `scanPage`. Undefined: this is the last page. Others may be short or empty. */
  readonly cursor: string | undefined;
}

export interface SetManyOptions extends CallOptions, Lifetime, Pick<SetOptions, "tags" | "metadata"> {}

export interface PurgeScope {
  readonly keys?: readonly string[] | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly prefixes?: readonly string[] | undefined;
  /** Purges the whole namespace. */
  readonly all?: true | undefined;
  /** Frees all locks and resets all rate limits of the namespace. Needs the scope `admin`. Lock tokens keep growing. */
  readonly locksAndLimits?: true | undefined;
  /** Makes the values stale instead of removing them. */
  readonly soft?: boolean | undefined;
}

export interface PurgeResult {
  readonly shards: readonly { readonly shard: number; readonly status: string }[];
}

export interface Comparison extends Conditions {
  readonly key: string;
}

export interface Transaction<Success, Failure> {
  readonly compare?: readonly Comparison[] | undefined;
  /** The operations to apply if all comparisons hold. */
  readonly onSuccess: Success;
  /** The operations to apply if a comparison fails. Default: none. */
  readonly onFailure?: Failure | undefined;
}

interface WirePage {
  readonly items: readonly (ScanItem<never> & { readonly value?: WireValue })[];
  readonly cursor: string | undefined;
}

type Operations = readonly Operation<unknown>[];

export type TransactionResult<Success extends Operations, Failure extends Operations> =
  | { readonly succeeded: true; readonly results: Results<Success> }
  | { readonly succeeded: false; readonly results: Results<Failure> };

/** The largest value that a batch carries, in bytes. */
const BATCH_VALUE_BYTES_MAX = 1_048_576;
/** How many values that did not fit into a batch are read at the same time. Workers allow six open connections. */
const LARGE_READS_MAX = 4;

const COUNT = { prefix: true, start: true, end: true, ...READ } as const;
const SCAN = { ...COUNT, reverse: true, pageSize: true, cursor: true, values: true } as const;

export class ManyClient extends ValueClient {
  /**
   * Applies each operation separately, and returns a result for each. Operations on the same shard keep their order.
   *
   * @example
   * const [visits, user] = await halo.batch([op.increment("visits"), op.get<User>("user:7")]);
   * if (visits.ok) console.log(visits.value);
   */
  async batch<const O extends Operations>(operations: O, options: ReadOptions = {}): Promise<ItemResults<O>> {
    const results = await sendBatch(this.core, operations, known(options, READ));
    return results.map((result) => {
      // `op.get` returns a decoding error in place of the value, and `op.getEntry` within the entry.
      const error = result.ok && ((result.value as FoundEntry<unknown> | undefined)?.error ?? result.value);
      return error instanceof HaloDecodeError ? { ok: false, error } : result;
    }) as unknown as ItemResults<O>;
  }

  /**
   * Returns the value of each key, in order, with `undefined` for a key that does not exist. Rejects with
   * `HaloBatchError` if a read fails, and with `HaloDecodeError` if the codec cannot decode a value. A value
   * that does not fit into the reply, such as one above 1 MiB, costs a further request.
   *
   * @example
   * const [ada, bob] = await halo.getMany<User>(["user:7", "user:8"]);
   */
  async getMany<T = Json>(
    keys: readonly string[],
    ...rest: CodecAndOptions<T, ReadOptions>
  ): Promise<(T | undefined)[]> {
    return (await this.getEntries(keys, ...rest)).map((entry) => decoded(entry)?.value);
  }

  /**
   * Like `getMany`, but returns each value with its metadata. An entry that cannot be decoded does not fail the call:
   * it has an `error` instead of a value.
   *
   * @example
   * const [ada, bob] = await halo.getEntries<User>(["user:7", "user:8"]);
   * console.log(ada?.value?.name, bob?.version);
   */
  async getEntries<T = Json>(
    keys: readonly string[],
    ...rest: CodecAndOptions<T, ReadOptions>
  ): Promise<(FoundEntry<T> | undefined)[]> {
    const [codec, options] = this.chosen(rest, READ);
    const endMs = this.core.endMsOf(options);
    const reads = keys.map((key) => op.getEntry(key, codec));
    const results = await sendBatch(this.core, reads, options);
    const readAlone = async (key: string) =>
      entryOf(key, codec, await this.core.send(readCall("GET", key, {}), { ...options, deadlineMs: endMs - nowMs() }));
    const omitted = results.flatMap((result, at) =>
      !result.ok && result.error.slug === "value-too-large" ? [at] : [],
    );
    while (omitted.length > 0) {
      const next = omitted.splice(0, LARGE_READS_MAX).map(async (at) => {
        results[at] = await itemOfCall(readAlone(keys[at] as string));
      });
      await Promise.all(next);
    }
    return valuesOf(results);
  }

  /**
   * Stores each value separately, not atomically. Rejects with `HaloBatchError` if some could not be stored. A value
   * above 1 MiB costs a further request.
   *
   * @example
   * await halo.setMany([["user:7", { name: "Ada" }], ["user:8", { name: "Bob" }]], { ttlSeconds: 60 });
   */
  async setMany<T>(
    entries: Iterable<readonly [key: string, value: T]>,
    ...rest: CodecAndOptions<T, SetManyOptions>
  ): Promise<Stored[]> {
    const [codec, options] = this.chosen(rest, { ...STORE, ...CALL });
    const endMs = this.core.endMsOf(options);
    const { ttlSeconds, staleWhileRevalidateSeconds, staleIfErrorSeconds } = this.core.options;
    const complete = withDefaults({ ttlSeconds, staleWhileRevalidateSeconds, staleIfErrorSeconds }, options);
    const raw = { ...bytes, contentType: codec.contentType };
    const writes = Array.from(entries, ([key, value]) => ({ key, value: encodeWith(codec, value) }));
    // All writes of a key go the same way, so that they keep their order.
    const large = new Set(writes.filter(({ value }) => value.length > BATCH_VALUE_BYTES_MAX).map(({ key }) => key));
    const batched = writes.flatMap(({ key, value }) => (large.has(key) ? [] : [op.set(key, value, raw, complete)]));
    const ofBatch = (await sendBatch(this.core, batched, options)).values();
    const results: ItemResult<unknown>[] = [];
    for (const { key, value } of writes) {
      const alone = () => itemOfCall(this.set(key, value, raw, { ...options, deadlineMs: endMs - nowMs() }));
      results.push(large.has(key) ? await alone() : (ofBatch.next().value as ItemResult<unknown>));
    }
    return valuesOf(results);
  }

  /**
   * Iterates over the keys in the order of their UTF-8 bytes. A key that exists during the whole scan comes exactly
   * once. With a codec, items have values.
   *
   * @example
   * for await (const { key, value } of halo.scan({ prefix: "user:", values: json<User>() })) console.log(key, value);
   */
  async *scan<T = undefined>(options: ScanOptions & { readonly values?: Codec<T> } = {}): AsyncGenerator<ScanItem<T>> {
    let { cursor } = known(options, SCAN);
    do {
      const page = await this.scanPage({ ...options, cursor });
      yield* page.items;
      cursor = page.cursor;
    } while (cursor !== undefined);
  }

  /**
   * Returns one page of a scan. Pass its `cursor` on to get the next page.
   *
   * @example
   * const { items, cursor } = await halo.scanPage({ prefix: "user:", pageSize: 20 });
   */
  async scanPage<T = undefined>(options: ScanOptions & { readonly values?: Codec<T> } = {}): Promise<ScanPage<T>> {
    const { prefix, start, end, reverse, pageSize, cursor, values } = known(options, SCAN);
    const query = {
      prefix,
      start,
      end,
      reverse: reverse ? "true" : undefined,
      limit: pageSize,
      cursor,
      values: values && "true",
    };
    const page = await this.core.json<WirePage>(
      { method: "GET", path: withQuery("/v1/scan", query), kind: "read" },
      options,
    );
    const items = page.items.map((item): ScanItem<T> => {
      const { value, key, contentType } = item;
      const found = values && value && tryDecode(values, fromWire(value), contentType, key);
      return { ...item, ...(found ?? { value: undefined }) };
    });
    return { ...page, items };
  }

  /**
   * Counts the keys.
   *
   * @example
   * const users = await halo.count({ prefix: "user:" });
   */
  async count(options: CountOptions = {}): Promise<number> {
    const { prefix, start, end } = known(options, COUNT);
    const path = withQuery("/v1/count", { prefix, start, end });
    return (await this.core.json<{ count: number }>({ method: "GET", path, kind: "read" }, options)).count;
  }

  /**
   * Purges on all shards, and repeats until each shard has confirmed. Rejects with `HaloUnknownOutcomeError` if the
   * deadline ends first. Some shards may then have purged.
   *
   * @example
   * await halo.purge({ tags: ["users"] });
   */
  async purge(scope: PurgeScope, options: WriteOptions = {}): Promise<PurgeResult> {
    return await this.core.json(
      { method: "POST", path: "/v1/purge", ...jsonBody(scope), kind: "keyed" },
      known(options, WRITE),
    );
  }

  /**
   * Runs `work` as one strictly serializable transaction over any keys, and returns its result. **`work` may run more
   * than once**: if a key that it has read changes before the commit, it runs again. So it should have no other effects.
   * A run that is repeated may have seen values that never existed together.
   *
   * Reads are validated even if `work` aborts, throws or writes nothing. Rejects with `HaloConflictError` if conflicts
   * last until `runsMax` or the deadline, and with `HaloTimeoutError` if a run takes ten seconds. Both change nothing.
   *
   * @example
   * await halo.transaction(async (tx) => {
   *   const [from, to] = await tx.getMany(["account:1", "account:2"], json);
   *   if (from < 10) return tx.abort();
   *   tx.set("account:1", from - 10, json);
   *   tx.set("account:2", to + 10, json);
   * });
   */
  transaction<R>(work: TransactionWork<R>, options?: TransactionOptions): Promise<R>;
  /**
   * Compares entries. Then applies the operations of `onSuccess`, or those of `onFailure` if a comparison fails. If one
   * of these operations fails, none is applied. The keys may be on any shards. If `op.get` finds a value that it
   * cannot decode, its result is a `HaloDecodeError`: the call does not reject, because the transaction has committed.
   *
   * @example
   * const { succeeded } = await halo.transaction({
   *   compare: [{ key: "{order:7}state", ifVersion: 3 }],
   *   onSuccess: [op.set("{order:7}state", "paid"), op.increment("{order:7}payments")],
   * });
   */
  transaction<const Success extends Operations, const Failure extends Operations = readonly []>(
    transaction: Transaction<Success, Failure>,
    options?: WriteOptions,
  ): Promise<TransactionResult<Success, Failure>>;
  async transaction(
    given: TransactionWork<unknown> | Transaction<Operations, Operations>,
    options = {},
  ): Promise<unknown> {
    if (typeof given === "function") return await transact(this.core, given, options);
    const {
      compare = [],
      onSuccess,
      onFailure = [],
    } = known(given, { compare: true, onSuccess: true, onFailure: true });
    const comparisons = compare.map(({ key, ...conditions }) => ({ key, ...wireWrite(known(conditions, CONDITIONS)) }));
    const lists = [comparisons, onSuccess.map(({ wire }) => wire), onFailure.map(({ wire }) => wire)] as const;
    const { succeeded, results } = await commit(this.core, lists, known<WriteOptions>(options, WRITE));
    const operations = succeeded ? onSuccess : onFailure;
    return { succeeded, results: operations.map((operation, at) => operation.read(results[at] as WireResult)) };
  }
}

function withQuery(path: string, query: Headers): string {
  return `${path}?${new URLSearchParams(given(query) as [string, string][])}`;
}
