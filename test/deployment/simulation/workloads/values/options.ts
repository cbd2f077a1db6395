// Draws the options of writes and purges.

import type {
  Conditions,
  IncrementOptions,
  Lifetime,
  PurgeScope,
  SetOptions,
  WriteOptions,
} from "../../../../../client/index.ts";
import type { SeededRandom } from "../../../../support/random.ts";
import { drawOptions, drawVariant } from "../../draw.ts";
import type { Write } from "./model.ts";

/** Most end within a round of traffic. The others end in an interlude, or outlast the run. */
export const DURATIONS_MS = [300, 1_000, 2_500, 4_000, 8_000, 20_000, 1_800_000, 40 * 86_400_000];
/** Some are prefixes of others, and the last two have another order in UTF-8 than in UTF-16. */
export const KEYS = ["a", "a/1", "a/é", "ab", "b", "{t}:a", "{t}:b", "..", "a/\uff5e", "a/😀"];
export const PREFIXES = ["a", "a/", "a/1", "b", "{t}", "red"];
const TAGS = [["red"], ["Red", "a"], ["reddish"], ["a", "são paulo, 東"], ["SÃO Paulo, 東"]];

type Windows = "staleWhileRevalidateMs" | "staleIfErrorMs";
export const WINDOWS = { staleWhileRevalidateMs: [0, ...DURATIONS_MS], staleIfErrorMs: DURATIONS_MS };

export function drawLifetime(random: SeededRandom, nowMs: number): Lifetime {
  const kind = drawVariant<Exclude<keyof Lifetime, Windows>>(random, { ttlMs: 3, expiresAt: 1, slidingMs: 1.5 });
  const ms = random.pick(DURATIONS_MS);
  if (kind === "slidingMs") return { slidingMs: ms };
  const atMs = random.pick([Math.round(nowMs), 1_000 * Math.floor(nowMs / 1_000)]) + ms;
  return { [kind]: kind === "ttlMs" ? ms : atMs, ...drawOptions(random, WINDOWS, 0.4) };
}

/** `version` and `value`: those that the key is likely to have. */
export function drawConditions(random: SeededRandom, version: number, value: string): Conditions {
  const versions = [version, version, [version + 1, version], version + 1];
  const table = {
    ifVersion: versions,
    ifNotVersion: versions,
    ifExists: [true, true, undefined] as const,
    ifAbsent: [true, true, false],
    ifValue: [value],
  };
  const { ifVersion, ifNotVersion, ...others } = drawOptions<Conditions>(random, table, 0.08);
  // A condition on the version excludes the wider one on existence.
  return {
    ...others,
    ...(!others.ifExists && ifVersion !== undefined && { ifVersion }),
    ...(!others.ifAbsent && { ifNotVersion }),
  };
}

/** The options that only this operation has. */
export function drawOwnOptions(random: SeededRandom, op: Write["op"]): Write["options"] {
  type Own<Options> = Omit<Options, keyof (Lifetime & Conditions & WriteOptions)>;
  if (op === "set") {
    const table = {
      tags: TAGS,
      metadata: ["m", "Zoë, 100%", ' "q" '],
      sourceVersion: [undefined, 0, 1, 2, 3],
      evictable: [true, true, false],
    };
    return drawOptions<Own<SetOptions>>(random, table, 0.55);
  }
  if (!op.startsWith("increment")) return {};
  const table = {
    initial: [-3, 10, 2 ** 40],
    min: [-5, 0],
    max: [0, 8, 30],
    onBound: ["refuse", "clamp", "clamp"] as const,
  };
  return drawOptions<Own<IncrementOptions>>(random, table);
}

export function drawScope(random: SeededRandom, keys: readonly string[]): PurgeScope {
  const some = (all: readonly string[]) => random.shuffled(all).slice(0, 1 + random.below(2));
  const scopes = {
    keys: some(keys),
    tags: random.pick(TAGS),
    prefixes: some([...PREFIXES, ...keys]),
    all: true,
    locksAndLimits: true,
  };
  // `locksAndLimits` needs an administrator, and is for the workloads of locks.
  const weights = { keys: 2, tags: 3, prefixes: 2, all: 1, locksAndLimits: 0 };
  const kinds = Array.from({ length: random.pick([1, 1, 2]) }, () =>
    drawVariant<Exclude<keyof PurgeScope, "soft">>(random, weights),
  );
  return {
    ...Object.fromEntries(kinds.map((kind) => [kind, scopes[kind]])),
    soft: random.pick([undefined, false, true, true]),
  };
}
