// Finds tools in the user's project that are older than Halo supports. A package manager installs Halo beside any
// Wrangler. Cloudflare's Vitest integration also brings its own Wrangler, which may be older.

import { usageError } from "../exit.ts";
import {
  afterNodeUpdate,
  installAdvice,
  isAtLeast,
  manifestOf,
  runnableDate,
  WRANGLER_IMMEDIATE_MIN,
  WRANGLER_MIN,
} from "../project/wrangler.ts";
import { DATE_MIN } from "./compatibility.ts";

const POOLS = ["@cloudflare/vitest-plugin", "@cloudflare/vitest-pool-workers"];

export interface OldWrangler {
  /** What is wrong: a sentence without its full stop. */
  readonly text: string;
  readonly advice: string;
  /** Whether this Wrangler's local runtime supports DATE_MIN. An older runtime lacks what Halo needs. */
  readonly canRunHalo: boolean;
}

/**
 * Describes the Wrangler in the project of the configuration `file` if it is too old. Returns undefined if the project
 * has a supported Wrangler, or none.
 */
export function oldWrangler(file: string): OldWrangler | undefined {
  const version = manifestOf(file, "wrangler")?.version;
  if (version === undefined || isAtLeast(version, WRANGLER_MIN)) return undefined;
  return {
    text: `Wrangler ${version} is installed, and Halo supports ${WRANGLER_MIN} or later`,
    advice: installAdvice(file),
    // Rules out versions before 4 by their number, because their package.json may not name the runtime's version.
    canRunHalo: !/^[1-3]\./.test(version) && runnableDate(file, DATE_MIN) === DATE_MIN,
  };
}

/**
 * Returns a warning for each tool that Halo does not support. Throws a usage error if the project's Wrangler could not
 * start the Worker after `init`. `file`: the configuration, which need not exist.
 */
export function checkTools(file: string): readonly string[] {
  const old = oldWrangler(file);
  if (old?.canRunHalo === false) throw usageError(`${old.text}: ${old.advice}`);
  return [...(old === undefined ? [] : [`${old.text}: ${old.advice}.`]), ...testPoolNotes(file)];
}

/** Whether Cloudflare's Vitest integration is installed. `file`: the configuration. */
export function hasTestPool(file: string): boolean {
  return POOLS.some((pool) => manifestOf(file, pool) !== undefined);
}

/**
 * Returns a package whose Wrangler does not know `code_update_strategy`, or undefined if there is none. Such a Wrangler
 * refuses the whole configuration if `durable_objects` has only that field.
 */
export function toolWithoutStrategy(file: string): string | undefined {
  return ["wrangler", ...POOLS, "@cloudflare/vite-plugin"].find((name) => {
    const manifest = manifestOf(file, name);
    const version = name === "wrangler" ? manifest?.version : manifest?.dependencies?.wrangler;
    return version !== undefined && !isAtLeast(version, WRANGLER_IMMEDIATE_MIN);
  });
}

function testPoolNotes(file: string): readonly string[] {
  return POOLS.flatMap((pool) => {
    const version = manifestOf(file, pool)?.dependencies?.wrangler;
    if (version === undefined || isAtLeast(version, WRANGLER_MIN)) return [];
    return [
      `Your tests run on Wrangler ${version}, which comes with ${pool}. Halo needs ${WRANGLER_MIN} or later, ` +
        `so they may fail to start: ${afterNodeUpdate("install the latest @cloudflare/vitest-plugin")}.`,
    ];
  });
}
