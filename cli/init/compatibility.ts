// Pure. The compatibility dates and flags with which Halo runs, and the changes that make a configuration have them.
// Source: https://developers.cloudflare.com/workers/configuration/compatibility-flags/

import type { Change, Config } from "../project/change.ts";
import { ownPlaceOf, valueIn } from "../project/environments.ts";

/** The earliest compatibility date at which Halo needs no flag. */
export const DATE_MIN = "2025-11-17";
/** The compatibility date with which Halo is tested. */
export const DATE_TESTED = "2026-11-01";
/** Before this compatibility date, a service binding has no RPC, and `get`, `put` and `delete` send HTTP requests. */
export const RPC_DATE_MIN = "2024-04-03";

/**
 * This flag breaks Cloudflare's Vitest integration, which always sets the opposite flag. workerd refuses to start with
 * both.
 */
const PROMISE_FLAG = "handle_cross_request_promise_resolution";
export const PROMISE_FLAG_DEFAULT_SINCE = "2024-10-14";
export const TESTS_PROBLEM = `at this compatibility date, Halo needs the flag ${PROMISE_FLAG}, with which Cloudflare's Vitest integration does not start`;

/** The flags that Halo needs from RPC_DATE_MIN on, each with the date from which it is the default. */
const NEEDED_FLAGS: readonly (readonly [flag: string, defaultSince: string])[] = [
  [PROMISE_FLAG, PROMISE_FLAG_DEFAULT_SINCE],
  // Without it, a zone's Cache Rules could serve a response that Halo has purged.
  ["request_cf_overrides_cache_rules", "2025-04-02"],
  ["enable_ctx_exports", DATE_MIN],
];

/** Returns the flags that Halo needs at this date, or undefined if the date is missing or too early for any flags. */
export function neededFlags(date: unknown): readonly string[] | undefined {
  if (typeof date !== "string" || date < RPC_DATE_MIN) return undefined;
  return NEEDED_FLAGS.filter(([, since]) => date < since).map(([flag]) => flag);
}

/** From this date on, `process.getBuiltinModule` needs no flag. The client gets `AsyncLocalStorage` from it. */
const NODE_DEFAULT_SINCE = "2026-08-04";
/** From this date on, `nodejs_compat` includes `nodejs_compat_v2`, which provides that function. */
const NODE_V2_SINCE = "2024-09-23";

/** Returns the flags that give the client `AsyncLocalStorage`, or undefined if the given flags already do. */
export function flagsForNestedLoads(date: string, flags: readonly string[]): readonly string[] | undefined {
  const hasModules = (given: readonly string[]) =>
    given.includes("nodejs_compat_v2") ||
    (!given.includes("no_nodejs_compat_v2") &&
      (date >= NODE_DEFAULT_SINCE || (date >= NODE_V2_SINCE && given.includes("nodejs_compat"))));
  if (hasModules(flags)) return undefined;
  const kept = flags.filter((flag) => flag !== "no_nodejs_compat" && flag !== "no_nodejs_compat_v2");
  const added = date >= NODE_V2_SINCE ? ["nodejs_compat"] : ["nodejs_compat", "nodejs_compat_v2"];
  return hasModules(kept) ? kept : [...new Set([...kept, ...added])];
}

/** The ways to correct a compatibility date that is too early. Each changes only the given environment. */
export interface DateRemedies {
  /** What is wrong: a sentence without its full stop. */
  readonly text: string;
  /** Adds the missing flags, and keeps the date. It is undefined if flags are not enough. */
  readonly flags: { readonly names: readonly string[]; readonly changes: readonly Change[] } | undefined;
  /** Raises the date to DATE_MIN. */
  readonly date: readonly Change[];
}

/** Returns the ways to correct the environment's date, or undefined if Halo runs with its date and flags. */
export function dateRemedies(config: Config, environment: string | undefined): DateRemedies | undefined {
  const date = valueIn(config, environment, "compatibility_date");
  const listed = valueIn(config, environment, "compatibility_flags");
  const flags = Array.isArray(listed) ? listed.map(String) : [];
  const names = neededFlags(date)?.filter((flag) => !flags.includes(flag));
  if (names?.length === 0) return undefined;
  const found = date === undefined ? "there is no compatibility date" : `the compatibility date is ${date}`;
  const path = ownPlaceOf(environment, "compatibility_flags");
  return {
    text: `${found}, and Halo needs ${DATE_MIN} or later${names ? `, or ${flagsText(names)}` : ""}`,
    flags: names && { names, changes: [{ path, value: [...flags, ...names] }] },
    date: [{ path: ownPlaceOf(environment, "compatibility_date"), value: DATE_MIN }],
  };
}

/** Whether the flags would keep Cloudflare's Vitest integration from starting. */
export function flagsBreakTests({ flags }: DateRemedies): boolean {
  return flags?.names.includes(PROMISE_FLAG) === true;
}

export function flagsText(names: readonly string[]): string {
  return `the flag${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
}
