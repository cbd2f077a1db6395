// Counts the rows that a PUT writes in the long run, and computes the cost of a mix. The counts include rows that a
// later checkpoint and the deletion of the log will write. So the run may end at any time.

import { type Figure, interleave, rps } from "../../harness/contender.ts";
import { round, spread, sum } from "../../harness/statistics.ts";
import { REPLICAS } from "../../harness/system.ts";
import { bar } from "../../harness/targets.ts";
import { MIX_95_5, type MixSpec, UNIQUE_PUT, ZIPF_PUT } from "../../mixes/catalogue.ts";
import { kvPerMillion, moneyPerMillion, PRICES } from "../money.ts";
import type { Part } from "../part.ts";

const WRITE_SHARE = 0.05;
const rowsPerOperation: Figure = ({ work, load }) => (work?.rows ?? Number.NaN) / load.count;

export const rows: Part = {
  id: "rows",
  title: "rows of a PUT, and the money of a 95/5 mix",
  bars: [
    bar("rows_per_put_zipf", "rows per PUT, zipf", { most: 1.5 }, "rows"),
    bar("rows_per_put_unique", "rows per PUT, every key new", { most: 4 }, "rows"),
    bar("money_vs_workers_kv", "money for 95/5 ÷ Workers KV", { most: 1 }),
    bar("money_vs_upstash", "money for 95/5 ÷ Upstash", { most: 1 }),
  ],
  estimate: ({ rounds, seconds, warmupSeconds }) => 20 + 3 * rounds * (seconds + warmupSeconds + 1),
  async run(stage, size) {
    const system = await stage.ownHalo("rows");
    // Runs one workload after another: in parallel, each would count checkpoints that the others caused.
    const lapsOf = async (spec: MixSpec) => await interleave([await stage.mix(spec, system)], size, stage);
    const zipf = (await lapsOf(ZIPF_PUT)).spread(ZIPF_PUT.id, rowsPerOperation);
    const unique = (await lapsOf(UNIQUE_PUT)).spread(UNIQUE_PUT.id, rowsPerOperation);
    const mixed = await lapsOf(MIX_95_5);
    const total = (figure: Figure) => sum(mixed.figures(MIX_95_5.id, figure));
    const usage = {
      operations: total(({ load }) => load.count),
      calls: total(({ work }) => work?.calls ?? Number.NaN),
      rowsWritten: total(({ work }) => work?.rows ?? Number.NaN),
      cpuSeconds: total(({ cpuSeconds }) => cpuSeconds),
      awakeSeconds: total(({ load }) => load.seconds),
      objects: REPLICAS,
    };
    const money = moneyPerMillion(usage);
    const kv = kvPerMillion(WRITE_SHARE);
    const note = `$${money.total.toFixed(2)} a million, at ${Math.round(total(rps) / size.rounds)}/s`;
    return {
      figures: {
        rows_per_put: { zipf, unique },
        dollars_per_million_95_5: Object.fromEntries(
          Object.entries(money).map(([name, dollars]) => [name, round(dollars)]),
        ),
        calls_per_op: round(usage.calls / usage.operations),
        rows_per_op: round(usage.rowsWritten / usage.operations),
        list_prices: PRICES,
        workers_kv_dollars_per_million: round(kv),
        upstash_dollars_per_million: PRICES.upstashCommands,
      },
      findings: {
        rows_per_put_zipf: { value: zipf },
        rows_per_put_unique: { value: unique },
        money_vs_workers_kv: {
          value: spread([money.total / kv]),
          note: `${note}; KV $${kv.toFixed(2)}, including the request to a Worker`,
        },
        money_vs_upstash: {
          value: spread([money.total / PRICES.upstashCommands]),
          note: `${note}; Upstash $${PRICES.upstashCommands.toFixed(2)}`,
        },
      },
    };
  },
};
