// A small site on the simulated platform, with periodic compaction and without it.

import type { HealthCheckRecord } from "../../durable/wire/health-protocol.ts";
import { Deployment } from "../../test/support/platform/deployment.ts";
import { Infrastructure, STEADY_PROFILE } from "../../test/support/platform/infrastructure.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";
import { DAY_MS, HOUR_MS } from "../autopilot/scenario.ts";
import { type Findings, found } from "../harness/targets.ts";
import { dollars, type Usage, usageOf } from "../trickle/bill.ts";

const KEYS = 1_000;
const VALUE_BYTES = 1_000;
/** The days before the measured month. The first compaction begins after them. */
const WARMUP_DAYS = 6;
const MONTH_DAYS = 30;

export async function measureQuietSite(): Promise<Findings> {
  const [compacted, plain] = [await month(true), await month(false)];
  if (compacted.collections === 0 || plain.collections > 0) throw new Error("only one of the runs must compact");
  const note = `${compacted.rows} against ${plain.rows}, with ${compacted.collections} collections`;
  return {
    quiet_rows: found(compacted.rows - plain.rows, note),
    quiet_dollars: found(compacted.dollars - plain.dollars, "rows, calls and duration"),
  };
}

/** Each hour has one overwrite, one read and one health check. */
async function month(compacts: boolean) {
  const time = new VirtualTime();
  const uninstall = time.install(1);
  const deployment = new Deployment(time, { HALO_SHARDS: "1" }, new Infrastructure(time, { profile: STEADY_PROFILE }));
  const collectedAt = new Set<number>();
  let hour = 0;
  deployment.onCall = ({ method, args }) => {
    if (method === "compact" && (args[1] as { kind: string }).kind === "collect") collectedAt.add(hour);
    // Without its record, the health check forgets since when the shard has had data. So the shard is never due.
    if (method === "noteHealthCheck" && !compacts)
      delete (args[0] as { -readonly [F in keyof HealthCheckRecord]?: unknown }).compaction;
  };
  try {
    const halo = deployment.client();
    const textOf = (write: number) => `${write}`.padEnd(VALUE_BYTES, ".");
    for (let key = 0; key < KEYS; key++) await halo.set(`page/${key}`, textOf(key));
    const pass = async (days: number): Promise<Usage> => {
      for (const end = hour + (days * DAY_MS) / HOUR_MS; hour < end; hour++) {
        const [key, value] = [`page/${hour % KEYS}`, textOf(KEYS + hour)];
        await halo.set(key, value);
        if ((await halo.get(key)) !== value) throw new Error(`${key} has a wrong value`);
        await deployment.cron();
        await time.pass(HOUR_MS);
      }
      return usageOf(deployment);
    };
    const [before, after] = [await pass(WARMUP_DAYS), await pass(MONTH_DAYS)];
    const cost = dollars(after, 0) - dollars(before, 0);
    return { rows: after.rows - before.rows, dollars: cost, collections: collectedAt.size };
  } finally {
    deployment.close();
    uninstall();
  }
}
