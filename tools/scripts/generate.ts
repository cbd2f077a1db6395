// `npm run generate`: writes the generated parts of docs/, examples/ and package.json, and formats the code in pages and
// docstrings. Run it after you change a setting, route, header, problem, command, metric, log event or example.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { projectRoot } from "../local/project.ts";
import { readWorkerConfig, TOKEN_VARIABLE } from "../local/worker-config.ts";
import { FILES_WITH_EXAMPLES, withFormattedExamples } from "./example-format.ts";
import { EXAMPLE_PAGES, withExampleFiles } from "./example-pages.ts";
import { TABLES, withTables } from "./reference-tables.ts";
import { bindingDescriptions, settingsPage } from "./settings-page.ts";

const read = (name: string) => readFileSync(path.join(projectRoot, name), "utf8");

function rewrite(name: string, change: (text: string) => string): void {
  const changed = change(read(name));
  if (changed !== read(name)) writeFileSync(path.join(projectRoot, name), changed);
}

const bindings = bindingDescriptions([TOKEN_VARIABLE, ...Object.keys(readWorkerConfig().vars)]);
rewrite("package.json", (text) => `${JSON.stringify({ ...JSON.parse(text), cloudflare: { bindings } }, null, 2)}\n`);
rewrite("docs/operate/settings.md", () => settingsPage());
for (const page of Object.keys(TABLES)) rewrite(page, (text) => withTables(page, text));
for (const page of EXAMPLE_PAGES) rewrite(page, (text) => withExampleFiles(page, text));
for (const [file, text] of withFormattedExamples(FILES_WITH_EXAMPLES, read)) rewrite(file, () => text);
