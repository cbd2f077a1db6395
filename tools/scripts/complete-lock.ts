// `npx node tools/scripts/complete-lock.ts`: writes package-lock.json and completes it. Run it after every change of dependencies. A registry
// mirror may lack packages with binaries for other platforms. Then npm leaves them out of the lock file, and `npm ci`
// refuses the file, because optional dependencies are missing. An entry with only version and platform is enough,
// because it is never installed here.
//
// The script removes each dependency's required Node version. Otherwise `npm ci` would compare it with the user's own
// Node, and print a dozen warnings. They would be wrong, because the scripts run with the Node that `npm ci` installs.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

interface LockEntry {
  readonly version?: string;
  readonly dev?: boolean;
  engines?: unknown;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const LOCK_FILE = "package-lock.json";

execFileSync("npm", ["install", "--package-lock-only"], { stdio: "inherit" });

/** The end of a package's name is its platform: cli-linux-arm64-musl, workerd-darwin-64, workerd-windows-64. */
const PLATFORM = /(android|darwin|linux|win32|windows)-(arm64|x64|64)(?:-(musl))?$/;

function platformOf(name: string): Readonly<Record<string, readonly string[]>> {
  const match = PLATFORM.exec(name);
  if (match === null) throw new Error(`${name}: expected the name of a platform's package`);
  const [, os = "", cpu = "", libc] = match;
  const platform = { cpu: [cpu === "64" ? "x64" : cpu], os: [os === "windows" ? "win32" : os] };
  return libc === undefined ? platform : { ...platform, libc: [libc] };
}

const lock = JSON.parse(readFileSync(LOCK_FILE, "utf8"));
const packages: Record<string, LockEntry> = lock.packages;
for (const entry of Object.values({ ...packages })) {
  for (const [name, version] of Object.entries(entry.optionalDependencies ?? {})) {
    const at = `node_modules/${name}`;
    if (packages[at] !== undefined) continue;
    packages[at] = { version, dev: true, optional: true, ...platformOf(name) } as LockEntry;
    console.log(`completed ${name}@${version}`);
  }
}
// Skips the entry with the empty name, which is this project.
for (const [at, entry] of Object.entries(packages)) if (at !== "") delete entry.engines;
const sorted = Object.entries(packages).sort(([a], [b]) => (a < b ? -1 : 1));
writeFileSync(LOCK_FILE, `${JSON.stringify({ ...lock, packages: Object.fromEntries(sorted) }, null, 2)}\n`);
