// Keeps a test away from the Workers, logins and clusters of the user who runs it. Only the home folder changes, so each
// tool uses its default paths. A variable that named one dev registry for all tools would hide that their defaults differ.

import path from "node:path";

/** Variables of a child process. An undefined one is removed. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the variables for a home folder in `directory`. It removes those that could lead out of that folder. */
export function homeIn(directory: string): Environment & { readonly HOME: string } {
  const inherited = Object.keys(process.env).filter((name) => /^XDG_\w+_HOME$|^APPDATA$|_REGISTRY_PATH$/.test(name));
  const home = path.join(directory, ".home");
  return { ...Object.fromEntries(inherited.map((name) => [name, undefined])), HOME: home, USERPROFILE: home };
}
