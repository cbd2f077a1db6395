// Rebuilds what an isolate derives from its settings when they change. A deployment that changes only variables or
// secrets may keep running isolates, and their `env` may be a new object or the same one. So settings are compared by
// value, and not by the identity of `env`.
//
// Invariant: a request is served with the values that its own `env` had when it arrived. Platform-free.

import { LruCache } from "../common/lru-cache.ts";
import { SETTING_NAMES, type Variables } from "../settings/read.ts";

/**
 * How many sets of values an isolate keeps. With only one, alternating sets would cause a rebuild for each request.
 * Sets alternate when requests from before a deployment overlap with later ones, or when a Worker passes other
 * variables to Halo's handler than `embedded` sees.
 */
export const VARIABLE_SETS_MAX = 3;

/** Returns a key that is equal for two environments if their settings are equal. The key contains secrets. */
export function settingsKey(env: Variables): string {
  return JSON.stringify(SETTING_NAMES.map((name) => env[name]));
}

export function hasSettings(env: Variables): boolean {
  return SETTING_NAMES.some((name) => env[name] !== undefined);
}

/** A copy that later changes of `env` do not reach. It includes settings that `env` inherits. */
export function snapshotOf<Env extends Variables>(env: Env): Env {
  return { ...env, ...Object.fromEntries(SETTING_NAMES.map((name) => [name, env[name]])) };
}

/** Returns a function that calls `build` only for settings that it has not seen recently. */
export function bySettings<Env extends Variables, Built extends object>(
  build: (snapshot: Env) => Built,
): (env: Env) => Built {
  const recent = new LruCache<string, Built>(VARIABLE_SETS_MAX);
  return (env) => {
    const key = settingsKey(env);
    const known = recent.get(key);
    if (known !== undefined) return known;
    const built = build(snapshotOf(env));
    recent.set(key, built);
    return built;
  };
}
