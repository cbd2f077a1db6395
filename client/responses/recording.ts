// Tees a body to the cache and the caller. The recording runs at the origin's speed, so a slow caller delays no one
// else. If it reaches a limit, recording stops and the caller reads the rest at its own speed.

import { isolateBudget, RESPONSES_CALLER, SMALL_BYTES_MAX } from "../../common/memory-budget.ts";
import { bytesOf } from "../wire/held-body.ts";
import type { ByteStream, Bytes } from "../wire/transport.ts";
import { concat } from "./record.ts";
import { BODY_BYTES_MAX } from "./rules/storing.ts";
import type { BodyMemory } from "./store.ts";

/** The estimated memory of a chunk beside its bytes. */
const CHUNK_OVERHEAD_BYTES = 256;
/**
 * After this time, the memory of an unread body can be reclaimed. The caller may be gone: the platform ends requests
 * without running their cleanup.
 */
export const RESERVATION_MS = 120_000;

/** Why a body was not recorded. */
export const BODY_FAILURES = ["broken-body", "large-body", "slow-body", "no-memory"] as const;
export type BodyFailure = (typeof BODY_FAILURES)[number];

export class Recording {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  readonly #memory: BodyMemory;
  /** The length that the response announces. */
  readonly #length: number | undefined;
  /** The chunks for the cache, and those that the caller has not read yet. Undefined: that side has finished. */
  #recorded: Uint8Array[] | undefined = [];
  #unread: Uint8Array[] | undefined = [];
  #size = 0;
  #isEnded = false;
  #isEvicted = false;
  #reading: Promise<void> | undefined;
  /** How many of the two sides, the cache and the caller, still hold chunks. */
  #holders = 2;

  constructor({ body, headers }: Response, memory?: BodyMemory) {
    this.#memory = memory ?? reservedMemory(() => this.#evict());
    this.#reader = body?.getReader();
    // Ignores the length of an encoded body, because `fetch` decodes the body but leaves that length in the headers.
    const length = headers.has("content-encoding") ? null : headers.get("content-length");
    this.#length = length === null ? undefined : Number(length);
  }

  /** Reads the body for at most `withinMs`, and passes it to `use`. Its memory counts until `use` has ended. */
  async record(withinMs: number, use: (body: Bytes | BodyFailure) => Promise<void>): Promise<void> {
    let timer!: ReturnType<typeof setTimeout>;
    const late = new Promise<BodyFailure>((resolve) => {
      timer = setTimeout(() => resolve("slow-body"), Math.max(0, withinMs));
    });
    const body = await Promise.race([this.#readAll().catch(() => "broken-body" as const), late]);
    clearTimeout(timer);
    this.#recorded = undefined;
    await use(body).finally(() => this.#leave());
  }

  /** Returns the body for the caller. If `last` is given, the body ends only after that promise has settled. */
  stream(last?: Promise<void>): ByteStream {
    const source = {
      // A field of workerd, which gives the reply a Content-Length.
      expectedLength: last === undefined ? this.#length : undefined,
      pull: async (controller: ReadableStreamDefaultController<Uint8Array>) => {
        let chunk: Uint8Array | undefined;
        try {
          if (this.#isEvicted) throw new Error("the body was read too slowly, and the cache needed its memory");
          while (this.#unread?.length === 0 && !this.#isEnded) await this.#read();
          chunk = this.#unread?.shift();
          if (this.#holders === 1 && this.#unread?.length === 0) this.#memory.release();
        } finally {
          if (chunk === undefined) await source.cancel();
        }
        // The caller gets a copy, because it may change the bytes.
        if (chunk === undefined) controller.close();
        else controller.enqueue(new Uint8Array(chunk));
      },
      cancel: async () => {
        this.skip();
        await last;
      },
    };
    return new ReadableStream(source, { highWaterMark: 0 });
  }

  /** Signals that the caller has stopped reading. The recording continues. */
  skip(): void {
    if (this.#unread === undefined) return;
    this.#unread = undefined;
    this.#leave();
  }

  async #readAll(): Promise<Bytes | BodyFailure> {
    while (this.#recorded !== undefined) {
      if (this.#size > BODY_BYTES_MAX) return "large-body";
      if (this.#isEnded)
        return (this.#length ?? this.#size) === this.#size ? this.#joined(this.#recorded) : "broken-body";
      if (!this.#memory.tryResize(this.#size + (this.#recorded.length + 1) * CHUNK_OVERHEAD_BYTES)) return "no-memory";
      await this.#read();
    }
    return "slow-body";
  }

  /** Joins the chunks. The unread ones become views of the result, so that the body is in memory only once. */
  #joined(chunks: readonly Uint8Array[]): Bytes {
    const body = concat(chunks);
    let at = body.byteLength - (this.#unread ?? []).reduce((sum, chunk) => sum + chunk.byteLength, 0);
    this.#unread = this.#unread?.map(({ byteLength }) => {
      at += byteLength;
      return body.subarray(at - byteLength, at);
    });
    return body;
  }

  #evict(): void {
    this.#isEvicted = true;
    this.#unread?.splice(0);
  }

  /** Reads one chunk for both sides. After a failure, every call rejects. */
  #read(): Promise<void> {
    this.#reading ??= Promise.resolve(this.#reader?.read()).then((read) => {
      this.#reading = undefined;
      this.#isEnded = read?.done ?? true;
      if (read?.value === undefined) return;
      const chunk = bytesOf(read.value);
      this.#size += chunk.byteLength;
      this.#recorded?.push(chunk);
      this.#unread?.push(chunk);
    });
    return this.#reading;
  }

  #leave(): void {
    if (--this.#holders > 0) return;
    this.#memory.release();
    this.#reader?.cancel().catch(() => undefined);
  }
}

/** Memory for a recording outside the edge. `onExpired` frees the bytes; the body then fails for its caller. */
function reservedMemory(onExpired: () => void): BodyMemory {
  const reservation = { caller: RESPONSES_CALLER, durationMs: RESERVATION_MS, onExpired };
  return {
    tryResize: (bytes) => isolateBudget.tryResize(reservation, bytes, bytes <= SMALL_BYTES_MAX),
    release: () => isolateBudget.resize(reservation, 0),
  };
}
