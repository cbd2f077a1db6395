// Stores the entries of an export in this cluster. Each block is written before the next is read. The importer holds
// one block and one part of a large value in memory.
//
// An import can be repeated safely: existing entries are kept, or replaced by the same value. After a failure, the
// client sends the file again. With `resume`, the importer skips the blocks that are already stored.

import { defined } from "../../../client/options/given.ts";
import { type Parsed, type Problem, type ProblemSlug, parsed, problem, refused } from "../../../common/http/problem.ts";
import { tagsOf } from "../../../common/http/tags.ts";
import type { Conditions } from "../../../common/keys/conditions.ts";
import { NAMESPACE_PATTERN } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import type { PutMutation } from "../../../durable/wire/commands.ts";
import type { BatchItem, ReadEntry } from "../../../durable/wire/protocol.ts";
import { type KeyTarget, targetIn } from "../../http/key-target.ts";
import type { FinalRefusal, Operations } from "../../shards/operations.ts";
import type { RetryingWriter } from "../../shards/retrying-write.ts";
import { type ReceivedValue, Upload } from "../../v1/kv/large-value.ts";
import { resultOfItem } from "../../v1/schemas/results.ts";
import { bytesOfValue } from "../../v1/schemas/values.ts";
import type { ImportMode, ImportReply } from "../admin-schemas.ts";
import { type Block, type ContentLine, FileReader } from "./file-reader.ts";
import type { ExportEntry } from "./format.ts";

/**
 * The most attempts of a write that its shard sheds, or for which the shard has no leader. Together they take about
 * half a minute.
 */
export const WRITE_ATTEMPTS_MAX = 10;
const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 5_000;

/** Number of characters of a block's digest that identify the block in an idempotency key. */
const DIGEST_CHARS = 12;

/** Problems after which the write is repeated. Its idempotency key makes that safe. */
const PASSING: ReadonlySet<string> = new Set(["unavailable", "overloaded", "unknown-outcome"] satisfies ProblemSlug[]);

export interface ImporterDeps extends RetryingWriter {
  readonly client: Pick<Operations, "batch"> & RetryingWriter["client"];
  now(): number;
}

export interface ImportOptions {
  readonly mode: ImportMode;
  /** The same for all attempts to import this file. With it, shards apply each entry once. */
  readonly id: string;
  /**
   * The digest of the last block that is already stored, to continue after it. Undefined: begin with the first block.
   */
  readonly resume: string | undefined;
}

/** Progress of the import, also after a failure. */
export interface ImportProgress extends ImportReply {
  /** Digest of the last block that is stored completely. */
  readonly confirmed: string | undefined;
}

export class Importer {
  readonly #deps: ImporterDeps;
  readonly #options: ImportOptions;
  #isApplying: boolean;
  #hasBegun = false;
  #upload: { readonly line: PartLine; readonly upload: Upload; next: number } | undefined;
  #progress: ImportProgress = {
    complete: false,
    start: null,
    entries: 0,
    stored: 0,
    skipped: 0,
    expired: 0,
    resumed: 0,
    confirmed: undefined,
  };

  constructor(deps: ImporterDeps, options: ImportOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#isApplying = options.resume === undefined;
  }

  get progress(): ImportProgress {
    return this.#progress;
  }

  /** Imports the file. Returns the problem that has stopped the import, or undefined if everything is stored. */
  async run(body: ReadableStream<Uint8Array>): Promise<Problem | undefined> {
    const reader = new FileReader();
    for await (const block of reader.blocks(body)) {
      const failure = await this.#take(block);
      if (failure !== undefined) return failure;
    }
    if (reader.fault !== undefined) return problem(reader.fault.slug, reader.fault.detail);
    if (this.#isApplying) return undefined;
    return problem("malformed-import", "resume: there is no block of this digest in the file; nothing was done");
  }

  async #take({ lines, sha256, start, end }: Block): Promise<Problem | undefined> {
    const entries = lines.filter(({ type }) => type === "entry").length;
    if (!this.#hasBegun) this.#progress = { ...this.#progress, start };
    this.#hasBegun = true;
    if (this.#isApplying) {
      const failure = await this.#apply(lines, sha256);
      if (failure !== undefined) return failure;
      this.#count({ entries });
    } else {
      this.#count({ entries, resumed: entries });
      this.#isApplying = sha256 === this.#options.resume;
      // If this block ends with a part of a value, the value would be stored without that part, which is skipped here.
      if (this.#isApplying && lines.at(-1)?.type === "part") {
        return problem("malformed-import", "resume: this block ends within a value; name an earlier one");
      }
    }
    this.#progress = { ...this.#progress, complete: end?.complete === true };
    // The import can be resumed after this block, unless the block ends within a large value.
    if (this.#isApplying && this.#upload === undefined) this.#progress = { ...this.#progress, confirmed: sha256 };
    return undefined;
  }

  async #apply(lines: readonly ContentLine[], digest: string): Promise<Problem | undefined> {
    const puts: Put[] = [];
    for (const [at, line] of lines.entries()) {
      const target = targetOf(line);
      if (!target.ok) return target.problem;
      if (line.type === "part") {
        const failure = await this.#addPart(line, target.value);
        if (failure !== undefined) return failure;
        continue;
      }
      const value = await this.#valueOf(line);
      if (!value.ok) return value.problem;
      // Race: a delayed attempt may arrive after the import has ended, and the key was written or deleted again.
      const idempotency = { id: `${this.#options.id} ${digest.slice(0, DIGEST_CHARS)} ${at}`, fingerprint: "import" };
      if (isExpired(line, this.#deps.now())) this.#count({ expired: 1 });
      else puts.push({ line, mutation: { ...mutationOf(line, target.value, value.value), idempotency } });
    }
    return puts.length === 0 ? undefined : this.#write(puts);
  }

  async #addPart(line: PartLine, target: KeyTarget): Promise<Problem | undefined> {
    if (line.part === 0) this.#upload = { line, upload: new Upload(this.#deps, target, false), next: 0 };
    const current = this.#upload;
    if (current === undefined || !isSame(current.line, line) || current.next !== line.part) {
      return problem("malformed-import", "a part comes without those before it");
    }
    current.next += 1;
    return current.upload.add(bytesOfValue({ base64: line.value }));
  }

  /** Returns the entry's value, from its line or from the parts before it. */
  async #valueOf(line: ExportEntry): Promise<Parsed<ReceivedValue>> {
    const current = this.#upload;
    this.#upload = undefined;
    const isInParts = line.parts !== undefined;
    if (isInParts === (line.value !== undefined)) {
      return refused("malformed-import", "an entry has a value or parts, and not both");
    }
    if (!isInParts) return this.#sized(line, parsed({ value: bytesOfValue({ base64: line.value }) }));
    if (current === undefined || !isSame(current.line, line) || current.next !== line.parts) {
      return refused("malformed-import", "an entry comes without the parts of its value");
    }
    return this.#sized(line, await current.upload.finish());
  }

  #sized({ size }: ExportEntry, received: Parsed<ReceivedValue>): Parsed<ReceivedValue> {
    if (!received.ok) return received;
    const { parts, value } = received.value;
    const bytes = parts?.bytes ?? value.byteLength;
    return bytes === size ? received : refused("malformed-import", `a value has ${bytes} bytes and says ${size}`);
  }

  async #write(puts: readonly Put[]): Promise<Problem | undefined> {
    let open = puts;
    let failure: Problem | undefined;
    for (let attempt = 0; attempt < WRITE_ATTEMPTS_MAX; attempt++) {
      if (attempt > 0) await this.#pause(attempt);
      const conditional =
        this.#options.mode === "if-newer" ? await this.#newer(open) : open.map((put) => this.#onlyIf(put));
      if ("slug" in conditional) {
        failure = conditional;
        if (PASSING.has(failure.slug)) continue;
        return failure;
      }
      this.#count({ skipped: open.length - conditional.length });
      if (conditional.length === 0) return undefined;
      const operations = conditional.map(({ mutation }) => mutation);
      const { items } = await this.#deps.client.batch(operations, { level: "strong" });
      const failed: Put[] = [];
      for (const [at, put] of conditional.entries()) {
        const found = this.#outcome(items[at]);
        if (found === undefined) continue;
        failure = found;
        if (!PASSING.has(found.slug)) return found;
        failed.push(put);
      }
      if (failed.length === 0) return undefined;
      open = failed;
    }
    return failure;
  }

  /** Counts the result. Returns undefined if the entry was stored, or if the existing entry was kept. */
  #outcome(item: BatchItem | FinalRefusal | undefined): Problem | undefined {
    if (item === undefined) throw new Error("halo: one item for each operation");
    const { problem: slug, detail = "" } = resultOfItem(item);
    if (slug === undefined) this.#count({ stored: 1 });
    else if (slug === "precondition-failed") this.#count({ skipped: 1 });
    else return problem(slug as ProblemSlug, detail);
    return undefined;
  }

  #onlyIf(put: Put): Put {
    return this.#options.mode === "overwrite" ? put : withConditions(put, { ifNoneMatch: "any" });
  }

  /**
   * Returns the entries that are newer than the stored ones, each with a condition. The condition fails if the stored
   * entry changes before the write.
   */
  async #newer(puts: readonly Put[]): Promise<readonly Put[] | Problem> {
    const gets = puts.map(({ mutation: { slot, key } }) => ({ kind: "get" as const, slot, key }));
    const { items } = await this.#deps.client.batch(gets, { level: "strong", omitValues: true });
    const newer: Put[] = [];
    for (const [at, put] of puts.entries()) {
      const item = items[at];
      if (item === undefined || "status" in item || item.kind !== "entry") {
        const { problem: slug = "unavailable", detail = "no answer" } = item === undefined ? {} : resultOfItem(item);
        return problem(slug as ProblemSlug, detail);
      }
      const { entry } = item;
      if (entry === undefined) newer.push(withConditions(put, { ifNoneMatch: "any" }));
      else if (isNewer(put.line, entry)) newer.push(withConditions(put, { ifMatch: [entry.version] }));
    }
    return newer;
  }

  #pause(attempt: number): Promise<void> {
    const pauseMs = Math.min(PAUSE_MAX_MS, PAUSE_MIN_MS * 2 ** attempt) * (0.5 + this.#deps.random() / 2);
    return new Promise((resolve) => this.#deps.timers.after(pauseMs, resolve));
  }

  #count(more: Partial<Record<"entries" | "stored" | "skipped" | "expired" | "resumed", number>>): void {
    const { entries, stored, skipped, expired, resumed } = this.#progress;
    this.#progress = {
      ...this.#progress,
      entries: entries + (more.entries ?? 0),
      stored: stored + (more.stored ?? 0),
      skipped: skipped + (more.skipped ?? 0),
      expired: expired + (more.expired ?? 0),
      resumed: resumed + (more.resumed ?? 0),
    };
  }
}

type PartLine = Extract<ContentLine, { type: "part" }>;

interface Put {
  readonly line: ExportEntry;
  readonly mutation: PutMutation;
}

function withConditions({ line, mutation }: Put, conditions: Conditions): Put {
  return { line, mutation: { ...mutation, ...conditions } };
}

function targetOf({ namespace, key }: ContentLine): Parsed<KeyTarget> {
  if (namespace !== "" && !NAMESPACE_PATTERN.test(namespace)) {
    return refused("malformed-import", "an entry has a namespace that is not acceptable");
  }
  return parsed(targetIn(namespace, key));
}

function isSame(one: Pick<PartLine, "namespace" | "key">, other: Pick<PartLine, "namespace" | "key">): boolean {
  return one.namespace === other.namespace && one.key === other.key;
}

/**
 * Whether the imported entry is newer than the stored one. If both have a version from their writer, the versions
 * decide. Otherwise, the times of the last change decide.
 */
function isNewer({ sourceVersion, modifiedMs }: ExportEntry, { extras, ...present }: ReadEntry): boolean {
  const there = extras?.sourceVersion;
  if (sourceVersion !== undefined && there !== undefined) return sourceVersion > there;
  return modifiedMs > present.modifiedMs;
}

function lifetimeOf(line: ExportEntry): Lifetime {
  const { expiresMs, staleMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = line;
  if (slidingMs !== undefined) return { slidingMs };
  const expiresAtMs = staleMs ?? expiresMs;
  return expiresAtMs === undefined ? {} : { expiresAtMs, staleWhileRevalidateMs, staleIfErrorMs };
}

/**
 * Whether no read would return the entry any more: its lifetime has ended, and so have the times in which a stale value
 * may be returned.
 */
function isExpired(line: ExportEntry, nowMs: number): boolean {
  const { expiresAtMs, staleWhileRevalidateMs = 0, staleIfErrorMs = 0 } = lifetimeOf(line);
  if (line.expiresMs !== undefined && line.expiresMs <= nowMs) return true;
  return expiresAtMs !== undefined && expiresAtMs + Math.max(staleWhileRevalidateMs, staleIfErrorMs) <= nowMs;
}

function mutationOf(line: ExportEntry, target: KeyTarget, { value, parts }: ReceivedValue): PutMutation {
  const { contentType, metadata, sourceVersion } = line;
  const tags = line.tags === undefined ? undefined : tagsOf(line.tags);
  const mutation = { kind: "put" as const, ...target, value, contentType, parts, tags, metadata, sourceVersion };
  return defined({ ...mutation, ...lifetimeOf(line) });
}
