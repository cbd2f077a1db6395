// Finds the knee of each path, which is the highest rate that the path serves in time, by open loops at rising rates.
// Then compares latencies at half of this rate with those of a Worker that returns a constant.

import { type Contender, interleave, type Laps, p99, run } from "../../harness/contender.ts";
import type { Stage } from "../../harness/stage.ts";
import { round } from "../../harness/statistics.ts";
import { bar, type Finding } from "../../harness/targets.ts";
import { findKnee, type Knee } from "../knee.ts";
import type { Part, Size } from "../part.ts";

const START_PER_SECOND = 100;
const MAX_PER_SECOND = 50_000;
/**
 * The number of connections. It exceeds the number of concurrent requests, so that no request waits for a connection.
 */
const CONNECTIONS = 128;
const PATHS = ["constant", "bare_read", "strong_get", "eventual_get", "put"] as const;
/** The expected number of attempts until doubling has found a rate that fails. Some rates need two attempts. */
const DOUBLINGS = 8;

export const saturation: Part = {
  id: "saturation",
  title: "the knee of each path, and p99 at half of it",
  bars: [bar("get_p99_vs_constant_at_half", "p99 of a GET ÷ constant's, at half of saturation", { most: 1.5 })],
  estimate: ({ rounds, seconds, warmupSeconds, bisections }) =>
    40 + PATHS.length * (DOUBLINGS + bisections) * (seconds + 1) + 5 * rounds * (seconds + warmupSeconds),
  async run(stage, size) {
    const knees = new Map<string, Knee>();
    for (const id of PATHS) {
      const path = await stage.path(id, { connections: CONNECTIONS });
      const knee = await kneeOf(path, stage, size);
      knees.set(id, knee);
      stage.progress(`  ${path.title}: ${knee.ratePerSecond}/s`);
    }
    const contenders = [];
    for (const [path, id, half] of [
      ["constant", "constant_at_half_of_get", "strong_get"],
      ["bare_read", "bare_read_at_half_of_get", "strong_get"],
      ["strong_get", "strong_get_at_half", "strong_get"],
      ["put", "put_at_half", "put"],
      ["constant", "constant_at_half_of_put", "put"],
    ] as const) {
      const ratePerSecond = Math.max(1, Math.round((knees.get(half)?.ratePerSecond ?? 0) / 2));
      contenders.push(await stage.path(path, { id, ratePerSecond, connections: CONNECTIONS }));
    }
    const laps = await interleave(contenders, size, stage);
    return {
      figures: {
        knees: Object.fromEntries([...knees].map(([id, knee]) => [id, kneeJson(knee)])),
        paths: laps.summary(),
      },
      findings: { get_p99_vs_constant_at_half: atHalf(laps, knees.get("strong_get")?.ratePerSecond ?? 0) },
    };
  },
};

function atHalf(laps: Laps, knee: number): Finding {
  if (knee === 0) return { reason: `not even ${START_PER_SECOND}/s is served in time` };
  // A read of a Map in a bare object shows how much of the latency is the platform's own.
  const bare = laps.ratio("bare_read_at_half_of_get", "constant_at_half_of_get", p99)?.median.toFixed(1);
  const note = `at ${Math.round(knee / 2)}/s; a bare Map read ${bare} ×`;
  return laps.finding("strong_get_at_half", "constant_at_half_of_get", p99, note);
}

export async function kneeOf(
  path: Contender,
  stage: Stage,
  { seconds, warmupSeconds, bisections }: Size,
): Promise<Knee> {
  const warmup = await run({ ...path, ratePerSecond: START_PER_SECOND }, warmupSeconds);
  stage.complain(`${path.id}, warm-up`, warmup);
  return await findKnee(
    async (ratePerSecond) => {
      const { p99Ms, rps } = await run({ ...path, ratePerSecond }, seconds);
      // Beyond the knee, a shard refuses requests. These refusals are not reported as errors: they lower `achieved`,
      // which ends the search.
      return { ratePerSecond, p99Ms: Number.isNaN(p99Ms) ? Number.POSITIVE_INFINITY : p99Ms, achieved: rps };
    },
    { startPerSecond: START_PER_SECOND, bisections, maxPerSecond: MAX_PER_SECOND },
  );
}

function kneeJson({ ratePerSecond, p99LimitMs, attempts }: Knee): object {
  return {
    rate_per_s: ratePerSecond,
    p99_limit_ms: round(p99LimitMs),
    attempts: attempts.map(({ ratePerSecond, achieved, p99Ms }) => {
      return { rate_per_s: ratePerSecond, achieved_per_s: round(achieved), p99_ms: round(p99Ms) };
    }),
  };
}
