// Follows docs/tutorial.md as its reader does: writes each file, runs each command, and compares the output.

import { readFile } from "node:fs/promises";
import path from "node:path";
import { stripVTControlCharacters } from "node:util";
import { parse } from "jsonc-parser";
import { expect } from "vitest";
import { Command } from "../cluster/support/command.ts";
import { blocksOf } from "../support/procedure.ts";
import { environmentOf, type Served, type UserProject } from "./project.ts";

/** The last step needs a Cloudflare account. */
const [INSTALLATION, ...STEPS] = blocksOf("docs/tutorial.md").filter(({ heading }) => !heading.endsWith("Deploy"));

/** What the first block installs besides Halo. The project links these, because tests have no network. */
export const TUTORIAL_PACKAGES = Array.from(INSTALLATION?.code.matchAll(/^npm install (.*)/gm) ?? [])
  .flatMap(([, names = ""]) => names.split(" "))
  .filter((name) => name !== "halo-cache" && !name.startsWith("--"));

const POLLING = { timeout: 60_000, interval: 100 };

/** The parts of the output that differ between runs. */
const VARYING = [
  /:\d+\/console#token=\S+/g,
  // The durations of Vitest.
  / \d+ms$|^ +(?:RUN|Start at|Duration) .*/gm,
  // In `status`: sizes, hit ratios, and a rate limit that expires.
  /[\d.]+ (?:Ki)?B\b|[\d.]+ %$|^anon\.limits .*\n/gm,
  // That rate limit may also make the figures upper bounds.
  /at most /g,
  // Race: a standby that is late for a moment makes `status` say "degraded". Any other problem fails the test.
  /^health +(?:healthy|degraded.*\nproblem +the standby .*\nnext .*)$/gm,
  // The versions in `scan`.
  /(?<=^link:\w+ +)\d+/gm,
];

function comparable(output: string): string {
  const stable = VARYING.reduce((text, part) => text.replace(part, ""), stripVTControlCharacters(output));
  return stable.replace(/ +/g, " ").replace(/ $/gm, "").trim();
}

export async function followTutorial(project: UserProject): Promise<void> {
  let server: Served | undefined;
  for (const { language, code, output: shown } of STEPS) {
    if (language !== "sh") await save(project, `${code}\n`, server);
    else if (code === "npx wrangler dev") server = await project.serve();
    else {
      const script = code
        .replaceAll("localhost:8787", server?.url ?? "")
        // A busy machine may need more than Vitest's five seconds for a test.
        .replace("vitest run", "vitest run --testTimeout=60000");
      const run = async () => comparable(await paste(project, script));
      if (shown === undefined) await run();
      // Race: the clicks are counted in `waitUntil`, which may end after the redirects have arrived.
      else if (code.includes("/clicks/")) await expect.poll(run, POLLING).toBe(comparable(shown));
      else expect.soft(await run(), code).toBe(comparable(shown));
    }
  }
}

/** Writes a block to the file that its first line names, and waits until a running Worker has the change. */
async function save(project: UserProject, code: string, server: Served | undefined): Promise<void> {
  const name = /^\/\/ (\S+)\n/.exec(code)?.[1];
  if (name === undefined) throw new Error(`expected a command, its output, or a file with its path:\n${code}`);
  if (code.includes("HALO_NAMESPACES")) {
    // The page says that this setting is the only difference from the file that `init` wrote.
    const shown = parse(code);
    delete shown.vars.HALO_NAMESPACES;
    expect(parse(await readFile(path.join(project.directory, name), "utf8"))).toEqual(shown);
  }
  const printed = server?.output().length;
  await project.write(name, code);
  // The Worker imports each other file only after the next change of this one.
  if (server !== undefined && name === "src/app.ts")
    await expect.poll(() => server.output().slice(printed), POLLING).toContain("Local server updated and ready");
}

/** Runs a block in a shell, and returns its output. The console runs until it has printed its link. */
async function paste(project: UserProject, script: string): Promise<string> {
  if (!script.includes("halo-cache console")) return await project.run("sh", "-ec", `exec 2>&1\n${script}`);
  const command = new Command(
    "sh",
    ["-ec", `exec 2>&1\n${script}`],
    environmentOf(project.directory),
    project.directory,
  );
  try {
    const [, origin] = await command.untilOutput(/(http:\S+)\/console#.*Ctrl-C\.\n/s);
    expect(await (await fetch(`${origin}/console`)).text()).toContain("console/app.js");
    return command.output;
  } finally {
    await command.dispose();
  }
}
