import {
  defineCloudflareConfig,
  getCloudflareContext,
} from "@opennextjs/cloudflare";
import prerendered from "@opennextjs/cloudflare/overrides/incremental-cache/static-assets-incremental-cache";
import queue from "@opennextjs/cloudflare/overrides/queue/memory-queue";
import { Halo } from "halo-cache";
import { haloIncrementalCache, haloTagCache } from "halo-cache/opennext";

const haloIn = (namespace: string) => () => {
  const { env } = getCloudflareContext();
  return new Halo({ binding: env.HALO, namespace });
};

export default defineCloudflareConfig({
  incrementalCache: haloIncrementalCache({ halo: haloIn("next"), prerendered }),
  tagCache: haloTagCache({ halo: haloIn("next-tags") }),
  queue,
});
