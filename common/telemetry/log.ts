// Writes Halo's log: one line of JSON for each event of log-events.ts. Lint forbids `console` everywhere else.
// Only the table's types are imported, so its texts are in no bundle.

import type { LogEventName, LogLevel } from "./log-events.ts";

/** Logs an event. `fields` must contain no keys, values or tokens. */
export type Log<Level extends LogLevel> = (event: LogEventName<Level>, fields?: object) => void;

export const log: { readonly [Level in LogLevel]: Log<Level> } = {
  info: (event, fields) => console.log(JSON.stringify({ event, ...fields })),
  warn: (event, fields) => console.warn(JSON.stringify({ event, ...fields })),
  error: (event, fields) => console.error(JSON.stringify({ event, ...fields })),
};
