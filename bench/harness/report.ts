// Shows the bars of one command, and writes them into that command's section of a page.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { text } from "./command.ts";
import { align } from "./statistics.ts";
import { barsTable, type Verdict, verdictLine } from "./targets.ts";

export const TABLE_FILE = text("FILE", "write the bars into this page (docs/understand/benchmarks/cost.md)");

/** Returns the exit status: 0 if every bar is met. `name`: the text after `npm run bench --`. */
export function report(name: string, verdicts: readonly Verdict[], page: string | undefined): number {
  console.log(`\n${align(verdicts.map(verdictLine))}`);
  if (page !== undefined) {
    const heading = `## \`npm run bench -- ${name}\`\n`;
    const sections = existsSync(page) ? readFileSync(page, "utf8").split(/\n(?=## )/) : [];
    const at = sections.findIndex((section) => section.startsWith(heading));
    sections[at === -1 ? sections.length : at] = `${heading}\n${barsTable(verdicts)}\n`;
    writeFileSync(page, sections.join("\n"));
  }
  return verdicts.every(({ state }) => state === "met") ? 0 : 1;
}
