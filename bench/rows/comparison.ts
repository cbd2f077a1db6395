// Pure. What a million operations cost in dollars at list prices: on Halo as measured, and elsewhere as the price lists say.
// docs/reference/cost.md shows this table. All clients come through a Worker, whose request is included. CPU time is not.

import prices from "../../common/list-prices.json" with { type: "json" };
import { align } from "../harness/statistics.ts";
import { COMMANDS, type Cost } from "./commands.ts";

/** Dollars for a million units. Those of Workers KV and Upstash (without a monthly plan) are from November 2026. */
const PRICES = {
  workerRequests: prices.workerMillionRequests,
  objectRequests: prices.objectMillionRequests,
  rowsWritten: prices.millionRowsWritten,
  kvReads: 0.5,
  kvWrites: 5,
  upstashCommands: 2,
} as const;

interface Elsewhere {
  readonly title: string;
  /** Title of the command in COMMANDS. */
  readonly command: string;
  readonly isTogether?: boolean;
  /** The rows that one Durable Object writes for this operation. Undefined if it has no such operation. */
  readonly objectRows?: number;
  /** The price of the operation on Workers KV. Undefined if KV has no such operation. */
  readonly kv?: number;
  /** The number of commands that Upstash bills. A pair gives the minimum and the maximum. */
  readonly upstashCommands?: number | readonly [number, number];
}

const COMPARED: readonly Elsewhere[] = [
  { title: "GET", command: "GET, strong", objectRows: 0, kv: PRICES.kvReads, upstashCommands: 1 },
  { title: "PUT, single", command: "PUT, new key", objectRows: 1, kv: PRICES.kvWrites, upstashCommands: 1 },
  {
    title: "PUT, 16 at once",
    command: "PUT, new key",
    isTogether: true,
    objectRows: 1,
    kv: PRICES.kvWrites,
    upstashCommands: 1,
  },
  { title: "cache fill: lease and value", command: "fill: lease and value" },
  {
    title: "rate limit, 50 calls a second",
    command: "rate limit, 50 calls a second",
    objectRows: 1,
    // The sliding window of @upstash/ratelimit is a script, and each of its commands is billed.
    upstashCommands: [4, 5],
  },
];

export function comparisonOf(costs: readonly Cost[]): string {
  const { workerRequests, objectRequests, rowsWritten, upstashCommands } = PRICES;
  const request = workerRequests + objectRequests;
  const shown = (dollars: number | undefined) => (dollars === undefined ? "–" : dollars.toFixed(2));
  const lines = COMPARED.map((compared) => {
    const cost = costs.find(({ command }) => command === compared.command);
    // A command has as many requests as it uses operations of the API.
    const requests = COMMANDS.find(({ title }) => title === compared.command)?.routes.length ?? 1;
    const { isTogether = false, objectRows, kv, upstashCommands: commands } = compared;
    const calls = isTogether ? cost?.calls_per_op_together : cost?.calls_per_op;
    const rows = isTogether ? cost?.rows_per_op_together : cost?.rows_per_op;
    return [
      compared.title,
      shown(requests * request + (calls ?? 0) * objectRequests + (rows ?? 0) * rowsWritten),
      shown(objectRows === undefined ? undefined : request + objectRows * rowsWritten),
      shown(kv === undefined ? undefined : workerRequests + kv),
      [commands]
        .flat()
        .map((count) => shown(count && workerRequests + count * upstashCommands))
        .join("–"),
    ];
  });
  return align([["dollars per million", "Halo", "plain object", "Workers KV", "Upstash"], ...lines], "right");
}
