// The directories that the command line shares with local clusters.

import { homedir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";

/** The root of the clone of Halo. In the installed package, this is `dist/`. */
export const projectRoot = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Returns the user's directory for all clones. It has the running clusters (XDG Base Directory
 * Specification).
 */
export function userDirectory(environment: Readonly<Record<string, string | undefined>>): string {
  // A relative path is ignored, as the specification says.
  const given = environment.XDG_CONFIG_HOME;
  const base = given !== undefined && path.isAbsolute(given) ? given : path.join(homedir(), ".config");
  return path.join(base, "halo");
}
