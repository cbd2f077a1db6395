// Compares the paths with the bare runtime in a closed loop. Most required values (bars) are here.

import { type Contender, interleave, type Laps, rps } from "../../harness/contender.ts";
import { ratioSpread, round, spread } from "../../harness/statistics.ts";
import { bar, type Finding } from "../../harness/targets.ts";
import { BATCH_GET, BATCH_KEYS, MIX_95_5, ZIPF_GET, ZIPF_PUT } from "../../mixes/catalogue.ts";
import type { Part } from "../part.ts";

const MANY_CONNECTIONS = 256;
const READ_SHARE = 0.95;
const CONTENDERS = 17;

export const throughput: Part = {
  id: "throughput",
  title: "the paths beside the bare runtime",
  bars: [
    bar("near_cache_hit_vs_constant", "NearCache hit ÷ constant Worker", { least: 0.9 }),
    bar("strong_get_vs_bare_read", "strong GET ÷ bare Map read in an object", { least: 0.95 }),
    bar("follower_get_vs_bare_read", "eventual GET ÷ bare Map read in an object", { least: 0.95 }),
    bar("put_vs_bare_row_write", "PUT, 3 replicas ÷ one unreplicated row", { least: 1.3 }),
    bar("put_vs_naive", "PUT, 3 replicas ÷ naive replication", { least: 4 }),
    bar("put_256_vs_put", "PUT at 256 connections ÷ at 32", { least: 2 }),
    bar("mix_95_5_vs_parts", "95/5 mix ÷ weighted sum of its parts", { least: 0.9 }),
    bar("batch_get_vs_single", "keys/s in batches of 50 ÷ single GETs", { least: 12 }),
  ],
  estimate: ({ rounds, seconds, warmupSeconds }) => 40 + CONTENDERS * rounds * (seconds + warmupSeconds),
  async run(stage, size) {
    const halo = await stage.system("halo-1x3");
    const [nearCache, nearCacheShare] = tallied(await stage.path("near_cache_hit"), "nearCache=");
    const [eventual, followerShare] = tallied(await stage.path("eventual_get"), "role=follower");
    const contenders = [
      await stage.path("constant"),
      nearCache,
      await stage.path("constant_headers"),
      await stage.path("bare_read"),
      await stage.path("strong_get"),
      eventual,
      await stage.path("bare_row_write"),
      await stage.path("put"),
      await stage.path("naive_put"),
      await stage.path("put", { id: "put_256", connections: MANY_CONNECTIONS }),
    ];
    for (const spec of [ZIPF_GET, ZIPF_PUT, MIX_95_5, BATCH_GET]) contenders.push(await stage.mix(spec, halo));
    for (const id of ["strong_get_4_shards", "put_4_shards", "object_constant"]) contenders.push(await stage.path(id));
    const laps = await interleave(contenders, size, stage);
    // Shows what headers cost a Worker that only returns a constant.
    const headers = laps.spread("constant_headers", rps).median / laps.spread("constant", rps).median;
    const nearCacheNote = `${percent(nearCacheShare())} of the reads from NearCache; a constant with the same headers ${headers.toFixed(2)} ×`;
    return {
      figures: { paths: laps.summary(), near_cache_share: nearCacheShare(), follower_share: followerShare() },
      findings: {
        near_cache_hit_vs_constant: laps.finding("near_cache_hit", "constant", rps, nearCacheNote),
        strong_get_vs_bare_read: laps.finding("strong_get", "bare_read", rps),
        follower_get_vs_bare_read: laps.finding(
          "eventual_get",
          "bare_read",
          rps,
          `${percent(followerShare())} by followers`,
        ),
        put_vs_bare_row_write: laps.finding("put", "bare_row_write", rps),
        put_vs_naive: laps.finding("put", "naive_put", rps),
        put_256_vs_put: laps.finding("put_256", "put", rps),
        mix_95_5_vs_parts: mixAgainstParts(laps),
        batch_get_vs_single: batchAgainstSingle(laps),
      },
    };
  },
};

/**
 * Compares the rate of the mix with the weighted mean of the rates of its parts, as its bar requires. This mean is
 * slightly more than the parts would reach one after another.
 */
function mixAgainstParts(laps: Laps): Finding {
  const [gets, puts] = [laps.figures(ZIPF_GET.id, rps), laps.figures(ZIPF_PUT.id, rps)];
  const parts = gets.map((rate, at) => READ_SHARE * rate + (1 - READ_SHARE) * (puts[at] ?? Number.NaN));
  return { value: spread(laps.figures(MIX_95_5.id, rps).map((rate, at) => rate / (parts[at] ?? Number.NaN))) };
}

function batchAgainstSingle(laps: Laps): Finding {
  const keys = laps.figures(BATCH_GET.id, rps).map((rate) => rate * BATCH_KEYS);
  return { value: ratioSpread(keys, laps.figures("strong_get", rps)) };
}

/**
 * Adds a counter to the contender, for replies whose `Halo-Served-By` contains `words`. Returns the contender, and a
 * function that returns the share of these replies so far.
 */
function tallied(contender: Contender, words: string): readonly [Contender, () => number] {
  let [all, served] = [0, 0];
  const workload: Contender["workload"] = () => {
    const inner = contender.workload();
    return {
      ...inner,
      check(request, reply, lane) {
        all += 1;
        if (reply.header("halo-served-by")?.includes(words)) served += 1;
        return inner.check(request, reply, lane);
      },
    };
  };
  return [{ ...contender, workload }, () => round(served / Math.max(1, all))];
}

function percent(share: number): string {
  return `${(share * 100).toFixed(0)} %`;
}
