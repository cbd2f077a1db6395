// Compares the same path with many keys and with few, in two clusters of one shard each.

import { until } from "../../../tools/local/until.ts";
import { interleave, p99, rps } from "../../harness/contender.ts";
import { bar, found } from "../../harness/targets.ts";
import { ZIPF_GET } from "../../mixes/catalogue.ts";
import type { Part } from "../part.ts";
import { FIRST_GET_MS_MAX, firstGetWithFullLogMs, WITHOUT_STANDBY } from "./wake.ts";

const MERGES_MS_MAX = 300_000;
const FEW_KEYS = 10_000;
const LOADED_PER_SECOND = 2_000;
/** The p99 of a PUT to 100,000 keys if each value has a row of its own: 54 to 112 ms. */
const PUT_P99_MS_MAX = 112;

export const million: Part = {
  id: "million",
  title: "many keys against 10,000",
  bars: [
    bar("many_keys_get", "strong GET, many keys ÷ 10,000", { least: 0.85 }),
    bar("many_keys_put", "PUT, many keys ÷ 10,000", { least: 0.85 }),
    bar("many_keys_put_p99", "p99 of a PUT, many keys", { most: PUT_P99_MS_MAX }, "ms"),
    bar("many_keys_wake", "first GET of a sleeping group, many keys and a full log", { most: FIRST_GET_MS_MAX }, "ms"),
  ],
  estimate: ({ manyKeys, rounds, seconds, warmupSeconds }) =>
    90 + manyKeys / LOADED_PER_SECOND + 4 * rounds * (seconds + warmupSeconds),
  async run(stage, size) {
    const { manyKeys } = size;
    const few = await stage.ownHalo("few-keys", WITHOUT_STANDBY);
    const many = await stage.ownHalo("many-keys", WITHOUT_STANDBY);
    const contenders = [];
    for (const [operation, name] of [
      ["get", "strong GET"],
      ["put", "PUT"],
    ] as const) {
      for (const [which, all, system] of [
        ["few", FEW_KEYS, few],
        ["many", manyKeys, many],
      ] as const) {
        // Reads and writes have separate keys, so each gets half of them.
        const keys = Math.ceil(all / 2);
        const title = `${name}, ${keys.toLocaleString("en")} keys`;
        const spec = { ...ZIPF_GET, id: `${which}_keys_${operation}`, title, keys, operations: { [operation]: 1 } };
        contenders.push(await stage.mix({ ...spec, draw: "uniform" }, system));
      }
    }
    const loadedMs = performance.now();
    const isMerged = async () => (await many.replicas()).every(({ isCheckpointing }) => !isCheckpointing);
    await until("the merges of the load have ended", isMerged, { timeoutMs: MERGES_MS_MAX, everyMs: 500 });
    const mergeSeconds = Math.round((performance.now() - loadedMs) / 1_000);
    const laps = await interleave(contenders, size, stage);
    const note = `${manyKeys.toLocaleString("en")} keys, after the last ${mergeSeconds} s of the load's merges`;
    return {
      figures: { keys: manyKeys, paths: laps.summary() },
      findings: {
        many_keys_get: laps.finding("many_keys_get", "few_keys_get", rps, note),
        many_keys_put: laps.finding("many_keys_put", "few_keys_put", rps, note),
        many_keys_put_p99: { value: laps.spread("many_keys_put", p99), note },
        many_keys_wake: found(await firstGetWithFullLogMs(many), note),
      },
    };
  },
};
