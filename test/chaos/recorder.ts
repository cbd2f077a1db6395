// Records the operations of all clients of a run: in memory for the checkers, and optionally in a file, line by line,
// so that a failed run keeps its history. All times come from this process's monotonic clock.

import { once } from "node:events";
import { createWriteStream, type WriteStream } from "node:fs";
import type { ClientOperation } from "../../verification/checkers/client-operation.ts";

export class Recorder {
  readonly operations: ClientOperation[] = [];
  readonly #startNs = process.hrtime.bigint();
  readonly #file: WriteStream | undefined;
  /** For each shard, the time at which its latest acknowledged change was called. */
  readonly #latestWriteNs = new Map<number, number>();
  /** Replies that no fault explains, such as status 400, and how often each occurred. */
  readonly unexpected = new Map<string, number>();

  private constructor(file: WriteStream | undefined) {
    this.#file = file;
  }

  /** Opens a recorder. If `file` is undefined, it records only in memory. Throws if the file cannot be written. */
  static async open(file: string | undefined): Promise<Recorder> {
    if (file === undefined) return new Recorder(undefined);
    const stream = createWriteStream(file);
    await once(stream, "open");
    return new Recorder(stream);
  }

  /** Nanoseconds since the recorder was opened. */
  nowNs(): number {
    return Number(process.hrtime.bigint() - this.#startNs);
  }

  record(operation: ClientOperation): void {
    this.operations.push(operation);
    this.writeLine(operation);
    const { op, shard, outcome, call_ns } = operation;
    if (op === "read" || outcome !== "ok" || shard === undefined) return;
    this.#latestWriteNs.set(shard, Math.max(call_ns, this.#latestWriteNs.get(shard) ?? 0));
  }

  /** Writes to the file only. Workloads with other kinds of operations keep these themselves. */
  writeLine(operation: object): void {
    this.#file?.write(`${JSON.stringify(operation)}\n`);
  }

  recordUnexpected(answer: string): void {
    this.unexpected.set(answer, (this.unexpected.get(answer) ?? 0) + 1);
  }

  /** Whether every shard has acknowledged a change that was called after `sinceNs`. */
  hasWrittenSince(sinceNs: number, shards: number): boolean {
    const written = [...this.#latestWriteNs.values()].filter((callNs) => callNs > sinceNs);
    return written.length === shards;
  }

  async close(): Promise<void> {
    if (this.#file === undefined) return;
    this.#file.end();
    await once(this.#file, "close");
  }
}
