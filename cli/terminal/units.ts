// Pure. Formats numbers for people, and parses the numbers that they type.

import { formatCount } from "../../common/plural.ts";
import { SECONDS_PER } from "../../common/time/duration-text.ts";
import { usageError } from "../exit.ts";

export { formatCount, plural } from "../../common/plural.ts";
export { formatDuration } from "../../common/time/duration-text.ts";

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"] as const;

export function formatBytes(bytes: number): string {
  const power = bytes < 1 ? 0 : Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(bytes) / 10));
  const value = bytes / 1024 ** power;
  return `${power === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${BYTE_UNITS[power]}`;
}

/** Formats a rate. Rates below 10 get one decimal, so that 0.4 does not become 0. */
export function formatRate(perSecond: number): string {
  return perSecond > 0 && perSecond < 10 ? perSecond.toFixed(1) : formatCount(perSecond);
}

/** Parses `90`, `90s`, `15m`, `2h` or `7d` as seconds. */
export function parseSeconds(text: string): number {
  const found = /^(\d{1,9})([smhd]?)$/.exec(text);
  const size = SECONDS_PER[found?.[2] || "s"];
  if (found === null || size === undefined) {
    throw usageError(`"${text}" is not a duration: expected seconds, or a whole number followed by s, m, h or d`);
  }
  return Number(found[1]) * size;
}

/** Like `parseSeconds`, but returns milliseconds. */
export function parseDurationMs(text: string): number {
  return parseSeconds(text) * 1_000;
}

export function parseInteger(text: string, { min, max }: { readonly min: number; readonly max: number }): number {
  const count = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
  if (!(count >= min && count <= max)) {
    throw usageError(`"${text}" is not valid: expected a whole number from ${min} to ${max}`);
  }
  return count;
}

/**
 * Collects the values of an option that may be repeated. An option with any other parser is refused if it is repeated.
 * Commander's variadic options are not used, because they would also consume the arguments after them.
 */
export function collected(value: string, before: readonly string[] = []): readonly string[] {
  return [...before, value];
}
