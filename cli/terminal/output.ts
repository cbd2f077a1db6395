// Writes results to standard output and everything else to standard error, so that a pipe gets only results.

import { styleText } from "node:util";
import { printable, printableJson } from "./escape.ts";
import { type Cell, type Column, type Paint, tableLines } from "./table.ts";

export type Stream = NodeJS.WriteStream;
/** A name and its value. */
export type Pair = readonly [name: string, value: string];
type Style = "red" | "green" | "yellow" | "cyan" | "dim" | "bold";

export class Output {
  readonly stdout: Stream;
  readonly stderr: Stream;
  readonly isJson: boolean;

  constructor({ stdout, stderr, isJson }: { stdout: Stream; stderr: Stream; isJson: boolean }) {
    this.stdout = stdout;
    this.stderr = stderr;
    this.isJson = isJson;
  }

  /** Writes a line. The text must already be safe: it is the command's own, or has passed through `printable`. */
  line(text = ""): void {
    this.stdout.write(`${text}\n`);
  }

  /** Writes a remark to standard error, or nothing with --json. */
  note(text: string): void {
    if (!this.isJson) this.stderr.write(`${text}\n`);
  }

  json(value: unknown): void {
    this.line(printableJson(value, this.stdout.isTTY ? 2 : undefined));
  }

  /** Writes one object on one line, for long or endless results. */
  jsonLine(value: unknown): void {
    this.line(printableJson(value));
  }

  table(columns: readonly Column[], rows: readonly (readonly Cell[])[]): void {
    for (const line of tableLines(columns, rows, this.paint("dim"))) this.line(line);
  }

  /** Writes names and their values in two columns. */
  pairs(pairs: readonly Pair[]): void {
    const width = Math.max(...pairs.map(([name]) => name.length));
    for (const [name, value] of pairs) this.line(`${this.paint("dim")(name.padEnd(width))}  ${printable(value)}`);
  }

  /** Colours text if standard output is a terminal that supports it, and NO_COLOR and FORCE_COLOR allow it. */
  paint(style: Style): Paint {
    return (text) => styleText(style, text, { stream: this.stdout });
  }
}
