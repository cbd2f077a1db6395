// The format of a scenario file: prose and blocks of commands, each followed by its expected output.
//
//   # Prose: lines that start with "#". Kept as they are.
//   campaign 1        one or more commands
//   deliver
//   ----
//   1->2 vote ...     expected output, up to the next empty line
//
// scenario.ts defines the commands.

/** Runs a block of commands and returns its output. */
export type RunBlock = (commands: readonly string[]) => readonly string[];

const SEPARATOR = "----";
/** Printed in place of an empty output, so that every block has one. */
const NOTHING = "(nothing)";

/** The file with the current output of its commands. Equals `text` only if all outputs are as expected. */
export function regenerated(text: string, run: RunBlock): string {
  return `${text
    .trimEnd()
    .split(/\n{2,}/)
    .map((paragraph) => regeneratedParagraph(paragraph, run))
    .join("\n\n")}\n`;
}

function regeneratedParagraph(paragraph: string, run: RunBlock): string {
  const lines = paragraph.split("\n");
  const separatorAt = lines.indexOf(SEPARATOR);
  const head = separatorAt === -1 ? lines : lines.slice(0, separatorAt);
  const commands = head.filter((line) => !line.startsWith("#") && line !== "");
  if (commands.length === 0) {
    if (separatorAt !== -1) throw new Error(`output without a command: ${paragraph}`);
    return paragraph;
  }
  const output = run(commands);
  return [...head, SEPARATOR, ...(output.length === 0 ? [NOTHING] : output)].join("\n");
}
