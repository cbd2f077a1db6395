// A scheduled job on a quiet site. Each run makes the data of the previous one dead, and the shard must give that space back.

import { bytes, type Halo } from "../../../../client/index.ts";
import type { Site } from "./site.ts";
import { DEAD_DATA, PARTS_GRACE_MS } from "./tolerances.ts";

const RUNS = 7;
const RUN_BYTES = 1_050_000;

export async function runJob(site: Site): Promise<void> {
  const { random, world } = site;
  const space = { ...site.space, namespace: "job" };
  const pauseMs = PARTS_GRACE_MS * random.pick([2, 6, 144]);
  const ending = random.pick(["replace", "delete", "expire", "purge"]);
  // A smaller value that is replaced or deleted leaves nothing behind.
  const count = ending === "expire" || ending === "purge" ? random.pick([1, 5]) : 1;
  // The hash tag keeps all values in one shard.
  const keyOf = (run: number, at = 0) => `{job}${ending === "replace" ? 0 : run}-${at}`;
  const send = <T>(label: string, call: (halo: Halo) => Promise<T>) => site.request({ label, space }, call);
  const value = new Uint8Array(RUN_BYTES / count);
  const lifetime = ending === "expire" ? { ttlMs: pauseMs / 2 } : {};
  world.note("phase", `a job with ${count} values to ${ending} every ${pauseMs} ms`);
  for (let run = 0; run < RUNS; run++) {
    await world.sleep(pauseMs);
    if (ending === "purge") await send("purge all", (halo) => halo.purge({ all: true }));
    for (let at = 0; at < count; at++)
      await send(`set ${keyOf(run, at)}`, (halo) => halo.set(keyOf(run, at), value, bytes, lifetime));
    if (ending === "delete") await send(`delete ${keyOf(run - 1)}`, (halo) => halo.delete(keyOf(run - 1)));
  }
  const last = keyOf(RUNS - 1);
  const { call } = await send(
    `get ${last}`,
    async (halo) => (await halo.get(last, bytes, { consistency: "strong" }))?.length,
  );
  site.check("calm: a live value is found", call.value === value.length, call);
  const used = await send("the bytes of the largest shard", async () => {
    const { shards } = JSON.parse((await world.admin(space.home, "cluster")).text) as { shards: { bytes: number }[] };
    return Math.max(...shards.map((shard) => shard.bytes));
  });
  // The last run is live, and the one before it is recent.
  const bytesMax = DEAD_DATA.factor * 2 * RUN_BYTES + DEAD_DATA.bytes;
  const usedBytes = used.call.value ?? 0;
  site.check("calm: dead data stays bounded", usedBytes >= RUN_BYTES && usedBytes <= bytesMax, used.call);
}
