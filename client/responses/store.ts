// What the response cache needs from a cluster. client-store.ts offers it through a client, and
// worker/proxy/shard-store.ts inside the edge.

import type { ByteRange } from "../../common/http/range.ts";
import type { ByteStream, Bytes } from "../transport.ts";
import type { CacheRecord } from "./record.ts";

/** How long one caller has the right to load a response, and how long the others wait for it. */
export const LEASE_MS = 30_000;

export interface StoredValue {
  readonly record: CacheRecord;
  readonly version: number;
  /** Whole seconds since the value was written, by the shard's clock. */
  readonly residentSeconds: number;
  /** Undefined: the value is fresh. `revalidate`: stale, and callers do not wait for the next. `accepted`: they do. */
  readonly stale: string | undefined;
}

export interface Lookup {
  readonly value: StoredValue | undefined;
  /** The right to load the next value. Undefined: this caller does not have it. */
  readonly token?: number | undefined;
}

export interface Retention {
  /** How long the shard grants no right to load the next value. At least 1. */
  readonly ttlSeconds: number;
  readonly staleWhileRevalidateSeconds?: number | undefined;
  readonly staleIfErrorSeconds?: number | undefined;
  readonly tags?: readonly string[] | undefined;
}

/** The condition of a write. Absent fields set none. */
export interface Guard {
  /** A right to load the value, which must still be in force. */
  readonly token?: number | undefined;
  /** The version that the write must replace. */
  readonly version?: number | undefined;
}

/** The memory of a body that is being recorded, in the isolate's budget. */
export interface BodyMemory {
  /** Reserves `bytes` in all. False: they do not fit. */
  tryResize(bytes: number): boolean;
  release(): void;
}

/** Every method rejects if the cluster fails or refuses. */
export interface Store {
  /** Reads a value, however stale. */
  read(key: string): Promise<Lookup>;
  /** Reads a fresh value, or gets the right to load it, or waits up to `waitMs` for the caller that has this right. */
  fill(key: string, waitMs: number): Promise<Lookup>;
  /** Reads a range of a value that never changes. Undefined: the value is gone. */
  open(key: string, range: ByteRange): Promise<Bytes | ByteStream | undefined>;
  /** Returns false if the guard does not hold, for instance after a purge. A right ends in any case. */
  put(key: string, bytes: Bytes, retention: Retention, guard?: Guard): Promise<boolean>;
  release(key: string, token: number): Promise<void>;
  touch(key: string, ttlSeconds: number): Promise<void>;
  /** `version`: removes only this version. */
  delete(key: string, version?: number): Promise<void>;
  /** Whether to store a body of this size under the key now. Absent: always. */
  admits?(key: string, bytes: number): Promise<boolean>;
  /** Returns memory for a recording. Absent: the recording takes a lease of its own. */
  bodyMemory?(): BodyMemory;
}
