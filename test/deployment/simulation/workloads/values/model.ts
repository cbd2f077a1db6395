// Pure. What each operation does to one key, as the documentation states it. A caller knows the shard's clock only
// within a span, so each function returns every result that is possible.

import type { IncrementOptions, Lifetime, PurgeScope, SetOptions } from "../../../../../client/index.ts";

export const NEVER = Number.POSITIVE_INFINITY;

/** The earliest and the latest value of a time. */
export type Span = readonly [fromMs: number, untilMs: number];

export interface Entry extends Pick<SetOptions, "tags" | "metadata" | "sourceVersion" | "slidingMs" | "evictable"> {
  readonly value: string;
  /** Whether the write that set its tags was evictable. Later writes that keep the tags do not change this. */
  readonly tagsIgnoreCase: boolean;
  /** Undefined: its writer has not learned the version. */
  readonly version: number | undefined;
  /** When it got its lifetime. */
  readonly touched: Span;
  readonly stale: Span;
  readonly expires: Span;
  readonly revalidateMs: number;
  readonly purged?: Span;
}

export interface State {
  readonly entry?: Entry | undefined;
  /** The highest version that the key is known to have had. */
  readonly versionMax: number;
}

export interface Write {
  readonly op: "set" | "delete" | "touch" | "append" | "increment" | "incrementFloat";
  readonly key: string;
  /** The text to store or to append, or the number to add. */
  readonly value: string;
  readonly options: SetOptions & IncrementOptions;
}

/** What a caller has learned. Only the fields that are present are compared. */
export interface Answer extends Partial<Pick<Entry, "version" | "tags" | "metadata" | "sourceVersion" | "evictable">> {
  /** The slug of a refusal that depends on the entry. */
  readonly problem?: string | undefined;
  readonly exists?: boolean;
  /** The value that was read or replaced, or the sum of an increment. */
  readonly value?: string | undefined;
  readonly size?: number | undefined;
  readonly isStale?: boolean;
}

export interface Context {
  readonly clock: Span;
  /** When the entry expires, with the reads that have renewed a sliding lifetime. */
  readonly expiryOf: (entry: Entry) => Span;
}

/** `hidden`: it is kept, but too stale for this reader. */
export type Phase = "fresh" | "stale" | "hidden" | "absent";

export function phasesOf(entry: Entry | undefined, { clock, expiryOf }: Context, maxStaleMs = 0): readonly Phase[] {
  if (entry === undefined) return ["absent"];
  const expires = expiryOf(entry);
  const stale = earlier(entry.stale, entry.purged ?? entry.stale);
  const servedMs = Math.max(entry.revalidateMs, maxStaleMs);
  const mayBe = ([fromMs]: Span, [, untilMs]: Span) => fromMs < NEVER && fromMs <= clock[1] && clock[0] <= untilMs;
  const hidden = later(stale, servedMs);
  const phases: Record<Phase, boolean> = {
    fresh: mayBe([0, 0], earlier(stale, expires)),
    stale: servedMs > 0 && mayBe(stale, earlier(hidden, expires)),
    hidden: mayBe(hidden, expires),
    absent: mayBe(expires, [NEVER, NEVER]),
  };
  return (Object.keys(phases) as Phase[]).filter((phase) => phases[phase]);
}

const earlier = (one: Span, other: Span): Span => [Math.min(one[0], other[0]), Math.min(one[1], other[1])];
const later = ([fromMs, untilMs]: Span, ms: number): Span => [fromMs + ms, untilMs + ms];

/** `slice`: the arguments of `String.slice` for the range that was read. */
export function mayRead(state: State, phase: Phase, answer: Answer, slice: readonly number[] = []): boolean {
  const { entry } = state;
  if (entry === undefined || phase === "absent" || phase === "hidden") return answer.exists === false;
  const [value, size, version] = [entry.value.slice(...slice), entry.value.length, versionOf(state, answer)];
  return agrees(answer, { ...entry, exists: true, isStale: phase === "stale", value, size, version });
}

/** An unknown version may be any that is higher than the known ones. */
function versionOf({ entry, versionMax }: State, answer: Answer | undefined): number {
  return entry?.version ?? Math.max(versionMax + 1, answer?.version ?? 0);
}

function agrees(answer: Answer | undefined, expected: Answer): boolean {
  if (answer === undefined) return true;
  const isSame = (name: keyof Answer) =>
    name === "tags" ? `${answer.tags ?? ""}` === `${expected.tags ?? ""}` : answer[name] === expected[name];
  return isSame("problem") && (Object.keys(answer) as (keyof Answer)[]).every(isSame);
}

/** The states after a write that has found the entry in this phase. `answer` is undefined if the outcome is unknown. */
export function afterWrite(state: State, phase: Phase, write: Write, answer: Answer | undefined, clock: Span): State[] {
  const row = phase === "absent" ? undefined : state.entry;
  const live = phase === "hidden" ? undefined : row;
  const found = { exists: live !== undefined, value: live?.value, version: live && versionOf(state, answer) };
  const result = (expected: Answer, next = state) => (agrees(answer, expected) ? [next] : []);
  const holds = conditionsHold(write.options, row, live);
  const refused = holds === true ? [] : result({ ...found, problem: "precondition-failed" });
  if (holds === false || answer?.problem === "precondition-failed") return refused;
  const times = timesOf(write.options, clock);
  if (write.op === "delete") return result(found, { ...state, entry: undefined });
  if (write.op === "touch")
    return live ? result(found, { ...state, entry: { ...live, ...times } }) : result({ problem: "not-found" });
  const isNumber = write.op !== "set" && write.op !== "append";
  const kept = write.op === "set" ? undefined : live;
  const { value, problem }: Answer = isNumber ? sumOf(write, live) : { value: (kept?.value ?? "") + write.value };
  if (value === undefined) return result({ problem });
  const { version } = answer ?? {};
  if (version !== undefined && version <= state.versionMax) return [];
  const { tags, metadata, sourceVersion } = write.options;
  const evictable = (write.op === "set" && write.options.evictable) || undefined;
  const tagged = { tags: evictable ? tags?.map(lowerCase) : tags, tagsIgnoreCase: evictable === true };
  const entry = { ...tagged, metadata, sourceVersion, ...times, ...kept, value, version, evictable };
  return result({ ...found, version, ...(isNumber && { value }) }, { entry, versionMax: version ?? state.versionMax });
}

const lowerCase = (tag: string) => tag.toLowerCase();

/** Conditions on versions see a hidden row too. Undefined: the result depends on an unknown version. */
function conditionsHold(options: SetOptions, row: Entry | undefined, live: Entry | undefined): boolean | undefined {
  const { ifVersion, ifNotVersion, ifExists, ifAbsent, ifValue, sourceVersion = NEVER } = options;
  if ((live ? ifAbsent : ifExists) || (ifValue !== undefined && ifValue !== live?.value)) return false;
  if (sourceVersion <= (row?.sourceVersion ?? -1)) return false;
  if (row !== undefined && row.version === undefined && (ifVersion ?? ifNotVersion) !== undefined) return undefined;
  const isAmong = (versions: SetOptions["ifVersion"]) => [versions ?? []].flat().includes(row?.version ?? -1);
  return (ifVersion === undefined || isAmong(ifVersion)) && !isAmong(ifNotVersion);
}

function timesOf(lifetime: Lifetime, touched: Span) {
  const {
    ttlMs,
    expiresAt = NEVER,
    slidingMs,
    staleWhileRevalidateMs: revalidateMs = 0,
    staleIfErrorMs = 0,
  } = lifetime;
  const fresh: Span = ttlMs === undefined ? [Number(expiresAt), Number(expiresAt)] : later(touched, ttlMs);
  const windowMs = Math.max(revalidateMs, staleIfErrorMs);
  const stale: Span = windowMs > 0 ? fresh : [NEVER, NEVER];
  const expires = slidingMs === undefined ? later(fresh, windowMs) : slidingExpiry(touched, slidingMs);
  return { touched, stale, expires, revalidateMs, slidingMs };
}

export function slidingExpiry([fromMs, untilMs]: Span, slidingMs: number): Span {
  return [fromMs + slidingMs, untilMs + 1.1 * slidingMs];
}

function sumOf({ op, value: by, options }: Write, live: Entry | undefined): Answer {
  const before = live?.value ?? `${options.initial ?? 0}`;
  const isFloat = op === "incrementFloat";
  if (isFloat ? Number.isNaN(Number(before)) : !/^-?\d+$/.test(before)) return { problem: "not-a-number" };
  const sum = isFloat ? Number(before) + Number(by) : BigInt(before) + BigInt(by);
  const { min = -NEVER, max = NEVER, onBound } = options;
  if (sum >= min && sum <= max) return { value: `${sum}` };
  return onBound === "clamp" ? { value: `${sum < min ? min : max}` } : { problem: "out-of-range" };
}

/** Whether the purge covers the key, whatever its tags are. */
export function namesKey({ all, keys = [], prefixes = [] }: PurgeScope, key: string): boolean {
  return all === true || keys.includes(key) || prefixes.some((prefix) => key.startsWith(prefix));
}

/** The stale window counts from the first soft purge. Without `isExact`, a further one may end it earlier. */
export function afterPurge(state: State, key: string, scope: PurgeScope, clock: Span, isExact: boolean): State {
  const { entry } = state;
  const hasTag = (tag: string) => entry?.tags?.includes(entry.tagsIgnoreCase ? lowerCase(tag) : tag);
  if (entry === undefined || !(namesKey(scope, key) || scope.tags?.some(hasTag))) return state;
  if (!scope.soft) return { ...state, entry: undefined };
  const purged = entry.purged === undefined ? clock : earlier(entry.purged, isExact ? clock : [0, clock[1]]);
  return { ...state, entry: { ...entry, purged } };
}
