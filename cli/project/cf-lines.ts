// Pure. Writes changes of Wrangler's fields as lines of cloudflare.config.ts, which the user adds to its `worker`.

import path from "node:path";
import { type Change, type Config, changed, isObject } from "./change.ts";

export const CF_NAME = "cloudflare.config.ts";

export function isCf(file: string): boolean {
  return path.basename(file) === CF_NAME;
}

export function cfLines(changes: readonly Change[]): readonly string[] {
  // Removes the prefix `env.<name>` from each path, because each mode of `cf` has a whole `worker` of its own.
  const own = changes.map((each) => (each.path[0] === "env" ? { ...each, path: each.path.slice(2) } : each));
  // Leaves out the bundler's options, which do not belong in cloudflare.config.ts.
  const { minify: _, upload_source_maps: __, ...fields } = changed({}, own) ?? {};
  const { exports = {}, migrations = [], triggers, ...rest } = fields as Fields;
  const { vars = {}, services = [], version_metadata: metadata, ...others } = rest;
  const classes = [...Object.keys(exports), ...migrations.flatMap((each) => each.new_sqlite_classes)];
  const objects = classes.map((name) => `${name}: exports.durableObject({ storage: "sqlite" })`);
  const crons = (triggers?.crons ?? []).map((schedule) => `triggers.scheduled(${literal({ schedule })})`);
  const variables = Object.entries(vars).map(
    ([name, value]) => `${name}: bindings.${typeof value === "string" ? "text" : "json"}(${JSON.stringify(value)})`,
  );
  const workers = services.map(
    (each) => `${each.binding}: bindings.worker(${literal({ worker: each.service, exportName: each.entrypoint })})`,
  );
  const version = metadata === undefined ? [] : [`${metadata.binding}: bindings.versionMetadata()`];
  return [
    ...block("exports", objects),
    ...(crons.length === 0 ? [] : [`triggers: [${crons.join(", ")}],`]),
    ...block("env", [...variables, ...workers, ...version]),
    ...Object.entries(others).map((each) => `${property(each)},`),
  ];
}

/** The fields whose structure differs in `cf`. The other fields differ only in the spelling of their names. */
interface Fields {
  readonly exports?: Config;
  readonly migrations?: readonly { readonly new_sqlite_classes: readonly string[] }[];
  readonly triggers?: { readonly crons: readonly string[] };
  readonly vars?: Config;
  readonly services?: readonly Config[];
  readonly version_metadata?: { readonly binding: string };
}

function block(name: string, entries: readonly string[]): readonly string[] {
  return entries.length === 0 ? [] : [`${name}: {`, ...entries.map((each) => `  ${each},`), "},"];
}

function property([name, value]: readonly [string, unknown]): string {
  return `${name.replaceAll(/_(.)/g, (_, letter) => letter.toUpperCase())}: ${literal(value)}`;
}

function literal(value: unknown): string {
  return isObject(value) ? `{ ${Object.entries(value).map(property).join(", ")} }` : JSON.stringify(value);
}
