// The Wrangler configuration of a trial Worker. It takes only the build settings and the classes from `wrangler.toml`,
// so no route, binding or cron trigger of that file reaches the trial. It also takes the account, if the user has set
// one there, because `wrangler delete` reads that file.

import path from "node:path";
import { projectRoot } from "../local/project.ts";
import { readConfigFile } from "../local/worker-config.ts";

const COPIED_FIELDS = ["account_id", "compatibility_date", "compatibility_flags", "minify", "keep_names", "migrations"];

/** The smallest cluster with replication and with transactions across shards. It fits the free plan. */
export function trialVariables(home: string): Record<string, string> {
  return { HALO_PLAN: "free", HALO_SHARDS: "2", HALO_REPLICAS: "3", HALO_HOME: home };
}

export function trialConfig(name: string, vars: Readonly<Record<string, string>>): object {
  const own = Object.entries(readConfigFile());
  return {
    ...Object.fromEntries(own.filter(([field]) => COPIED_FIELDS.includes(field))),
    name,
    main: path.join(projectRoot, "tools/trial/worker.ts"),
    durable_objects: { code_update_strategy: { mode: "immediate" } },
    workers_dev: true,
    vars,
  };
}
