// Finds the Vitest configurations that define a KV binding themselves. Miniflare's options override Wrangler's
// configuration, so such tests stay on KV when the binding is replaced.

import { readdirSync } from "node:fs";
import path from "node:path";
import { withoutComments } from "../project/entry.ts";
import { readText } from "../project/files.ts";

const CONFIGURATION = /^vite(?:st)?\.(?:[\w-]+\.)*(?:config|workspace|projects)(?:\.[\w-]+)*\.[cm]?[jt]s$/;
const TEST_FOLDER = /^(?:tests?|__tests__|spec|e2e)$/;

/**
 * Returns the configurations in the project's folder and its test folders that have `kvNamespaces` and name the
 * binding. It matches text and does not follow imports.
 */
export function vitestOverrides(directory: string, binding: string): readonly string[] {
  const folders = readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && TEST_FOLDER.test(entry.name))
    .map(({ name }) => path.join(directory, name));
  return [directory, ...folders]
    .flatMap((folder) => readdirSync(folder, { withFileTypes: true }))
    .filter((entry) => entry.isFile() && CONFIGURATION.test(entry.name))
    .map((entry) => path.join(entry.parentPath, entry.name))
    .filter((file) => {
      const words = withoutComments(readText(file)).split(/[^\w$-]+/);
      return words.includes("kvNamespaces") && words.includes(binding);
    });
}
