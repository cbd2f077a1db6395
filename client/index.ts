// The public exports of the client.

export { Halo, type RateLimit, type RateLimitOptions, type RateLimitResult } from "./halo.ts";
export { addressKey } from "./methods/address.ts";
export type { HaloLock, Held, LockLease, LockOptions, LockState } from "./methods/lock.ts";
export type {
  Comparison,
  CountOptions,
  Operations,
  PurgeResult,
  PurgeScope,
  ScanItem,
  ScanOptions,
  ScanPage,
  SetManyOptions,
  Transaction,
  TransactionResult,
} from "./methods/many.ts";
export type { TransactionContext, TransactionOptions, TransactionWork } from "./methods/transaction.ts";
export type {
  ByteRange,
  CompareAndSetResult,
  GetOptions,
  GetStreamOptions,
  SetStreamOptions,
  StreamEntry,
} from "./methods/values.ts";
export type { Defaults } from "./options/defaults.ts";
export type { FallbackOptions, LimitFallbackOptions } from "./options/fallback-options.ts";
export type { Filled, GetOrSetOptions, LoadContext, Loader, StoreOptions } from "./options/fill-options.ts";
export type { Visitor } from "./options/home.ts";
export type {
  BindingOptions,
  ClientOptions,
  HaloOptions,
  HttpOptions,
  ServiceBinding,
  TransportOptions,
} from "./requests/client-options.ts";
export {
  type Counted,
  type IncrementOptions,
  type Operation,
  op,
  type Stored,
} from "./requests/operation.ts";
export type { RetryOptions } from "./requests/retry.ts";
export type { CallOptions, Consistency, ReadOptions, WriteOptions } from "./wire/call-options.ts";
export { type AsJson, bytes, type Codec, type CodecAndOptions, type Json, json, text } from "./wire/codec.ts";
export type { Entry, EntryInfo, FoundEntry, UndecodedEntry } from "./wire/entry.ts";
export {
  HaloBatchError,
  HaloConflictError,
  HaloCounterError,
  HaloDecodeError,
  HaloError,
  HaloFillRefusedError,
  HaloFullError,
  HaloInvalidRequestError,
  HaloLockHeldError,
  HaloLockLostError,
  HaloNetworkError,
  HaloNotFoundError,
  HaloPreconditionFailedError,
  HaloServerError,
  HaloTimeoutError,
  HaloTransactionFailedError,
  HaloUnauthorizedError,
  HaloUnavailableError,
  HaloUnknownOutcomeError,
  type ItemResult,
} from "./wire/errors.ts";
export type { Conditions, Lifetime, SetOptions, TouchOptions } from "./wire/headers.ts";
export type { ByteStream, HaloBinding, HaloRequest, HaloResponse, Transport } from "./wire/transport.ts";
