// Installs Halo from git as docs/use/install.md says, with the newest npm and pnpm, and runs that page's Worker. The
// repository is this clone, so the test installs its last commit, without uncommitted changes.

import { strict as assert } from "node:assert";
import { pathToFileURL } from "node:url";
import { withPnpm } from "../../docs/.vitepress/site/pnpm.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { expectCached, INIT, WORKER } from "./guides.ts";
import { blockWith, commandWith, type Reader } from "./reader.ts";

interface Manager {
  readonly name: string;
  /** The command that installs the tools which the reader's Worker already has. */
  readonly addWrangler: string;
  /** The option by which the test finds the page's command for git. */
  readonly option: string;
  /** Translates one of the page's other commands. */
  translate(command: string): string | undefined;
}

export const GIT_INSTALLS: Readonly<Record<string, Manager>> = {
  "git-npm": {
    name: "npm",
    addWrangler: "npm install --save-dev wrangler",
    option: "--allow-git",
    translate: (command) => command,
  },
  "git-pnpm": {
    name: "pnpm",
    addWrangler: "pnpm add --save-dev --allow-build=esbuild --allow-build=workerd wrangler",
    option: "--allow-build",
    translate: withPnpm,
  },
};

export async function tryGitInstall(reader: Reader, part: string): Promise<void> {
  const { name, addWrangler, option, translate } = GIT_INSTALLS[part] ?? assert.fail(part);
  const withManager = (lines: string) => `PATH="$PWD/tools/node_modules/.bin:$PATH"\n${lines}`;
  const translated = (command: string) => withManager(translate(command) ?? assert.fail(command));
  reader.write("package.json", JSON.stringify({ private: true, type: "module" }));
  reader.write("wrangler.jsonc", JSON.stringify(WORKER, null, 2));
  reader.write(WORKER.main, "export default {};");
  await reader.run(`npm install --prefix tools ${name}`);
  await reader.run(withManager(addWrangler));

  const install = blockWith("install", option).code.replaceAll(/https:\S+\.git/g, pathToFileURL(projectRoot).href);
  const startedAt = Date.now();
  await reader.run(withManager(install));
  const seconds = Math.round((Date.now() - startedAt) / 1_000);
  console.log(`  ${name} ${await reader.run(withManager(`${name} --version`))} has installed Halo in ${seconds} s`);

  await reader.run(translated(INIT));
  reader.save(blockWith("install", "halo.embedded"));
  await expectCached(reader, await reader.serve(translated(commandWith("install", "wrangler dev"))));
  await reader.run(translated(commandWith("install", "doctor --local")));
}
