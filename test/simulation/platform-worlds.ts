// Puts a world on a platform, and draws the faults that only a real platform has. They come from random streams of their own, so a
// seed on the ideal platform is the same world without them.

import { readFileSync } from "node:fs";
import { PROFILE_NAMES, parseProfile, profileNamed } from "../../tools/platform/profiles.ts";
import type { Profile } from "../../verification/platform-figures.ts";
import type { SeededRandom } from "../support/random.ts";
import type { CallLimits } from "./platform.ts";
import type { SwarmConfig } from "./swarm.ts";

export const DEFAULT_PLATFORM = "paid";
/** No start times, no limits, and messages and writes as fast as the seed draws them. More happens in a simulated second. */
export const IDEAL_PLATFORM = "ideal";

export const PLATFORM_FAULT_KINDS = ["stall", "data_centre", "rollout", "database_full", "quota"] as const;

/** Of the worlds that may have faults of the platform, for each kind. */
const FAULT_SHARE = 0.15;
/** Of the same worlds: those with tighter limits on calls. */
const TIGHT_SHARE = 0.15;
/** Of the same worlds: those whose storm outlasts a stall. */
const LONG_STALL_SHARE = 0.03;
/** The time of such a storm beside the stall. */
const AROUND_STALL_MS = 12_000;
/** Of all worlds on a platform: those whose lost calls never end. */
const ENDLESS_CALLS_SHARE = 0.3;

/**
 * Resolves the value of `--platform`: the name of a profile, "ideal", or a JSON file. The file is what `halo-cache selftest
 * --json` writes, or its `profile` alone. Throws an error that says what was expected.
 */
export function platformOf(choice: string): Profile | null {
  if (choice === IDEAL_PLATFORM) return null;
  const name = PROFILE_NAMES.find((candidate) => candidate === choice);
  if (name !== undefined) return profileNamed(name);
  try {
    const content = JSON.parse(readFileSync(choice, "utf8"));
    return parseProfile(content?.profile ?? content);
  } catch (error) {
    const expected = `${[...PROFILE_NAMES, IDEAL_PLATFORM].join(", ")} or a file with a profile`;
    throw new Error(`expected ${expected}: ${error instanceof Error ? error.message : error}`);
  }
}

/** `hasOwnFaults`: the world is made for one purpose, from which more faults would distract. */
export function onPlatform(
  world: SwarmConfig,
  platform: Profile,
  hasOwnFaults: boolean,
  random: SeededRandom,
): SwarmConfig {
  // Little happens until the first replica and then its peers have been created.
  const stormMs = world.stormMs + 2 * platform.create.p50Ms;
  // docs/reference/edge-cases.md: if the platform limits open calls, a shard has to wait for the lost ones to end.
  const keepsLostCalls = platform.openCallsMax === null && random.fork("lost calls").chance(ENDLESS_CALLS_SHARE);
  const placed = { ...world, platform, stormMs, keepsLostCalls };
  if (hasOwnFaults) return placed;
  if (random.chance(LONG_STALL_SHARE)) return outlastingStall(placed, platform.storageStallMs);
  const faults = { ...world.faults };
  for (const kind of PLATFORM_FAULT_KINDS) {
    // A stall and the loss of a data centre last until the storm ends.
    const everyMs = random.logarithmic(kind === "stall" || kind === "data_centre" ? 5_000 : 1_500, 12_000);
    // Only the stand-in for SQLite refuses writes.
    const isPossible = world.storesInSqlite !== true || (kind !== "database_full" && kind !== "quota");
    if (random.chance(FAULT_SHARE) && isPossible) faults[kind] = everyMs;
  }
  return { ...placed, faults, stormCallLimits: random.chance(TIGHT_SHARE) ? drawCallLimits(random) : undefined };
}

/** Sources disagree on these limits, and Halo stays below the reported ones. It must be safe under any. */
function drawCallLimits(random: SeededRandom): CallLimits {
  return { callDepthMax: random.pick([3, 4, 16]), openCallsMax: random.pick([2, 6]) };
}

/** One object's storage stalls, and returns before the storm ends. Requests and other faults are as many as in a short storm. */
function outlastingStall(world: SwarmConfig, stallMs: number): SwarmConfig {
  const stormMs = stallMs + AROUND_STALL_MS;
  const scale = stormMs / world.stormMs;
  const faults = Object.entries(world.faults).map(([kind, everyMs]) => [kind, everyMs && everyMs * scale]);
  return {
    ...world,
    stormMs,
    thinkMs: world.thinkMs * scale,
    isPlain: true,
    faults: Object.fromEntries(faults),
    stallsAtMs: AROUND_STALL_MS / 2,
  };
}
