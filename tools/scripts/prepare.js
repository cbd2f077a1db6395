// The script `prepare`, which is the only one that npm runs to build a package that it installs from git. npm also runs it
// for `npm ci` and `npx halo-cache` in a clone. A clone runs its sources, so nothing is built then. `npm pack` and pnpm
// build the package with the script `prepack`.
//
// This file is JavaScript and imports no package, because npm also runs it when the development dependencies are absent.

import { realpathSync } from "node:fs";

// The name of npm's command would not tell the cases apart, because `npm ci` also installs dependencies from git.
const project = process.env.npm_config_local_prefix;
const isOwnProject = project !== undefined && realpathSync(project) === realpathSync(new URL("../..", import.meta.url));

if (!isOwnProject) await import("./build-package.ts");
