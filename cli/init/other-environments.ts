// Pure. What a change of the top level means for the named environments, which inherit classes and cron triggers.
//
// An environment that runs the same entry file inherits Halo, as Wrangler's users expect. Any other environment would
// fail to deploy, or run its `scheduled` handler on Halo's trigger. So `init` copies the current values of the top
// level into that environment.

import { type Change, type Config, changed, type Json } from "../project/change.ts";
import { copyOfInherited, environmentsOf, inherits, ownPlaceOf, valueIn } from "../project/environments.ts";
import { DATE_MIN } from "./compatibility.ts";
import { hasExportedObjects, listAt, problemsOf, undeclaredClasses, variablesOf } from "./requirements.ts";
import { hasVersionBinding } from "./version-binding.ts";

/** The inherited fields that `init` changes, each with a value that has the same effect as leaving the field out. */
const EMPTY = {
  exports: {},
  migrations: [],
  observability: { enabled: false },
  triggers: {},
  minify: false,
  upload_source_maps: false,
  compatibility_flags: [],
  // Without a date, Wrangler uses a recent one.
  compatibility_date: DATE_MIN,
} as const;

/** Returns further changes, which stop unsuitable environments from inheriting the top level's `changes`. */
export function shieldEnvironments(config: Config, changes: readonly Change[]): readonly Change[] {
  const after = changed(config, changes) ?? config;
  const touched = Object.entries(EMPTY).filter(([field]) => changes.some(({ path }) => path[0] === field));
  // An environment with its own date must not inherit new flags. Older versions of workerd refuse a flag that is
  // already the default at that date.
  const addsFlags = touched.some(([field]) => field === "compatibility_flags");
  const hasOwnDate = (environment: string) => !inherits(config, environment, "compatibility_date");
  return environmentsOf(config)
    .filter((environment) => !canInherit(after, environment) || (addsFlags && hasOwnDate(environment)))
    .flatMap((environment) =>
      touched
        .filter(([field]) => inherits(config, environment, field))
        .flatMap(([field, value]) => {
          const present = config[field];
          // Copies the flags as one value, because `copyOfInherited` would treat them as a list of tables.
          if (field.startsWith("compatibility_") && present !== undefined)
            return [{ path: ownPlaceOf(environment, field), value: present as Json }];
          const copy = copyOfInherited(config, environment, field);
          return copy.length > 0 ? copy : [{ path: ownPlaceOf(environment, field), value }];
        }),
    );
}

function canInherit(config: Config, environment: string): boolean {
  const value = (field: string) => valueIn(config, environment, field);
  const hasBoth = listAt(value("migrations"), []).length > 0 && hasExportedObjects(value("exports"));
  const hasClasses = undeclaredClasses(config, environment).length === 0;
  return value("main") === config.main && hasClasses && !hasBoth && problemsOf(config, environment).length === 0;
}

/** Returns what the user must know about the environments after the change of `environment`, one sentence each. */
export function environmentNotes(before: Config, after: Config, environment: string | undefined): readonly string[] {
  const copied = environmentsOf(after).flatMap((name) =>
    Object.keys(EMPTY)
      .filter((field) => before[field] !== undefined && inherits(before, name, field) && !inherits(after, name, field))
      .map((field) => `The environment ${name} has its own ${field} now: make later changes there too.`),
  );
  const needsVersion = hasVersionBinding(after, environment);
  const isReady = (name: string | undefined) =>
    variablesOf(after, name).HALO_REPLICAS !== undefined && (!needsVersion || hasVersionBinding(after, name));
  return [...copied, ...pendingNotes(after, environment, "init", isReady)];
}

/**
 * Returns a sentence for each other environment, the top level included, that runs the same entry file and lacks
 * something that `command` adds.
 */
export function pendingNotes(
  config: Config,
  environment: string | undefined,
  command: string,
  isReady: (name: string | undefined) => boolean,
): readonly string[] {
  const main = valueIn(config, environment, "main");
  return [undefined, ...environmentsOf(config)]
    .filter((name) => name !== environment && valueIn(config, name, "main") === main && !isReady(name))
    .map((name) =>
      name === undefined
        ? `Before you deploy without --env, run \`npx halo-cache ${command}\`.`
        : `Before you deploy the environment ${name}, run \`npx halo-cache ${command} --env ${name}\`.`,
    );
}
