// The load jumps to three times a shard's capacity, as in step.ts. Here it comes from many isolates, the shard holds
// 250 MB, and sending bytes takes time. Neither the data nor the bandwidth is scaled.

import { bytes } from "../../client/index.ts";
import { STEADY_PROFILE } from "../../test/support/platform/infrastructure.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";
import { figure, noisy } from "../harness/targets.ts";
import { Application } from "./application.ts";
import { onPlatform, type Scenario, type Stage, sizeOf } from "./scenario.ts";
import { measureStep } from "./step.ts";

const FACTOR = 3;
const ISOLATES = 1_600;
const VALUES = 1_000;
const VALUE_BYTES = 250_000;
/** The pause between the writes that fill the shard. It keeps their rate below the threshold for growth. */
const WRITE_PAUSE_MS = 200;
/** Time between the last value and the load, so that the standby has its copy. */
const REST_MS = 120_000;
const PROFILE = { ...STEADY_PROFILE, bytesPerSecond: profileNamed("paid").bytesPerSecond };

export const wellFilled: Scenario = {
  targets: [
    noisy(
      figure(
        "well_filled.recovered_s",
        "step to 3 × capacity, 250 MB, 1,600 isolates: seconds until under 1% fail",
        "",
      ),
    ),
  ],
  async run({ seed, scale, steadySeconds }) {
    let lost = 0;
    const run = async (stage: Stage) => {
      const { deployment, operator, time } = stage;
      const application = await Application.start(stage, scale, ISOLATES);
      const halo = deployment.client({ namespace: "stock" });
      for (let at = 0; at < VALUES; at++) {
        await halo.set(`item:${at}`, new Uint8Array(VALUE_BYTES).fill(at), bytes);
        await time.pass(WRITE_PAUSE_MS);
      }
      await time.pass(REST_MS);
      if (sizeOf(stage).resizes > 0) throw new Error("the cluster grew before the step");
      const figures = await measureStep(stage, application, FACTOR, steadySeconds);
      await operator.untilSettled();
      lost = Math.abs(VALUES - (await halo.count()));
      return figures;
    };
    const { figures, acknowledgedLost } = await onPlatform(seed, {}, run, { profile: PROFILE });
    return { figures, acknowledgedLost: acknowledgedLost + lost };
  },
};
