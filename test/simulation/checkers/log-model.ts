// What the log of one shard means, told by the naive model of the store (test/unit/store/model.ts), which shares no code with
// it: the outcome of every command, and the state of every key of the workload after every entry.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import type { Batch, GetOperation, KeyMutation, Mutation, Outcome } from "../../../durable/store/command.ts";
import { StoreModel } from "../../unit/store/model.ts";
import { textOf } from "../values.ts";
import type { Report } from "./report.ts";

/** What a reader sees of a key from this entry of the log on. */
export interface LoggedState {
  readonly fromIndex: number;
  /** Absent: there is nothing. */
  readonly version?: number | undefined;
  readonly expiresMs?: number | undefined;
  readonly staleMs?: number | undefined;
  /** For so long it is served stale. */
  readonly windowMs?: number | undefined;
}

export class LogModel {
  readonly #model = new StoreModel();
  readonly #states = new Map<string, LoggedState[]>();
  /** By id of the attempt: the index of its last intent. */
  readonly #preparedAt = new Map<string, number>();
  /** What each intent has made of its keys in the end. It locked them from `fromIndex` up to, not including, `toIndex`. */
  readonly #locked: (LoggedState & { readonly key: string; readonly toIndex: number })[] = [];
  /** By what a command can be told from all others: its place in the log. */
  readonly #logged = new Map<string, number>();
  readonly #report: Report;
  /** What the collector has done. */
  reclaimed = 0;
  evicted = 0;
  forgotten = 0;

  constructor(keys: readonly string[], report: Report) {
    for (const key of keys) this.#states.set(key, [{ fromIndex: 0 }]);
    this.#report = report;
  }

  /** A batch of the log at `index`, and what the store made of it. */
  append(index: number, batch: Batch, outcomes: readonly Outcome[]): void {
    // An empty batch advances the shard's clock too.
    if (batch.mutations.length === 0) this.#model.apply(batch);
    const expected = batch.mutations.map((mutation) => this.#apply(index, batch.stampMs, mutation));
    for (const [at, mutation] of batch.mutations.entries()) {
      if (!isSame(expected[at], outcomes[at])) {
        this.#report(`${words(mutation)} at ${index} came to ${words(outcomes[at])}, expected ${words(expected[at])}`);
      }
      const outcome = outcomes[at];
      if (outcome?.kind === "reclaimed" && mutation.kind === "reclaim") {
        if (mutation.evicts === true) this.evicted += outcome.rows;
        else this.reclaimed += outcome.rows;
      }
      if (mutation.kind === "forget_purges") this.forgotten += 1;
      // A command that is sent again has its effect at the first place.
      for (const mark of marksOf(mutation)) {
        if (!this.#logged.has(mark)) this.#logged.set(mark, index + at / batch.mutations.length);
      }
    }
    for (const key of this.#changedBy(batch.mutations)) this.#note(index, key);
  }

  #apply(index: number, stampMs: number, mutation: Mutation): Outcome | undefined {
    const before = mutation.kind === "forget_purges" ? this.#readAll(stampMs) : [];
    const [outcome] = this.#model.apply({ stampMs, mutations: [mutation] });
    for (const [key, entry] of before) {
      if (!isSame(entry, this.#model.read(key, stampMs)))
        this.#report(`${words(mutation)} at ${index} has forgotten a purge that ${words(key)} needs`);
    }
    if (mutation.kind === "prepare" && outcome?.kind === "vote") this.#preparedAt.set(mutation.attempt.id, index);
    if (mutation.kind === "finish" && outcome?.kind === "finished") {
      const fromIndex = this.#preparedAt.get(mutation.id) ?? index;
      this.#locked.push(...outcome.keys.map((key) => ({ ...this.#stateOf(fromIndex, key), key, toIndex: index })));
    }
    return outcome;
  }

  #readAll(nowMs: number) {
    return [...this.#model.rows.keys()].map((key) => [key, this.#model.read(key, nowMs)] as const);
  }

  /**
   * The version that a reader is shown at this index and time; undefined: nothing. For a locked key, that is what the
   * intent's end makes of it, unless the reader `passesIntent`.
   */
  versionAt(key: string, index: number, clockMs: number, passesIntent = false): number | undefined {
    const decided = this.#locked.find((one) => one.key === key && one.fromIndex <= index && index < one.toIndex);
    const state =
      (passesIntent ? undefined : decided) ?? this.#states.get(key)?.findLast(({ fromIndex }) => fromIndex <= index);
    if (state?.expiresMs !== undefined && clockMs >= state.expiresMs) return undefined;
    const { staleMs, windowMs = 0 } = state ?? {};
    return staleMs !== undefined && clockMs >= staleMs + windowMs ? undefined : state?.version;
  }

  /** The version and the expiry that the key has at this index, if it has expired by `clockMs`. */
  expiredAt(key: string, index: number, clockMs: number): { version: number; expiresMs: number } | undefined {
    const { version, expiresMs } = this.#states.get(key)?.findLast(({ fromIndex }) => fromIndex <= index) ?? {};
    return version !== undefined && expiresMs !== undefined && clockMs >= expiresMs
      ? { version, expiresMs }
      : undefined;
  }

  /** False: certainly not in the log, so it never took effect. */
  mayBeLogged(command: GetOperation | KeyMutation): boolean {
    const shardMetadata = command.kind === "get" ? [] : marksOf(command);
    return shardMetadata.every((mark) => this.#logged.has(mark));
  }

  /** Whether the row is the marker of an orphan, which is an empty part (durable/shard/maintenance/orphans.ts). */
  isMarker(key: string): boolean {
    return parsePartKey(key) !== undefined && this.#model.rows.get(key)?.value.length === 0;
  }

  /** Keys of rows that no read can return any more: expired, purged, or parts that belong to no value. */
  deadRows(nowMs: number): readonly string[] {
    return [...this.#model.rows.keys()].filter((key) => {
      const part = parsePartKey(key);
      if (part === undefined) return this.#model.read(key, nowMs) === undefined;
      return this.#model.read(part.key, nowMs)?.extras?.parts?.upload !== part.upload;
    });
  }

  /**
   * An idempotency key whose outcome the shard remembers, but will soon forget: the oldest of the group that has last forgotten one, or
   * the key `behind` places later. Undefined: none is forgotten yet.
   */
  oldestRemembered(behind: number): string | undefined {
    const { remembered } = this.#model;
    const last = remembered.findLast(({ bytesLeft }) => bytesLeft === 0);
    return remembered.filter(({ group, bytesLeft }) => group === last?.group && bytesLeft > 0)[behind]?.id;
  }

  /** The entry in which the command is, and how far behind its beginning; undefined: it is not there, or cannot be told from others. */
  placeOf(command: GetOperation | KeyMutation): number | undefined {
    const [mark] = command.kind === "get" ? [] : marksOf(command);
    return mark === undefined ? undefined : this.#logged.get(mark);
  }

  #changedBy(mutations: readonly Mutation[]): Iterable<string> {
    const keys = new Set<string>();
    for (const mutation of mutations) {
      if (!("key" in mutation)) return this.#states.keys();
      keys.add(mutation.key);
      if (mutation.kind === "transaction") {
        for (const { key } of [...mutation.onSuccess, ...mutation.onFailure]) keys.add(key);
      }
    }
    return keys;
  }

  #stateOf(fromIndex: number, key: string): LoggedState {
    const { version, expiresMs, extras } = this.#model.read(key, 0) ?? {};
    return { fromIndex, version, expiresMs, staleMs: extras?.staleMs, windowMs: extras?.staleWhileRevalidateMs };
  }

  #note(fromIndex: number, key: string): void {
    const states = this.#states.get(key);
    if (states === undefined) return;
    const [last, state] = [states.at(-1), this.#stateOf(fromIndex, key)];
    if (isSame({ ...last, fromIndex }, state)) return;
    states.push(state);
  }
}

/** Values and increments are written once in a run. */
function marksOf(mutation: Mutation): readonly string[] {
  switch (mutation.kind) {
    case "put":
    case "append":
      return [`${mutation.key} ${textOf(mutation.value)}`];
    case "increment":
      return [`${mutation.key} ${mutation.by}`];
    case "prepare":
    case "decide":
      return marksOf(mutation.transaction);
    case "transaction":
      return [...mutation.onSuccess, ...mutation.onFailure].flatMap((one) => (one.kind === "get" ? [] : marksOf(one)));
    default:
      return [];
  }
}

/** Equal as data; a field that is undefined is as good as absent. */
function isSame(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (typeof left !== "object" || typeof right !== "object" || left === null || right === null) return false;
  const names = new Set([...Object.keys(left), ...Object.keys(right)]);
  const of = (from: object, name: string): unknown => (from as Record<string, unknown>)[name];
  return [...names].every((name) => isSame(of(left, name), of(right, name)));
}

function words(value: unknown): string {
  return JSON.stringify(value, (_key, part) => (part instanceof Uint8Array ? textOf(part) : part));
}
