// Pure. Translates a user's commands from npm to pnpm.

/** A command of npm or npx, up to a comment, a pipe, a redirection or the next command. */
const COMMAND = /(?<=(?:^|&&|[;|])[ \t]*(?:\w+=\S* +)*)np[mx] [^\n#&;|<>]*[^\s#&;|<>]/gm;
/** The options of `npm install` that mean the same to `pnpm add`. */
const ADD_OPTIONS = ["-D", "--save-dev", "-E", "--save-exact", "-g", "--global"];
/** Commands that work only in a clone of Halo. */
const IN_CLONE = /\bnpm (?:ci|start|run cluster)\b|(?<!\S)tools\//;

/**
 * Translates a block of shell commands to pnpm. Returns undefined if the block has nothing to translate, shows output
 * after a prompt, or has a command without a known equivalent, such as the repository's own `npm run`.
 */
export function withPnpm(block: string): string | undefined {
  const commands = block.match(COMMAND) ?? [];
  if (/^\$ /m.test(block) || commands.some((command) => translate(command) === undefined)) return undefined;
  const translated = block.replaceAll(COMMAND, (command) => translate(command) ?? command);
  return translated === block ? undefined : translated;
}

/** Whether the reader runs a page's command blocks in a clone of Halo, where only npm works. */
export function isForClone(blocks: readonly string[]): boolean {
  const text = blocks.join("\n");
  return IN_CLONE.test(text) && !/\bnpm install halo-cache\b/.test(text);
}

function translate(command: string): string | undefined {
  const [program, name = "", ...words] = command.split(" ");
  const line = (...all: string[]) => ["pnpm", ...all].join(" ");
  if (program === "npx") {
    if (name.startsWith("-")) return undefined;
    // `pnpm exec` runs only packages that the project has installed. Other packages need `pnpm dlx` to download them.
    const isDownloaded = /.@|(?:^|\/)create-/.test(name) || (name === "cf" && words[0] === "init");
    return line(isDownloaded ? "dlx" : "exec", name, ...words);
  }
  if (name === "install" || name === "i") {
    if (words.some((word) => word.startsWith("-") && !ADD_OPTIONS.includes(word))) return undefined;
    return line(words.length === 0 ? "install" : "add", ...words);
  }
  // Only npm needs `--` before the options of the template.
  if (name === "create") return line(name, ...words.filter((word) => word !== "--"));
  if (command === "npm init -y") return line("init");
  return name === "pkg" ? line(name, ...words) : undefined;
}
