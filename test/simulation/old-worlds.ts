// Worlds that last for days (`--workload ages`): from time to time all clocks leap by minutes or hours, and nothing else moves. So the long
// periods end while requests are under way: outcomes are remembered for a day, parts of uploads are swept after ten minutes, purges are
// forgotten. To an object, a leap is a long pause: its timers are overdue afterwards.

import type { SeededRandom } from "../support/random.ts";
import type { Report } from "./checkers/report.ts";
import { smallWorld } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";
import type { World } from "./world.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export interface AgesConfig {
  /** Mean time between two leaps. */
  readonly everyMs: number;
  /** The longest leap. */
  readonly msMax: number;
}

/** Few faults, so that most operations succeed and grow old. Clocks have the same rate: after days they would differ by an hour. */
export function ageing(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, 3);
  return {
    ...small,
    isPlain: false,
    clockDrift: 0,
    thinkMs: random.logarithmic(20, 80),
    stormMs: 12_000,
    ages: {
      everyMs: random.logarithmic(60, 800),
      // Ten of the shortest leaps are less than the grace of an upload. One of the longest is more than a day.
      msMax: random.pick([MINUTE_MS, 10 * MINUTE_MS, 3 * HOUR_MS, 50 * HOUR_MS]),
    },
    watchesHealth: random.chance(0.5),
    network: { ...small.network, delayMs: [0.2, random.logarithmic(1, 30)] },
    faults: {
      crash: random.chance(0.5) ? random.logarithmic(500, 4_000) : undefined,
      transfer: random.chance(0.5) ? random.logarithmic(500, 4_000) : undefined,
      one_way_cut: random.chance(0.3) ? random.logarithmic(500, 4_000) : undefined,
      edge_restart: random.chance(0.3) ? random.logarithmic(1_000, 4_000) : undefined,
    },
    faultMsMax: random.logarithmic(200, 1_000),
  };
}

/** After these leaps every dead row but a marker is gone: they take more than twice the grace of an upload, in steps that are shorter than it. */
const TIDY_LEAPS = 7;
const TIDY_LEAP_MS = 4 * MINUTE_MS;
/** Clients send requests for this long after each leap: a group that sleeps sweeps nothing. */
const TIDY_MS = 1_500;
const TIDY_PROBE_MS = 100;

/** Reports rows that expired or lost their value and are still stored. `probe` reads from every shard, and writes nothing. */
export async function demandTidiness(world: World, probe: () => void, report: Report): Promise<void> {
  const { loop, checks, directory } = world;
  const leap = async (): Promise<void> => {
    loop.skip(TIDY_LEAP_MS);
    for (let ms = 0; ms < TIDY_MS; ms += TIDY_PROBE_MS) {
      probe();
      await loop.run(loop.nowMs + TIDY_PROBE_MS);
    }
  };
  const deadRowsOf = (shard: number): readonly string[] => {
    const truth = checks.truthOf(shard);
    return truth.model.deadRows(truth.stampAt(truth.lastIndex) - MINUTE_MS);
  };
  for (let leaps = 0; leaps < TIDY_LEAPS; leaps++) await leap();
  // A marker can go one pass later than its part. So the shards get one more leap if only markers are left.
  const areMarkers = directory.shards.flatMap(({ shard }) =>
    deadRowsOf(shard).map((key) => checks.truthOf(shard).model.isMarker(key)),
  );
  if (areMarkers.length > 0 && !areMarkers.includes(false)) await leap();
  for (const { shard } of directory.shards) {
    const dead = deadRowsOf(shard);
    if (dead.length > 0) report(`shard ${shard} still has ${dead.length} dead rows: ${dead.slice(0, 5).join(", ")}`);
  }
}

/** Makes time leap for as long as the storm lasts. */
export function leapAgain(world: World, { everyMs, msMax }: AgesConfig, random: SeededRandom): void {
  const { loop } = world;
  loop.after(random.exponential(everyMs), () => {
    if (!world.isStormy) return;
    const ms = Math.round(random.logarithmic(1_000, msMax));
    world.note("time", "leaps by", ms);
    world.coverage.count(ms < HOUR_MS ? "leap of minutes" : "leap of hours");
    loop.skip(ms);
    leapAgain(world, { everyMs, msMax }, random);
  });
}
