// The load of a cluster with one shard jumps to a multiple of that shard's capacity.

import { OBJECT_CALLS_PER_SECOND } from "../../test/support/platform/capacity.ts";
import { failedShare, type Second } from "../../test/support/platform/traffic.ts";
import { noisy, target } from "../harness/targets.ts";
import { Application } from "./application.ts";
import { onPlatform, type Scenario, type Stage, sizeOf } from "./scenario.ts";

const SECONDS = 600;
/** Allows up to 256 shards, because the default maximum of 64 would hide that the autopilot adds too many. */
const WIDE_RANGE = { HALO_SHARDS: "1-256" };

export const step3: Scenario = {
  targets: [target("step3.recovered_s", "step to 3 × capacity: seconds until under 1% fail", { most: 20 }, "")].map(
    noisy,
  ),
  run: step(3),
};

export const step10: Scenario = {
  targets: [
    target("step10.recovered_s", "step to 10 × capacity: seconds until under 1% fail", { most: 30 }, ""),
    target("step10.shards", "step to 10 × capacity: shards once the cluster is steady", { most: 100 }, ""),
  ].map(noisy),
  run: step(10),
};

function step(factor: number): Scenario["run"] {
  return ({ seed, scale, steadySeconds }) =>
    onPlatform(seed, WIDE_RANGE, async (stage) => {
      const application = await Application.start(stage, scale);
      return measureStep(stage, application, factor, steadySeconds);
    });
}

/** Sends a light load, and then `factor` times the capacity of one shard until the cluster is steady. */
export async function measureStep(stage: Stage, application: Application, factor: number, steadySeconds: number) {
  await application.run(10, () => 100);
  let [resizes, resizedAtSecond] = [0, 0];
  const isOver = (counts: readonly Second[]) => {
    if (sizeOf(stage).resizes > resizes) [resizes, resizedAtSecond] = [sizeOf(stage).resizes, counts.length];
    return counts.length - Math.max(resizedAtSecond, recoverySeconds(counts)) >= steadySeconds;
  };
  const counts = await application.run(SECONDS, () => factor * OBJECT_CALLS_PER_SECOND, { isOver });
  return { recovered_s: recoverySeconds(counts), seconds: counts.length, ...sizeOf(stage) };
}

/** Returns the number of seconds until the end of the last second in which 1% or more of the requests failed. */
function recoverySeconds(counts: readonly Second[]): number {
  return counts.findLastIndex((count) => failedShare([count]) >= 0.01) + 1;
}
