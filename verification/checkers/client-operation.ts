// Pure. One operation of a client: one line of a history file. Programs in any language can write such files for
// `npm run chaos -- --check`. Each line is validated first, because a malformed history would look like a violation.

import { z } from "zod";

const nanoseconds = z.number().int().nonnegative();
const position = z.number().int().nonnegative();
const consistency = z.enum(["strong", "bounded", "eventual"]);

const operationSchema = z
  .object({
    /** Id of the client. */
    client: z.union([z.string(), z.number()]),
    op: z.enum(["read", "write", "cas", "delete"]),
    key: z.string(),
    /** For `write` and `cas`: the value to store. Each value is written to a key only once. */
    value: z.string().optional(),
    /** For `cas`: the value that the key must have. `null`: the key must not exist. */
    expected: z.string().nullable().optional(),
    /** The requested consistency level. Always `strong` for writes. */
    level: consistency,
    /** The staleness bound of a read. Required for `bounded`. */
    bound_ms: z.number().nonnegative().optional(),
    /** Time of the call. All times of a history come from one monotonic clock. */
    call_ns: nanoseconds,
    /** Time of the reply. Absent if the outcome is unknown. */
    return_ns: nanoseconds.optional(),
    /**
     * Whether the operation took effect. `fail`: it certainly changed nothing. `unknown`: it may have taken effect, may
     * still do so, or never will.
     */
    outcome: z.enum(["ok", "fail", "unknown"]),
    /**
     * The value that a read returned (or null), the effect of a write, or the reason for a failure or an unknown
     * outcome.
     */
    result: z.string().nullable().optional(),

    /**
     * The consistency level that the reply names. This field and the following ones are absent if there was no reply.
     */
    met: consistency.optional(),
    shard: position.optional(),
    replica: position.optional(),
    term: position.optional(),
    index: position.optional(),
    version: position.optional(),
  })
  .superRefine((operation, context) => {
    const problem = problemOf(operation);
    if (problem !== undefined) context.addIssue({ code: "custom", message: problem });
  });

export type ClientOperation = Readonly<z.infer<typeof operationSchema>>;
export type ConsistencyName = ClientOperation["level"];

interface Unchecked {
  readonly op: string;
  readonly value?: string | undefined;
  readonly expected?: string | null | undefined;
  readonly bound_ms?: number | undefined;
  readonly level: string;
  readonly call_ns: number;
  readonly return_ns?: number | undefined;
  readonly outcome: string;
  readonly result?: string | null | undefined;
}

function problemOf(operation: Unchecked): string | undefined {
  const { op, value, expected, level, bound_ms, call_ns, return_ns, outcome, result } = operation;
  if ((op === "write" || op === "cas") && value === undefined) return `a ${op} needs a value`;
  if (op === "cas" && expected === undefined) return "a cas needs the expected value, or null";
  if (level === "bounded" && bound_ms === undefined) return "a bounded read needs bound_ms";
  if (outcome === "unknown" && return_ns !== undefined) return "an unknown outcome has no return_ns";
  if (outcome !== "unknown" && return_ns === undefined) return `an outcome "${outcome}" needs return_ns`;
  if (return_ns !== undefined && return_ns < call_ns) return "return_ns is before call_ns";
  if (op === "read" && outcome === "ok" && result === undefined) return "a read needs a result, or null";
  return undefined;
}

/** A line of the history is invalid. The message contains its number and the problem. */
export class HistoryError extends Error {
  override readonly name = "HistoryError";
}

/** Parses one JSON object per line. Skips empty lines. */
export function parseHistory(text: string): readonly ClientOperation[] {
  const operations: ClientOperation[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    if (line.trim() !== "") operations.push(parseLine(line, at + 1));
  }
  return operations;
}

function parseLine(line: string, number: number): ClientOperation {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    throw new HistoryError(`line ${number} is not JSON`);
  }
  const parsed = operationSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  const place = issue === undefined || issue.path.length === 0 ? "" : `${issue.path.join(".")}: `;
  throw new HistoryError(`line ${number}: ${place}${issue?.message ?? "not an operation"}`);
}

/** Describes the operation in one line, for people. */
export function describeOperation(operation: ClientOperation): string {
  const { client, op, key, value, expected, level, call_ns, return_ns, outcome, result } = operation;
  const time = `[${milliseconds(call_ns)}, ${return_ns === undefined ? "…" : milliseconds(return_ns)}] ms`;
  const condition = op === "cas" ? ` if ${expected ?? "nothing"}` : "";
  const target = value === undefined ? "" : ` ${value}`;
  const shard = operation.shard === undefined ? "" : `shard ${operation.shard}, `;
  const place = operation.index === undefined ? "" : ` (${shard}index ${operation.index})`;
  return `${time} client ${client} ${level} ${op} ${key}${target}${condition}: ${outcome} ${result ?? "nothing"}${place}`;
}

function milliseconds(ns: number): string {
  return (ns / 1e6).toFixed(3);
}
