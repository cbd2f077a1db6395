// `halo top`: shows the cluster live, until the user ends it. On a terminal it redraws the screen. Elsewhere, and if
// TERM is "dumb", it prints lines; with --json, one object a line.

import type { Command } from "commander";
import type { ClusterChange, ClusterView } from "../../worker/admin/admin-schemas.ts";
import {
  EVENTS_INTERVAL_MS_DEFAULT,
  EVENTS_INTERVAL_MS_MAX,
  EVENTS_INTERVAL_MS_MIN,
} from "../../worker/admin/event-interval.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { sampleBetween } from "../shared/rates.ts";
import { printable } from "../terminal/escape.ts";
import { parseInteger } from "../terminal/units.ts";
import { changeLine, type Moment, screenLines, viewLine } from "../top/frame.ts";
import type { WatchEvent } from "../watch.ts";

const COUNT_MAX = 1_000_000;
const CHANGES_KEPT = 100;

export function addTop(program: Command, start: Start): void {
  program
    .command("top")
    .description("show live rates, roles and lag; q quits")
    .option(
      "-i, --interval <ms>",
      "refresh interval",
      (text) => parseInteger(text, { min: EVENTS_INTERVAL_MS_MIN, max: EVENTS_INTERVAL_MS_MAX }),
      EVENTS_INTERVAL_MS_DEFAULT,
    )
    .option("--count <updates>", "exit after this many updates", (text) =>
      parseInteger(text, { min: 1, max: COUNT_MAX }),
    )
    .action(start(top));
}

interface TopOptions {
  readonly interval: number;
  readonly count?: number;
}

async function top(session: Session, { interval, count = Number.POSITIVE_INFINITY }: TopOptions): Promise<void> {
  const { watchCluster } = await import("../watch.ts");
  const quit = new AbortController();
  const signal = AbortSignal.any([session.signal, quit.signal]);
  const events = watchCluster(await session.admin(), { intervalMs: interval, signal });
  const show = showFor(session, quit);
  let views = 0;
  try {
    for await (const event of events) {
      show.event(event);
      if (event.kind === "view") views += 1;
      if (views >= count) return;
    }
  } catch (error) {
    // An abort is the normal end of this command, so only other errors are thrown.
    if (!signal.aborted) throw error;
  } finally {
    show.end();
  }
}

interface Show {
  event(event: WatchEvent): void;
  end(): void;
}

function showFor(session: Session, quit: AbortController): Show {
  const { out, surroundings } = session;
  if (out.isJson) return { event: (event) => out.jsonLine(event), end: () => undefined };
  const isDrawable = out.stdout.isTTY && surroundings.environment.TERM !== "dumb";
  return isDrawable ? new Screen(session, quit) : new Lines(session);
}

/** Keeps the latest view and the latest changes. */
class History {
  #view: ClusterView | undefined;
  #moment: Moment | undefined;
  readonly #changes: ClusterChange[] = [];

  /** Returns the state after `event`; undefined before the first view. */
  take(event: WatchEvent): Moment | undefined {
    if (event.kind === "change") {
      this.#changes.push(event.change);
      if (this.#changes.length > CHANGES_KEPT) this.#changes.shift();
    } else if (event.kind === "view") {
      const { view } = event;
      const rates = this.#view === undefined ? undefined : sampleBetween(this.#view, view);
      this.#moment = { view, rates, changes: this.#changes, stale: undefined };
      this.#view = view;
    } else if (this.#moment !== undefined) {
      this.#moment = { ...this.#moment, stale: event.reason };
    }
    return this.#moment;
  }
}

class Lines implements Show {
  readonly #out: Session["out"];
  readonly #history = new History();

  constructor({ out }: Session) {
    this.#out = out;
  }

  event(event: WatchEvent): void {
    const moment = this.#history.take(event);
    if (event.kind === "change") this.#out.line(changeLine(event.change));
    else if (event.kind === "stale") this.#out.note(`reconnecting: ${printable(event.reason)}`);
    else if (moment !== undefined) this.#out.line(viewLine(moment));
  }

  end(): void {
    // Nothing to restore: printed lines stay on the terminal.
  }
}

/** The terminal codes that switch to the alternate screen, hide the cursor and turn off line wrapping. */
const ENTER = "\u001b[?1049h\u001b[?25l\u001b[?7l";
const LEAVE = "\u001b[?7h\u001b[?25h\u001b[?1049l";
const HOME = "\u001b[H";
const CLEAR_TO_END_OF_LINE = "\u001b[K";
const CLEAR_BELOW = "\u001b[J";
const CTRL_C = "\u0003";
/** The assumed height of the terminal in lines, if the terminal reports none or 0. */
const HEIGHT_DEFAULT = 24;

class Screen implements Show {
  readonly #session: Session;
  readonly #quit: AbortController;
  readonly #history = new History();
  #moment: Moment | undefined;
  readonly #onKey = (keys: Buffer) => {
    const text = keys.toString();
    if (text.includes("q") || text.includes(CTRL_C)) this.#quit.abort();
  };
  readonly #onResize = () => this.#draw();

  constructor(session: Session, quit: AbortController) {
    this.#session = session;
    this.#quit = quit;
    const { stdin, stdout } = session.surroundings;
    stdout.write(ENTER);
    stdout.on("resize", this.#onResize);
    if (!stdin.isTTY) return;
    stdin.setRawMode(true);
    stdin.on("data", this.#onKey);
  }

  event(event: WatchEvent): void {
    this.#moment = this.#history.take(event);
    // The server sends changes just before the view that includes them. So only the view redraws the screen.
    if (event.kind !== "change") this.#draw();
  }

  end(): void {
    const { stdin, stdout } = this.#session.surroundings;
    stdout.off("resize", this.#onResize);
    stdout.write(LEAVE);
    if (!stdin.isTTY) return;
    stdin.setRawMode(false);
    stdin.off("data", this.#onKey);
    // Stops reading, because an open standard input would keep the process alive.
    stdin.pause();
  }

  #draw(): void {
    if (this.#moment === undefined) return;
    const { out, surroundings } = this.#session;
    const paints = { title: out.paint("bold"), bad: out.paint("red"), warning: out.paint("yellow") };
    const lines = screenLines(this.#moment, paints, (surroundings.stdout.rows || HEIGHT_DEFAULT) - 1);
    surroundings.stdout.write(
      `${HOME}${lines.map((line) => `${line}${CLEAR_TO_END_OF_LINE}\r\n`).join("")}${CLEAR_BELOW}`,
    );
  }
}
