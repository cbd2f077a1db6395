// The public exports of the client.

export { addressKey } from "./address.ts";
export type { CallOptions, Consistency, ReadOptions, WriteOptions } from "./call-options.ts";
export { type AsJson, bytes, type Codec, type CodecAndOptions, type Json, json, text } from "./codec.ts";
export type { Defaults } from "./defaults.ts";
export type { Entry, EntryInfo, FoundEntry, UndecodedEntry } from "./entry.ts";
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
} from "./errors.ts";
export type { FallbackOptions, LimitFallbackOptions } from "./fallback-options.ts";
export type { Filled, GetOrSetOptions, LoadContext, Loader, StoreOptions } from "./fill-options.ts";
export { Halo, type RateLimit, type RateLimitOptions, type RateLimitResult } from "./halo.ts";
export type { Conditions, Lifetime, SetOptions } from "./headers.ts";
export type { Visitor } from "./home.ts";
export type { HaloLock, Held, LockLease, LockOptions, LockState } from "./lock.ts";
export type {
  Comparison,
  CountOptions,
  PurgeResult,
  PurgeScope,
  ScanItem,
  ScanOptions,
  ScanPage,
  SetManyOptions,
  Transaction,
  TransactionResult,
} from "./many.ts";
export { type Counted, type IncrementOptions, type ItemResult, type Operation, op, type Stored } from "./operation.ts";
export type {
  BindingOptions,
  ClientOptions,
  HaloOptions,
  HttpOptions,
  ServiceBinding,
  TransportOptions,
} from "./options.ts";
export type { RetryOptions } from "./retry.ts";
export type { TransactionContext, TransactionOptions, TransactionWork } from "./transaction.ts";
export type { HaloBinding, HaloRequest, HaloResponse, Transport } from "./transport.ts";
export type {
  ByteRange,
  CompareAndSetResult,
  GetOptions,
  GetStreamOptions,
  SetStreamOptions,
  StreamEntry,
} from "./values.ts";
