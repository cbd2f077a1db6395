// `npx node tools/scripts/complete-lock.ts`: updates package-lock.json. Run it after every change of dependencies. npm
// keeps the integrity hashes of the existing entries, and takes those of new entries from the registry.
//
// The script removes each dependency's required Node version. Otherwise `npm ci` would compare it with the user's own
// Node, and print a dozen warnings. They would be wrong, because the scripts run with the Node that `npm ci` installs.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

const LOCK_FILE = "package-lock.json";

execFileSync("npm", ["install", "--package-lock-only"], { stdio: "inherit" });

const lock = JSON.parse(readFileSync(LOCK_FILE, "utf8"));
const packages: Record<string, { engines?: unknown }> = lock.packages;
// Skips the entry with the empty name, which is this project.
for (const [at, entry] of Object.entries(packages)) if (at !== "") delete entry.engines;
const sorted = Object.entries(packages).sort(([a], [b]) => (a < b ? -1 : 1));
writeFileSync(LOCK_FILE, `${JSON.stringify({ ...lock, packages: Object.fromEntries(sorted) }, null, 2)}\n`);
