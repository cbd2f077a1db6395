// The step to three times the capacity, from five times as many isolates. The cluster does not recover under this load,
// so the scenario ends soon after the time that `step3` allows.

import { OBJECT_CALLS_PER_SECOND } from "../../test/support/platform/capacity.ts";
import { failedShare } from "../../test/support/platform/traffic.ts";
import { target } from "../harness/targets.ts";
import { Application } from "./application.ts";
import { onPlatform, type Scenario, sizeOf } from "./scenario.ts";

const ISOLATES = 200;
const ALLOWED_SECONDS = 20;
const COUNTED_SECONDS = 4;
/** Time without load, in which the queues drain, so that the ledger can be read. */
const DRAIN_MS = 60_000;

export const manyIsolates: Scenario = {
  targets: [
    target(
      "many_isolates.failed_share",
      "step to 3 × capacity, 200 isolates: failed share after 20 s",
      { most: 0.01 },
      "",
      "Each isolate limits only its own calls, so together they fill the queues of all voters, and no slot moves. " +
        "No remedy was tried.",
    ),
  ],
  run: ({ seed, scale }) =>
    onPlatform(seed, {}, async (stage) => {
      const application = await Application.start(stage, scale, ISOLATES);
      await application.run(10, () => 100);
      const counts = await application.run(ALLOWED_SECONDS + COUNTED_SECONDS, () => 3 * OBJECT_CALLS_PER_SECOND);
      await stage.time.pass(DRAIN_MS);
      return { failed_share: failedShare(counts.slice(ALLOWED_SECONDS)), ...sizeOf(stage) };
    }),
};
