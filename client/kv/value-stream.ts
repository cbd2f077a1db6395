// The stream that `get(key, "stream")` returns. Like KV's, it has a known length, which `R2.put` needs, and it waits for
// its reader. Halo's own streams do not wait: the edge ends one that stalls, and a write removes the parts of the old value.
//
// So a large value is read ahead into memory, within the budget that the isolate's edge has too. Beyond the budget, the
// stream fetches one range at a time, and holds nothing at the edge in between.
//
// Invariant: a stream yields the bytes of one version, or fails.

import { isolateBudget, type MemoryBudget, type MemoryReservation } from "../../common/memory-budget.ts";
import type { StreamEntry } from "../methods/values.ts";
import type { ReadOptions } from "../requests/core.ts";
import { type Bytes, readBytes } from "../wire/transport.ts";
import { kvError } from "./arguments.ts";
import { CONFLICTS_MAX, INLINE_BYTES_MAX, type KVStore } from "./store.ts";

/** All streams count as this one caller in the memory budget, so together they get one share. */
const STREAMS_CALLER = "(kv streams)";
/**
 * After this long without a read, a stream drops its buffered value if the memory is needed elsewhere. The stream's
 * request may have ended.
 */
const IDLE_MS_MAX = 30_000;

/** Reads an entry with its value as a stream. Returns undefined if the key does not exist. */
export async function readStreamEntry(
  store: KVStore,
  key: string,
  options: ReadOptions,
  budget = isolateBudget,
): Promise<StreamEntry | undefined> {
  for (let attempt = 1; ; attempt++) {
    const entry = await store.readStream(key, options);
    if (entry === undefined) return undefined;
    try {
      const { value, size, version } = entry;
      // Reads the whole value at once if it is small, or if its size or version is unknown. The size is unknown if a
      // proxy has compressed the reply. Without a version, ranges could mix two values.
      if (size === undefined || Number.isNaN(version) || size <= INLINE_BYTES_MAX)
        return { ...entry, value: new Response(await readBytes(value)).body as StreamEntry["value"] };
      const source = new ValueSource(size, budget, (start) => readRange(store, key, version, start, options));
      await source.readAhead(value);
      return { ...entry, value: new ReadableStream(source) };
    } catch (cause) {
      // Tries again, because a write may have replaced the value between two of its parts.
      if (attempt === CONFLICTS_MAX) throw kvError("GET", 503, "The value could not be read to its end.", cause);
    }
  }
}

async function readRange(
  store: KVStore,
  key: string,
  version: number,
  start: number,
  options: ReadOptions,
): Promise<Bytes> {
  try {
    const entry = await store.getStreamEntry(key, { ...options, range: { start, end: start + INLINE_BYTES_MAX - 1 } });
    if (entry?.version === version) return await readBytes(entry.value);
    await entry?.value.cancel();
  } catch (cause) {
    // Status 416 means that a shorter value has replaced this one, which is reported as a change below.
    if (Object(cause).status !== 416) throw kvError("GET", 503, "The value could not be read to its end.", cause);
  }
  throw kvError("GET", 409, "The key has changed while its value was being read. Read it again.");
}

class ValueSource {
  readonly type = "bytes";
  /** A field of workerd, which gives the stream its length. */
  readonly expectedLength: number;
  readonly #budget: MemoryBudget;
  readonly #reservation: MemoryReservation;
  readonly #readRange: (start: number) => Promise<Bytes>;
  /** The whole value, or undefined if it does not fit into the budget. */
  #value: Bytes | undefined;
  #position = 0;

  constructor(size: number, budget: MemoryBudget, readRange: (start: number) => Promise<Bytes>) {
    this.expectedLength = size;
    this.#budget = budget;
    this.#readRange = readRange;
    const onExpired = () => {
      this.#value = undefined;
    };
    this.#reservation = { caller: STREAMS_CALLER, durationMs: IDLE_MS_MAX, onExpired };
  }

  /** Reads the stream to its end if the budget allows it, and cancels it otherwise. */
  async readAhead(stream: StreamEntry["value"]): Promise<void> {
    if (!this.#budget.tryResize(this.#reservation, this.expectedLength)) return await stream.cancel();
    try {
      this.#value = await readBytes(stream);
      if (this.#value.length !== this.expectedLength) throw new Error("The reply is incomplete.");
      this.#budget.resize(this.#reservation, this.expectedLength);
    } catch (error) {
      this.cancel();
      throw error;
    }
  }

  async pull(controller: ReadableByteStreamController): Promise<void> {
    const start = this.#position;
    if (this.#value !== undefined) this.#budget.resize(this.#reservation, this.expectedLength);
    // Copies the chunk, because a byte stream detaches the buffer of each chunk.
    const chunk = this.#value?.slice(start, start + INLINE_BYTES_MAX) ?? (await this.#readRange(start));
    this.#position += chunk.length;
    controller.enqueue(chunk);
    if (this.#position < this.expectedLength) return;
    this.cancel();
    controller.close();
  }

  cancel(): void {
    this.#value = undefined;
    this.#budget.resize(this.#reservation, 0);
  }
}
