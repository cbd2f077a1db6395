// What has happened in a run: as a hash of every event, and as lines for a person who reads a failure.

import { inspect } from "node:util";
import type { Topology } from "../../../routing/topology/topology.ts";
import { Trace } from "../../simulation/trace.ts";
import type { ObjectCall } from "../../support/platform/deployment.ts";
import type { Call } from "./call.ts";
import type { Violation } from "./violation.ts";

const LINE_CHARS_MAX = 260;
/** The excerpt for a violation has this many lines of faults and changes, and as many of related calls. */
const EXCERPT_LINES = 10;
const ROUTINE_EVENTS = ["slow_request", "audit", "health_check"];

interface Line {
  readonly atMs: number;
  readonly who: string;
  readonly text: () => string;
  readonly call?: Call;
}

export class Timeline {
  readonly #startMs: number;
  readonly #trace = new Trace({ keepsText: false });
  readonly #lines: Line[] = [];
  readonly #onLine: ((line: string) => void) | undefined;
  /** By cluster. */
  readonly #shapes = new Map<string, string>();

  /** `onLine` also gets the calls to objects, and the routine log events. */
  constructor(startMs: number, onLine?: (line: string) => void) {
    this.#startMs = startMs;
    this.#onLine = onLine;
  }

  get hash(): string {
    return this.#trace.hash;
  }

  /** A time as the lines show it: in seconds since the start of the run. */
  format(atMs: number): string {
    return ((atMs - this.#startMs) / 1_000).toFixed(3);
  }

  note(atMs: number, who: string, text: string): void {
    this.#trace.note(atMs, who, text);
    this.#add({ atMs, who, text: () => text });
  }

  noteCall(call: Call): void {
    const { edge, space, label, startMs, endMs, error, hidden, value } = call;
    this.#trace.note(endMs, edge, label, call.outcome, error?.slug);
    const text = () => {
      const result =
        error?.message ?? inspect(value, { breakLength: 1e6, compact: true, maxStringLength: LINE_CHARS_MAX });
      const hid = hidden.length > 0 ? ` (hid ${hidden.map(({ slug }) => slug).join()})` : "";
      return `${space.home}/${space.namespace}: ${label}, since ${this.format(startMs)}${hid}: ${result}`;
    };
    this.#add({ atMs: endMs, who: edge, text, call });
  }

  noteMessage(atMs: number, { from, to, method, args }: ObjectCall): void {
    this.#trace.note(atMs, from, to, method);
    const detail = () => (method === "ask" ? args[0] : (Object(args[1]).kind ?? ""));
    this.#onLine?.(this.#shown({ atMs, who: "rpc", text: () => `${from} > ${to} ${method} ${detail()}` }));
  }

  /** The hash leaves out the fields, because the frames of an error depend on the process. */
  noteLog(atMs: number, fields: { readonly event: string }): void {
    this.#trace.note(atMs, "log", fields.event);
    const line = { atMs, who: "log", text: () => JSON.stringify(fields) };
    if (ROUTINE_EVENTS.includes(fields.event)) this.#onLine?.(this.#shown(line));
    else this.#add(line);
  }

  /** Leaves out the epochs that only record the progress of moves. */
  noteTopology(atMs: number, { cluster, epoch, shards, moves }: Topology): void {
    const groups = shards.map(({ shard, replicas }) => `s${shard} (g${replicas.map((r) => r.generation).join(" g")})`);
    const shape = `${groups.join(", ")}${moves === undefined ? "" : "; slots are moving"}`;
    if (this.#shapes.get(cluster) !== shape) this.note(atMs, "topology", `${cluster}, epoch ${epoch}: ${shape}`);
    this.#shapes.set(cluster, shape);
  }

  /** The last faults and changes before a violation, and the last calls that concern the same keys. */
  excerpt({ atMs, call }: Violation): readonly string[] {
    const earlier = this.#lines.filter((line) => line.atMs <= atMs);
    const events = earlier.filter((line) => line.call === undefined).slice(-EXCERPT_LINES);
    const calls = earlier.filter((line) => call && line.call && areRelated(call, line.call)).slice(-EXCERPT_LINES);
    return earlier.filter((line) => events.includes(line) || calls.includes(line)).map((line) => this.#shown(line));
  }

  #add(line: Line): void {
    this.#lines.push(line);
    this.#onLine?.(this.#shown(line));
  }

  #shown({ atMs, who, text }: Line): string {
    return `${this.format(atMs).padStart(11)} ${who.padEnd(14)} ${text()}`.slice(0, LINE_CHARS_MAX);
  }
}

function areRelated({ space, needs }: Call, other: Call): boolean {
  if (space.namespace !== other.space.namespace) return false;
  return typeof needs === "string" || typeof other.needs === "string" || needs.some((key) => other.needs.includes(key));
}
