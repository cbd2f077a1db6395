// `npm run bench -- million`: loads a million keys of 100 bytes into the default cluster, reads them back, kills every
// process with -9, and reads them again. It measures how long each shard takes to answer its first read after a cold
// start. Exit status 0: every value was there both times, and every first read came in time.

import { slotOf } from "../../routing/slots.ts";
import { buildTopology } from "../../routing/topology/topology.ts";
import { clusterConfig } from "../../tools/local/cluster-options.ts";
import { newToken } from "../../tools/local/token.ts";
import { VALUE_BYTES } from "../data-set.ts";
import { amount, command, DIR, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { factsOf } from "../harness/environment.ts";
import { retryingFetch } from "../harness/patient-fetch.ts";
import { onStage } from "../harness/stage.ts";
import type { Halo } from "../harness/system.ts";
import { ZIPF_GET } from "../mixes/catalogue.ts";
import { pathOf } from "../mixes/dialect.ts";
import { Mix } from "../mixes/mix.ts";

const OPTIONS = {
  keys: whole(1_000_000, `keys of ${VALUE_BYTES} bytes`),
  shards: whole(4, "shards, each with 3 replicas"),
  firstReadMs: amount(1_000, "limit for the first read after a cold start"),
  dir: DIR,
  json: JSON_FILE,
};

export const million = command("million", OPTIONS, async ({ keys, shards, firstReadMs, dir, json }) =>
  onStage(dir, async (stage) => {
    const facts = factsOf(stage.directory);
    const mix = new Mix({ ...ZIPF_GET, id: "million", keys });
    const options = { shards, token: newToken() };
    let halo = await stage.ownHalo("million", options);
    await mix.load(halo);
    await mix.readBack(halo);
    const first_read_ms: number[] = [];
    // Restarts the cluster once for each shard. All replicas share a thread here, so their wake-ups would delay each
    // other.
    for (const key of firstKeyOfEachShard(mix, shards)) {
      await halo.kill();
      halo = await stage.ownHalo("million", options);
      const startMs = performance.now();
      await readOne(halo, mix, key);
      first_read_ms.push(Math.round(performance.now() - startMs));
    }
    await mix.readBack(halo);
    writeJson(json, { keys, first_read_ms, ...facts });
    console.log(`${keys} keys of ${VALUE_BYTES} bytes on 3 replicas: all there, before and after kill -9`);
    console.log(`first read of each shard from cold: ${first_read_ms.join(", ")} ms`);
    return first_read_ms.every((ms) => ms < firstReadMs) ? 0 : 1;
  }),
);

/**
 * Reads one key at the level `eventual`. Any replica may answer from its own data, so this does not wait for an
 * election.
 */
async function readOne({ url, target }: Halo, mix: Mix, key: number): Promise<void> {
  const headers = { ...target.headers, "Halo-Consistency": "eventual" };
  const response = await retryingFetch(`${url}${pathOf(mix.nameOf(key))}`, { headers });
  const text = await response.text();
  const complaint = response.ok ? mix.complaintAbout(key, text) : `${response.status} ${text}`;
  if (complaint !== undefined) throw new Error(`${mix.nameOf(key)}: ${complaint}`);
}

/** Returns one key of each shard, by the topology that a new deployment computes. */
function firstKeyOfEachShard(mix: Mix, shards: number): readonly number[] {
  const { slots } = buildTopology(clusterConfig({ shards }).cluster);
  const found = new Map<number, number>();
  for (let key = 0; key < mix.spec.keys && found.size < shards; key++) {
    const shard = slots[slotOf(mix.nameOf(key))] ?? 0;
    if (!found.has(shard)) found.set(shard, key);
  }
  return [...found.values()];
}
