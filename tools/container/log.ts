// The container's log: lines of JSON on standard output. The Worker's own records already are such lines.

import type { LogEventName } from "../../common/telemetry/log-events.ts";

export function log(event: LogEventName, details: Readonly<Record<string, unknown>> = {}): void {
  console.log(JSON.stringify({ time: new Date().toISOString(), event, ...details }));
}

/** Logs a line of workerd's output. A JSON record keeps its fields, and plain text becomes a record's `message`. */
export function logLine(line: string): void {
  const record = asRecord(line);
  if (record !== undefined) log("worker", record);
  else if (line.trim() !== "") log("runtime", { message: line });
}

function asRecord(line: string): Readonly<Record<string, unknown>> | undefined {
  if (!line.startsWith("{")) return undefined;
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
