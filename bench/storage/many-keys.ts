// Compares a shard that has many keys with one that has few, in workerd.

import { until } from "../../tools/local/until.ts";
import { interleave, p99, rps } from "../harness/contender.ts";
import type { Stage } from "../harness/stage.ts";
import { type Findings, found } from "../harness/targets.ts";
import { DATA } from "../mixes/catalogue.ts";
import { firstGetWithFullLogMs, measureWakes } from "./wake.ts";

export const FEW_KEYS = 10_000;
const MERGES_MS_MAX = 300_000;
const RUN = { seconds: 2.5, warmupSeconds: 0.5 };
/** Turns off the standby, because shipping the log to it would wake the group just before some of the requests. */
const WITHOUT_STANDBY = { vars: { HALO_STANDBY: "off" } };

export async function measureManyKeys(stage: Stage, manyKeys: number, rounds: number): Promise<Findings> {
  const few = await stage.ownHalo("few-keys", WITHOUT_STANDBY);
  const wakes = await measureWakes(few, rounds);
  const many = await stage.ownHalo("many-keys", WITHOUT_STANDBY);
  const contenders = [];
  for (const operation of ["get", "put"] as const) {
    for (const [name, keys, system] of [
      ["few", FEW_KEYS, few],
      ["many", manyKeys, many],
    ] as const) {
      // Reads and writes have separate keys, so each gets half of them.
      const spec = { id: `${name}_${operation}`, title: `${operation}, ${name} keys`, keys: Math.ceil(keys / 2) };
      contenders.push(await stage.mix({ ...DATA, ...spec, operations: { [operation]: 1 } }, system));
    }
  }
  const isMerged = async () => (await many.replicas()).every(({ isCheckpointing }) => !isCheckpointing);
  await until("the merges of the load have ended", isMerged, { timeoutMs: MERGES_MS_MAX, everyMs: 500 });
  const laps = await interleave(contenders, { ...RUN, rounds }, stage);
  return {
    ...wakes,
    many_keys_get: laps.finding("many_get", "few_get", rps),
    many_keys_put: laps.finding("many_put", "few_put", rps),
    many_keys_put_p99: { value: laps.spread("many_put", p99) },
    many_keys_wake: found(await firstGetWithFullLogMs(many)),
  };
}
