// A reader of the guides: a project, a home folder and a shell. The test sets no variable of any tool there,
// and the shell has none of this checkout's commands except for Node.

import { strict as assert } from "node:assert";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";
import { stripVTControlCharacters } from "node:util";
import { Command } from "../cluster/support/command.ts";
import type { Served } from "../package/project.ts";
import { type Environment, homeIn } from "../support/home.ts";
import { type Block, blocksOf, readPage } from "../support/procedure.ts";

const BUILD_TIMEOUT_MS = 1_200_000;
const START_TIMEOUT_MS = 300_000;
const TOOLS = [
  "wrangler",
  "cf",
  "hono",
  "next",
  "nuxt",
  "deno",
  "bun",
  "vite",
  "vitest",
  "@cloudflare/vite-plugin",
  "@cloudflare/vitest-plugin",
];

/**
 * Returns the first block of a page in docs/use/ that has this text. Line breaks and spaces do not matter. `section`: the
 * heading above the block, in lower case. Default: any heading.
 */
export function blockWith(page: string, text: string, section?: string): Block {
  const condensed = (code: string) => code.replaceAll(/\s/g, "");
  const block = blocksOf(`docs/use/${page}.md`)
    .filter(({ heading }) => section === undefined || heading.toLowerCase() === section)
    .find(({ code }) => condensed(code).includes(condensed(text)));
  return block ?? assert.fail(`${page}.md has no block with ${text}`);
}

/** Returns the first command in the page's prose that has this text. */
export function commandWith(page: string, text: string): string {
  const commands = readPage(`docs/use/${page}.md`).match(/(?<=`)np[mx] [^`]+/g);
  return commands?.find((each) => each.includes(text)) ?? assert.fail(`${page}.md has no command with ${text}`);
}

/** Creates a home folder in `directory`, and returns the variables of a new terminal there. */
export function newTerminal(directory: string): Environment {
  const home = homeIn(directory);
  mkdirSync(home.HOME, { recursive: true });
  // npm keeps the machine's registry and its cache of downloads.
  for (const name of [".npmrc", ".npm"])
    if (existsSync(path.join(homedir(), name))) symlinkSync(path.join(homedir(), name), path.join(home.HOME, name));
  const inherited = Object.keys(process.env).filter((name) => /^(?:npm_|HALO_|CI$)/.test(name));
  const folders = (process.env.PATH ?? "").split(path.delimiter).filter((each) => !each.includes("node_modules"));
  const PATH = [path.dirname(process.execPath), ...folders].join(path.delimiter);
  return { ...Object.fromEntries(inherited.map((name) => [name, undefined])), ...home, PATH };
}

export class Reader {
  readonly directory: string;
  /** The path of the packed package. */
  readonly tarball: string;
  readonly #terminal: Environment;
  readonly #commands: Command[] = [];
  readonly #done = new Set<string>();

  constructor(directory: string, terminal: Environment, tarball: string) {
    this.directory = directory;
    this.#terminal = terminal;
    this.tarball = tarball;
    mkdirSync(directory, { recursive: true });
  }

  write(name: string, text: string): void {
    mkdirSync(path.dirname(path.join(this.directory, name)), { recursive: true });
    writeFileSync(path.join(this.directory, name), `${text}\n`);
  }

  /** Writes a block to the file that its first line names. */
  save({ code }: Block): void {
    this.write(/^\/\/ (\S+)\n/.exec(code)?.[1] ?? assert.fail(`expected the name of a file:\n${code}`), code);
  }

  /** Removes all files and data, but keeps the installed packages, because an installation takes longer than a guide. */
  clear(): void {
    for (const name of readdirSync(this.directory))
      if (!/^(?:node_modules|package.*\.json)$/.test(name))
        rmSync(path.join(this.directory, name), { recursive: true });
  }

  /** Runs lines of a page, and returns their standard output. `server` may have had to choose another port than the page's. */
  async run(lines: string, server?: Served): Promise<string> {
    const command = this.#start(server === undefined ? lines : lines.replaceAll(/localhost:\d+/g, server.url));
    assert.equal(await command.untilEnd(BUILD_TIMEOUT_MS), 0, `${lines}\n${command.output}`);
    return stripVTControlCharacters(command.standardOutput).trim();
  }

  /** Runs an installation, unless an earlier guide has done so in this project. */
  async once(lines: string): Promise<void> {
    if (!this.#done.has(lines)) await this.run(lines);
    this.#done.add(lines);
  }

  /** Runs a server in another terminal. Resolves when it has printed its address. */
  async serve(lines: string, address = /(?:Ready on|Local)\b.*?(http:\S+)\s/): Promise<Served> {
    const command = this.#start(lines);
    const [, url = ""] = await command.untilOutput(address, START_TIMEOUT_MS);
    const { origin } = new URL(stripVTControlCharacters(url));
    return { url: origin, output: () => command.output, stop: () => interrupt(command) };
  }

  /** Returns the installed tools, such as `hono 5.0.6`, so that a log shows which release has broken a guide. */
  versions(): readonly string[] {
    return TOOLS.flatMap((name) => {
      const file = path.join(this.directory, "node_modules", name, "package.json");
      return existsSync(file) ? [`${name} ${JSON.parse(readFileSync(file, "utf8")).version}`] : [];
    });
  }

  /** Stops all servers, and returns what they have printed. */
  async stop(): Promise<string> {
    const running = this.#commands.splice(0).filter(({ hasEnded }) => !hasEnded);
    await Promise.all(running.map(interrupt));
    return running.map(({ output }) => output).join("\n");
  }

  #start(lines: string): Command {
    console.log(lines.replaceAll(/^/gm, "  $ "));
    // The install page says so, as long as Halo is not on npm.
    const script = lines.replace(/(?<=^npm install .*)halo-cache/m, JSON.stringify(this.tarball));
    const command = new Command("sh", ["-ec", script], this.#terminal, this.directory);
    this.#commands.push(command);
    return command;
  }
}

/** Ctrl-C lets a server leave the dev registry. */
async function interrupt(command: Command): Promise<void> {
  if (!command.hasEnded) command.pressCtrlC();
  try {
    await command.untilEnd();
  } finally {
    await command.dispose();
  }
}
