// The terminal of `npm start`: single keys, and a footer that stays below the printed lines.

import { execFileSync } from "node:child_process";
import { clearScreenDown, emitKeypressEvents, type Key, moveCursor } from "node:readline";
import { styleText } from "node:util";
import type { SampleFigures, SampleStep } from "../../console/src/sample-report.ts";

const REDRAW_MS = 250;

const STYLES = {
  traffic: "none",
  kill: "red",
  leader: "cyan",
  replica: "none",
  result: "bold",
  error: "yellow",
} as const satisfies Record<SampleStep["kind"], string>;

/** Whether a person can press keys. A background job must not try to read them: the system would suspend it. */
export function isInteractive(): boolean {
  if (!process.stdin.isTTY || !process.stdout.isTTY) return false;
  try {
    // Node cannot ask for the foreground process group. In the state that `ps` prints, "+" marks its members.
    return execFileSync("ps", ["-o", "stat=", "-p", String(process.pid)], { stdio: "pipe" }).includes("+");
  } catch {
    // Windows has neither `ps` nor background jobs.
    return true;
  }
}

export interface TerminalOptions {
  /** Gets the name of each key, such as "t". */
  readonly onKey: (name: string) => void;
  /** Called for Ctrl-C, which sends no signal in raw mode, and when the terminal fails. */
  readonly onInterrupt: () => void;
  readonly footer: () => readonly string[];
}

export class Terminal {
  readonly #footer: TerminalOptions["footer"];
  readonly #timer: NodeJS.Timeout;
  #shown: readonly string[] = [];

  constructor({ onKey, onInterrupt, footer }: TerminalOptions) {
    this.#footer = footer;
    // Treats an error as Ctrl-C, so that the cluster stops in order. All I/O fails once the window is closed.
    for (const stream of [process.stdin, process.stdout]) stream.on("error", onInterrupt);
    emitKeypressEvents(process.stdin);
    process.stdin.setRawMode(true).on("keypress", (_text: string, { name = "", ctrl }: Key) => {
      if (ctrl !== true) onKey(name);
      else if (name === "c") onInterrupt();
    });
    this.#timer = setInterval(() => this.#draw(), REDRAW_MS);
    this.#draw();
  }

  print({ recordedAt, kind, text }: SampleStep): void {
    this.#erase();
    const time = new Date(recordedAt).toLocaleTimeString("en-GB");
    process.stdout.write(`${styleText("dim", time)}  ${styleText(STYLES[kind], text)}\n`);
    this.#draw();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#erase();
    process.stdin.removeAllListeners("keypress").setRawMode(false).pause();
  }

  /** Writes only if the footer has changed, so that the user can select the text above it. */
  #draw(): void {
    // Cuts each line to the terminal's width, because a line that wraps would take more rows than `#erase` removes.
    const lines = this.#footer().map((line) => line.slice(0, (process.stdout.columns || 80) - 1));
    if (lines.join("\n") === this.#shown.join("\n")) return;
    this.#erase();
    process.stdout.write(`${lines.join("\n")}\n`);
    this.#shown = lines;
  }

  #erase(): void {
    moveCursor(process.stdout, 0, -this.#shown.length);
    clearScreenDown(process.stdout);
    this.#shown = [];
  }
}

/** Pure. Returns the line of the footer that shows the running traffic. */
export function figuresText({ acknowledgedWrites, longestPauseMs, failedRequests }: SampleFigures): string {
  const [writes, pause] = [acknowledgedWrites, longestPauseMs].map((figure) => figure.toLocaleString("en"));
  return `Acknowledged writes: ${writes}   Longest pause: ${pause} ms   Failed requests: ${failedRequests}`;
}
