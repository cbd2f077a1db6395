// Directories of the project and of its local state. By default, local clusters write only to `.halo/`, which git
// ignores.

import path from "node:path";
import { projectRoot } from "../../cli/local/directories.ts";

export { projectRoot };
export const stateDir = path.join(projectRoot, ".halo");
