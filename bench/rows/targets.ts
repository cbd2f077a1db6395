// Pure. The targets for the rows and calls of commands.

import { found, judge, target, type Verdict } from "../harness/targets.ts";
import type { Cost } from "./commands.ts";

const FILL = "fill: lease and value";
const FIGURES = { rows_per_op: "rows", calls_per_op: "calls", rows_per_op_together: "rows, concurrent" } as const;

const TARGETS: readonly (readonly [command: string, figure: keyof typeof FIGURES, most: number])[] = [
  ["PUT, new key", "rows_per_op", 2.2],
  ["PUT, new key", "calls_per_op", 1.3],
  ["PUT, new key", "rows_per_op_together", 0.45],
  ["batch of 50 sets", "rows_per_op", 4],
  [FILL, "rows_per_op", 2.2],
  [FILL, "calls_per_op", 3],
  ["rate limit, allowed", "rows_per_op", 2.2],
  ["rate limit, 50 calls a second", "rows_per_op", 0.3],
  ["PUT of 3 MiB, in parts", "rows_per_op", 62],
];

export function verdictsOn(costs: readonly Cost[]): readonly Verdict[] {
  return TARGETS.flatMap(([title, figure, most]) => {
    const value = costs.find(({ command }) => command === title)?.[figure] ?? Number.NaN;
    return judge([target(figure, `${title}: ${FIGURES[figure]}`, { most }, "")], { [figure]: found(value) });
  });
}
