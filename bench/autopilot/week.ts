// A week with a peak of 1,000 requests a second on each day, and a request every hour in between. After each peak,
// one key gets 800 increments a second.

import { target } from "../harness/targets.ts";
import { Application } from "./application.ts";
import { DAY_MS, HOUR_MS, onPlatform, type Scenario, sizeOf } from "./scenario.ts";

const PEAK_SECONDS = 60;

export const week: Scenario = {
  targets: [target("week.resizes_after_day_one", "daily peaks and a hot key: resizes after day one", { most: 0 }, "")],
  run: ({ seed, scale }) =>
    onPlatform(
      seed,
      {},
      async (stage) => {
        const { ledger, time } = stage;
        const application = await Application.start(stage, scale);
        const startedAt = time.nowMs;
        let onDayOne = 0;
        for (let day = 1; day <= 7; day++) {
          await application.run(PEAK_SECONDS, (second) => 1_000 * Math.sin((Math.PI * (second + 0.5)) / PEAK_SECONDS));
          await application.run(10, () => 900, { hotShare: 8 / 9 });
          while (time.nowMs < startedAt + day * DAY_MS) {
            await ledger.write();
            await time.pass(HOUR_MS);
          }
          if (day === 1) onDayOne = sizeOf(stage).resizes;
        }
        const size = sizeOf(stage);
        return { resizes_after_day_one: size.resizes - onDayOne, ...size };
      },
      { cronMs: HOUR_MS },
    ),
};
