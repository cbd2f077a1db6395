// `halo-cache kv status`: the phase of each migration, and its next step forwards and back
// (docs/use/migrate-from-kv.md).

import type { KVMigrationStatus } from "../../client/kv/jobs.ts";
import type { KVReplacement } from "../../settings/kv-replacements.ts";
import { EXIT, usageError } from "../exit.ts";
import { bindingsIn, lastStepOf, listedIn } from "../init/replace-kv.ts";
import { readEnvironment } from "../project/cf.ts";
import { findConfiguration } from "../project/configuration.ts";
import { checkEnvironment } from "../project/environments.ts";
import { named } from "../project/files.ts";
import { refuseViteEnvironment } from "../project/vite-environment.ts";
import type { Session } from "../session.ts";
import { openKV, replacedBindingsIn } from "./binding.ts";
import { called } from "./keys.ts";

/**
 * The state of a KV binding. Outside a migration, it is one of these:
 * - `kv-only`: the binding is still Workers KV.
 * - `halo-only`: the binding uses only Halo.
 * - `markers-left`: the binding uses only Halo, but `kv finish` has not run since the migration.
 */
export type BindingState = KVMigrationStatus | "kv-only" | "markers-left" | "halo-only";

/** The options that select a project, its environment, and `wrangler dev` or the deployment. */
type Selection = Pick<Session["options"], "config" | "env" | "local" | "remote">;

export interface Report {
  readonly binding: string;
  /** The number of the phase of the guide that the binding has reached, from 0 to 4. */
  readonly phase: number;
  /** The store that answers reads. */
  readonly reads: "kv" | "halo";
  readonly hasMissedWrites: boolean;
  readonly summary: string;
  readonly forwards: string;
  /** The step that goes back, or null if there is nothing to undo. */
  readonly back: string | null;
}

/**
 * The last step of a migration for an application that reaches Halo through a service binding. While Halo's Worker binds
 * the old KV namespace, a backfill from an old checkout could still copy its stale values. The advice begins with "if",
 * because in phase 4 the service binding no longer names that KV binding, so this command cannot look for it.
 */
const LAST_STEP_OF_SERVICE =
  "if Halo's Worker still binds the old KV namespace, remove that binding once no code and no service binding uses it, and deploy that Worker; otherwise nothing is left to do";

/** Without a name, shows every KV binding of the configuration. */
export async function showStatus(session: Session, name: string | undefined): Promise<void> {
  const { out, options } = session;
  const found = await findConfiguration(options.config);
  if (found === undefined) throw usageError("this folder has no Wrangler configuration: pass --config");
  checkEnvironment(found.config, options.env || undefined);
  refuseViteEnvironment(options);
  const config = await readEnvironment(found.file, options);
  const replaced = replacedBindingsIn(config);
  const sources = [...replaced.values()];
  const plain = bindingsIn(config, undefined, "kv_namespaces")
    .map(({ binding }) => String(binding))
    .filter((binding) => !replaced.has(binding) && !sources.includes(binding));
  const names = name === undefined ? [...replaced.keys(), ...plain] : [name];
  if (names.length === 0) throw usageError("the configuration has no KV binding");
  const reports: Report[] = [];
  for (const binding of names) {
    const state = plain.includes(binding) ? "kv-only" : await deployedState(session, binding);
    reports.push(reportOf(binding, state, options, listedIn(config, undefined).get(binding)));
  }
  if (out.isJson) return out.json(reports);
  for (const [at, { binding, phase, summary, forwards, back }] of reports.entries()) {
    if (at > 0) out.line();
    out.pairs([
      ["binding", binding],
      ["phase", `${phase} of 4: ${summary}`],
      ["forwards", forwards],
      ["back", back ?? "nothing to undo"],
    ]);
  }
}

async function deployedState(session: Session, binding: string): Promise<BindingState> {
  const service = await openKV(session, binding);
  return await called(EXIT.unavailable, () => service.migrationStatus());
}

/**
 * Describes the phase of a binding and its next steps. The suggested commands repeat the options in `selection`,
 * because a copied command would otherwise act elsewhere, or fail. `listed` is the binding's entry in HALO_KV, and is
 * undefined for a service binding.
 */
export function reportOf(
  binding: string,
  state: BindingState,
  selection: Selection = {},
  listed?: KVReplacement,
): Report {
  const { config, env, local, remote } = selection;
  const project = `${config ? ` --config ${named(config)}` : ""}${env === undefined ? "" : ` --env ${env || '""'}`}`;
  const place = local === true ? " --local" : remote === true ? " --remote" : "";
  const run = (command: string) => {
    const target = command.startsWith("kv ") ? place : "";
    return `run \`npx halo-cache ${command} ${binding}${project}${target}\``;
  };
  const common = { binding, reads: "kv", hasMissedWrites: false } as const;
  if (state === "kv-only") {
    const forwards = `${run("init --replace-kv")}, and deploy`;
    return { ...common, phase: 0, summary: "only KV is used", forwards, back: null };
  }
  if (state === "markers-left" || state === "halo-only") {
    const last = listed === undefined ? LAST_STEP_OF_SERVICE : lastStepOf(binding, listed);
    const forwards = state === "halo-only" ? last : `${run("kv finish")} to remove the markers`;
    // The way back begins with `kv finish`. A leftover marker says that KV has the key, so a reconciliation would not
    // export that key to the new namespace.
    const first = state === "halo-only" ? "" : `${run("kv finish")}; then `;
    const back = `${first}bind a new, empty KV namespace, set "read" to "halo", deploy, and ${run("kv reconcile")}`;
    return { ...common, reads: "halo", phase: 4, summary: "only Halo is used", forwards, back };
  }
  const { read, isBackfilled, hasMissedWrites, hasUnconfirmedWrites } = state;
  const reconcile = `${run("kv reconcile")} until it succeeds`;
  const repair = `${run("kv repair")} until it succeeds`;
  const readKV = 'set "read" to "kv", and deploy';
  if (read === "halo" && isBackfilled && !hasMissedWrites) {
    const summary = "Halo answers the reads, and writes are mirrored to KV";
    const forwards = 'when you no longer want a way back, remove "read" (and "kv" from a service binding), and deploy';
    return { ...common, reads: "halo", phase: 3, summary, forwards, back: `${reconcile}; then ${readKV}` };
  }
  const summary = [
    read === "halo" ? 'KV answers the reads although "read" is "halo"' : "KV answers the reads",
    isBackfilled ? "the backfill has succeeded" : "the backfill has not succeeded yet",
    ...(hasMissedWrites ? ["Halo has missed writes"] : []),
  ].join("; ");
  let forwards = 'set "read" to "halo", and deploy';
  // A repair may never finish while writes go to KV first, because overlapping writes of a key keep leaving new records
  // of missed writes. So the advice also suggests reading from Halo.
  if (hasMissedWrites)
    forwards = read === "halo" ? repair : `${repair}; if it keeps skipping writes, first ${forwards}`;
  if (!isBackfilled) forwards = `once no deployed code writes only to KV, ${run("kv backfill")}`;
  let back = `make ${binding} a plain KV binding again, without an entry in HALO_KV, and deploy`;
  if (isBackfilled || hasUnconfirmedWrites) back = reconcile;
  if (read === "halo") back = readKV;
  if (hasMissedWrites) back = repair;
  return { ...common, hasMissedWrites, phase: isBackfilled ? 2 : 1, summary, forwards, back };
}
