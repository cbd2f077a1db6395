// Explains when a deployment reaches Halo's objects, for `init` and `doctor`.
//
// Halo recommends immediate updates. By default, a busy object keeps its old version for up to five minutes, while the
// Worker already runs the new one. Such an object could evict the values that a new rule keeps.

import { CF_NAME, isCf } from "../project/cf-lines.ts";
import { type Config, fieldAt } from "../project/change.ts";
import { isToml, lineFor } from "../project/configuration.ts";
import { afterNodeUpdate, immediateArguments, WRANGLER_IMMEDIATE_MIN } from "../project/wrangler.ts";
import { toolWithoutStrategy } from "./old-tools.ts";
import { hasOwnObjects, immediateStrategy, strategyOf } from "./requirements.ts";

export interface Consequence {
  /** A sentence without its full stop. */
  readonly text: string;
  /** How to get immediate updates. It is absent if the user has already chosen a strategy, or cannot choose one. */
  readonly advice?: string;
}

/** Whether every tool that reads this configuration knows `code_update_strategy`. */
export function canSetStrategy(file: string): boolean {
  return !isCf(file) && toolWithoutStrategy(file) === undefined;
}

/**
 * Describes how a deployment affects the running objects. Returns undefined if it restarts Halo's objects at once, and
 * no other objects.
 */
export function codeUpdates(file: string, config: Config, environment: string | undefined): Consequence | undefined {
  if (isCf(file)) {
    const flag = immediateArguments(file).join(" ");
    const remedy = flag === "" ? "" : `. \`cf deploy ${flag}\` restarts all objects of the Worker at once`;
    return { text: `${deferred(`${CF_NAME} has no field for immediate updates`)}${remedy}` };
  }
  const strategy = strategyOf(config, environment);
  const tool = toolWithoutStrategy(file);
  // An old plugin matters only if the field is missing. A field that is already set takes effect, because Wrangler
  // makes the deployment.
  if (tool === "wrangler" || (tool !== undefined && strategy === undefined))
    return {
      text: deferred(`code_update_strategy needs Wrangler ${WRANGLER_IMMEDIATE_MIN} or later`),
      advice: afterNodeUpdate(`update the package ${tool}, and repeat your \`init\` command`),
    };
  const isShared = hasOwnObjects(config, environment);
  if (fieldAt(strategy, ["mode"]) === "immediate")
    return isShared ? { text: `code_update_strategy is immediate, so ${OWN_OBJECTS}` } : undefined;
  if (strategy !== undefined)
    return { text: deferred("code_update_strategy is deferred", fieldAt(strategy, ["max_delay"])) };
  const line = lineFor(file, [immediateStrategy(environment)]);
  // For JSON, the advice says to merge. A repeated key would silently replace the first, and with it the user's
  // bindings or environments.
  const set = isToml(file) ? `set ${line}` : `merge ${line} into your configuration without repeating a key`;
  return {
    text: deferred("code_update_strategy is not set"),
    advice: isShared ? `${set} if you accept that ${OWN_OBJECTS}; otherwise set the mode "deferred"` : set,
  };
}

/** Returns the note of `init` on code updates. `config` is the configuration after the changes of `init`. */
export function codeUpdateNotes(file: string, config: Config, environment: string | undefined): readonly string[] {
  const found = codeUpdates(file, config, environment);
  if (found === undefined) return [];
  return [`${found.text}.${found.advice === undefined ? "" : ` For immediate updates, ${found.advice}.`}`];
}

const OWN_OBJECTS = "each deployment also interrupts your own Durable Objects";

function deferred(reason: string, seconds?: unknown): string {
  const delay = seconds === undefined ? "five minutes" : `${seconds} s`;
  return (
    `${reason}, so busy objects keep their old settings for up to ${delay} after a deployment: ` +
    "deploy a namespace's evict, quota or size limit that long before the code that relies on it"
  );
}
