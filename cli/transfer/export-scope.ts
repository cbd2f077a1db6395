// Keeps an export from replacing one of other keys or homes. A scheduled `export --force` with a wrong option
// would otherwise destroy the only backup of that data.

import { createReadStream } from "node:fs";
import type { Home } from "../../routing/regions/homes.ts";
import { CliError, EXIT } from "../exit.ts";
import { startOf } from "../files/input.ts";
import { ifMissing } from "../files/partial-file.ts";
import { readHomes } from "../homes.ts";
import { scopeText } from "../scope.ts";
import type { Session } from "../session.ts";
import { isSameScope, type KeyScope } from "../shared/key-scope.ts";
import { readScope, type Scope } from "../shared/segments.ts";

/** How an export in Wrangler's format begins if it has a key. */
const BULK_START = /^\[\r?\n\{"key":/;

/** Returns the scope of the export in `file`. Undefined: the file is missing, or is not in Halo's format. */
export function scopeOfFile(file: string): Promise<Scope | undefined> {
  return readScope(createReadStream(file)).catch(ifMissing);
}

/** Throws if `file` is an export of another scope than the command selects. */
export async function refuseOtherScope(session: Session, file: string, scope: KeyScope): Promise<void> {
  // In Wrangler's format, --namespace selects the namespace of a KV binding, which is another one.
  if (BULK_START.test((await startOf(file).catch(ifMissing)) ?? ""))
    throw otherScope(file, "KV data in Wrangler's format", `${scopeText(scope)} in Halo's`);
  const existing = await scopeOfFile(file);
  if (existing === undefined) return;
  if (!isSameScope(existing, scope)) throw otherScope(file, scopeText(existing), scopeText(scope));
  const deployed = (await readHomes(session)).map(({ home }) => home);
  const before = existing.homes ?? (existing.home === undefined ? deployed.slice(0, 1) : [existing.home]);
  const now: readonly Home[] = session.home === undefined ? deployed : [session.home];
  // An export of all homes stays that when the deployment gains a home.
  const mayGrow = existing.homes !== undefined || existing.home === undefined;
  if (before.every((home) => now.includes(home)) && (mayGrow || now.length === 1)) return;
  throw otherScope(file, before.join(", "), now.join(", "));
}

export function otherScope(file: string, existing: string, wanted: string): CliError {
  const advice = "check the options, and then choose another file or delete this one";
  return new CliError(EXIT.conflict, `${file} is an export of ${existing}, and not of ${wanted}: ${advice}`);
}
