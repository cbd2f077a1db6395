// A cluster is resized to 16 shards, and then gets no requests.

import { target } from "../harness/targets.ts";
import { DAY_MS, HOUR_MS, onPlatform, type Scenario, sizeOf } from "./scenario.ts";

const DAYS_MAX = 7;

export const idle: Scenario = {
  targets: [target("idle.days_to_one_shard", "idle at 16 shards: days until one is left", { most: 5 }, "")],
  run: ({ seed }) =>
    onPlatform(
      seed,
      {},
      async (stage) => {
        const { ledger, operator, time } = stage;
        for (let written = 0; written < 100; written++) await ledger.write();
        await operator.change({ kind: "resize", shards: 16 });
        const startedAt = time.nowMs;
        const days = () => (time.nowMs - startedAt) / DAY_MS;
        while ((await operator.published()).shards.length > 1 && days() < DAYS_MAX) await time.pass(HOUR_MS / 2);
        return { days_to_one_shard: days(), ...sizeOf(stage) };
      },
      { cronMs: HOUR_MS },
    ),
};
