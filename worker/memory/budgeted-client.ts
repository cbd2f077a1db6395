// The shard client of one request. It reserves memory for every value that replicas return, until the reply is sent.
//
//   read, fill   The size is unknown, and mostly small. A result that does not fit is dropped at once, and read again
//                when memory is reserved for it.
//   batch, scan  Replicas get a limit for their values. If gets exceed it, they are read again with a larger one.
//                Each shard gets a part of a batch's limit, so what fits only into the whole is sent again too.
//   write        A write cannot be repeated, so it first reserves the most that it can return.
//   part         A reply holds one part at a time.

import { followersIn, merged } from "../../common/keys/batch-order.ts";
import { HEAD_BYTES_MAX, PART_BYTES_MAX, VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import { SHARE_BYTES_MAX } from "../../common/memory-budget.ts";
import { bytesReturned, isReadOnly, listedBytes, returnsValues, shownBytes } from "../../durable/wire/commands.ts";
import type { ReadEntry } from "../../durable/wire/protocol.ts";
import {
  type BatchAnswer,
  type BatchOperation,
  type BatchResultItem,
  type FinalRefusal,
  REPLY_VALUE_BYTES_MAX,
  type ScanPage,
  type ScanQuery,
  type ShardCallOptions,
  type ShardClient,
  type WriteResult,
} from "../shards/operations.ts";
import { weakest } from "../shards/shard-answers.ts";
import { CHUNK_BYTES, type RequestMemory } from "./request-memory.ts";

const SHED: FinalRefusal = { status: "overloaded", retryAfterMs: 1_000 };
const ENTRY_BYTES_MAX = VALUE_BYTES_MAX + HEAD_BYTES_MAX;

export function budgetedClient(client: ShardClient, memory: RequestMemory): ShardClient {
  let holdsPart = false;
  return {
    ...client,
    read: (read) => keeping(memory, () => client.read(read), bytesOfRead),
    fill: (options) => keeping(memory, () => client.fill(options), bytesOfRead),
    write(mutation, options) {
      const write = () => client.write(mutation, options);
      if (!returnsValues(mutation)) return write();
      if (isReadOnly(mutation)) return keeping(memory, write, bytesOfWrite);
      return reserving(memory, VALUE_BYTES_MAX, write, bytesOfWrite);
    },
    batch: (operations, options) => batchWithin(client, memory, operations, options),
    scan: (query) => scanWithin(client, memory, query),
    async part(slot, key, upload, part) {
      holdsPart ||= await memory.reserve("reply", PART_BYTES_MAX);
      return holdsPart ? client.part(slot, key, upload, part) : SHED;
    },
  };
}

/**
 * Reads, and keeps the result if it fits into memory. Otherwise, reserves memory for the largest entry and reads again.
 */
function keeping<Result>(
  memory: RequestMemory,
  read: () => Promise<Result>,
  bytesOf: (result: Result) => number,
): Promise<Result | FinalRefusal> {
  const keep = (result: Result) => {
    const bytes = bytesOf(result);
    const fits = bytes <= CHUNK_BYTES || memory.tryReserve("reply", bytes);
    return fits ? result : reserving(memory, ENTRY_BYTES_MAX, read, bytesOf);
  };
  return read().then(keep);
}

/** Reserves `bytesMax` for the time of the call, and then the bytes of its result. */
async function reserving<Result>(
  memory: RequestMemory,
  bytesMax: number,
  call: () => Result | Promise<Result>,
  bytesOf: (result: Result) => number,
): Promise<Result | FinalRefusal> {
  if (!(await memory.reserve("reply", bytesMax))) return SHED;
  let bytes = 0;
  try {
    const result = await call();
    bytes = bytesOf(result);
    return result;
  } finally {
    memory.settle("reply", Math.max(0, memory.held("reply") - bytesMax + bytes));
  }
}

async function scanWithin(client: ShardClient, memory: RequestMemory, query: ScanQuery) {
  const replyBytesMax = Math.max(CHUNK_BYTES, memory.spareBytes);
  const scan = () => client.scan({ ...query, replyBytesMax });
  // The first item of a page may exceed the limit. The page is then kept only if it fits.
  return reserving(memory, replyBytesMax, scan, () => 0).then((page) => {
    const bytes = bytesOfPage(page);
    if (bytes > replyBytesMax && !memory.tryReserve("reply", bytes))
      return reserving(memory, Math.min(bytes, REPLY_VALUE_BYTES_MAX), scan, bytesOfPage);
    if (bytes <= replyBytesMax) memory.settle("reply", memory.held("reply") + bytes);
    return page;
  });
}

async function batchWithin(
  client: ShardClient,
  memory: RequestMemory,
  operations: readonly BatchOperation[],
  requested: ShardCallOptions,
): Promise<BatchAnswer> {
  const returning = operations.filter(returnsValues);
  if (returning.length === 0) return client.batch(operations, requested);
  const send = async (
    sent: readonly BatchOperation[],
    options: ShardCallOptions,
    replyBytesMax: number,
  ): Promise<BatchAnswer> => {
    const batch = () => client.batch(sent, { ...options, replyBytesMax });
    const answer = await reserving(memory, replyBytesMax, batch, ({ items }) => sum(items, bytesOfItem));
    return "status" in answer ? { items: sent.map(() => answer), from: [], level: undefined, clockMs: 0 } : answer;
  };
  const most = Math.min(REPLY_VALUE_BYTES_MAX, returning.length * ENTRY_BYTES_MAX, SHARE_BYTES_MAX - memory.held());
  const canRepeat = returning.every(({ kind }) => kind === "get");
  const bytesMax = canRepeat ? Math.min(most, Math.max(CHUNK_BYTES, memory.spareBytes)) : most;
  // Handles the first answer in a callback. If a variable of this function held it, its values could not be garbage
  // collected while the second answer is awaited.
  const first = await send(operations, requested, bytesMax).then((answer) => {
    const isCut = bytesMax < most && answer.items.some((item) => item.kind === "left_out");
    if (!isCut) return { answer, againBytes: 0 };
    memory.settle("reply", memory.held("reply") - sum(answer.items, bytesOfItem));
    const items = answer.items.map((item, at) => (operations[at]?.kind === "get" ? SHED : item));
    const largest = Math.max(...answer.items.map(sizeOfItem)) + HEAD_BYTES_MAX;
    return { answer: { ...answer, items }, againBytes: Math.min(most, returning.length * largest) };
  });
  // If the batch had writes, the repeated gets are strong reads, because they must see those writes.
  const options: ShardCallOptions = operations.every(isGet) ? requested : { ...requested, level: "strong" };
  let { answer } = first;
  const repeat = async (isRepeated: readonly boolean[], replyBytesMax: number) => {
    const sent = operations.filter((_, at) => isRepeated[at]);
    answer = withRepeated(answer, await send(sent, options, replyBytesMax), isRepeated);
  };
  if (first.againBytes > 0) await repeat(operations.map(isGet), first.againBytes);
  // If the missing values fit together, then those of at least one shard fit into its part. So each round gains some.
  for (let missedBefore = Number.POSITIVE_INFINITY; ; ) {
    const missed = answer.items.map(missedBytesOf).filter((bytes) => bytes !== undefined);
    if (missed.length === 0 || missed.length >= missedBefore) return answer;
    const spareBytes = most - sum(answer.items, bytesOfItem);
    if (sum(missed, (bytes) => bytes) > spareBytes) return answer;
    missedBefore = missed.length;
    const isRepeated = missedWithFollowers(operations, answer.items);
    const values = operations.filter((operation, at) => isRepeated[at] && returnsValues(operation)).length;
    await repeat(isRepeated, Math.min(spareBytes, values * (Math.max(...missed) + HEAD_BYTES_MAX)));
  }
}

function isGet({ kind }: BatchOperation): boolean {
  return kind === "get";
}

/** Returns the bytes that the reply had no space for. Undefined: nothing is missing that a batch could return. */
function missedBytesOf(item: BatchResultItem): number | undefined {
  const size = item.kind === "left_out" || item.kind === "not_done" ? item.size : undefined;
  return size !== undefined && size <= VALUE_BYTES_MAX ? size : undefined;
}

/** Marks the operations that the reply had no space for, and those that come after such a write of their key. */
function missedWithFollowers(operations: readonly BatchOperation[], items: BatchAnswer["items"]): readonly boolean[] {
  const isMissed = items.map((item) => missedBytesOf(item) !== undefined);
  const entries = [...operations.entries()];
  for (const [at] of followersIn(
    entries,
    ([, operation]) => operation,
    ([at]) => isMissed[at] === true,
  ))
    isMissed[at] = true;
  return isMissed;
}

/** Replaces the results of the repeated operations in `first` by those of `again`. */
function withRepeated(first: BatchAnswer, again: BatchAnswer, isRepeated: readonly boolean[]): BatchAnswer {
  const kept = first.items.map((item, at) => (isRepeated[at] ? undefined : item));
  return {
    items: merged(kept, again.items),
    from: [...first.from, ...again.from],
    level: weakest([first.level, again.level].filter((level) => level !== undefined)),
    clockMs: Math.max(first.clockMs, again.clockMs),
  };
}

function bytesOfRead(result: { readonly status: string; readonly entry?: ReadEntry | undefined }): number {
  return result.entry?.value?.byteLength ?? 0;
}

function bytesOfWrite(result: WriteResult): number {
  return result.status === "ok" ? bytesReturned(result.outcome) : 0;
}

function bytesOfPage(page: ScanPage | FinalRefusal): number {
  return page.status === "ok" ? sum(page.items, listedBytes) : 0;
}

function bytesOfItem(item: BatchResultItem): number {
  if (item.kind === "outcome") return bytesReturned(item.outcome);
  return item.kind === "entry" && item.entry !== undefined ? shownBytes(item.entry) : 0;
}

/** Returns the size of the item's value, even if the replica has left that value out. */
function sizeOfItem(item: BatchResultItem): number {
  return item.kind === "left_out" ? item.size : bytesOfItem(item);
}

function sum<Item>(items: readonly Item[], bytesOf: (item: Item) => number): number {
  return items.reduce((bytes, item) => bytes + bytesOf(item), 0);
}
