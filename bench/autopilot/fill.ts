// Writes three times a shard's storage budget through `haloKV` in 50 minutes. The budget is scaled down, below the
// minimum that the settings allow.

import { haloKV } from "../../client/kv/index.ts";
import { releaseWith } from "../../test/support/platform/isolate.ts";
import { target } from "../harness/targets.ts";
import { onPlatform, type Scenario, sizeOf } from "./scenario.ts";

const BUDGET_BYTES = 8 * 1024 * 1024;
const VALUE_BYTES = 32 * 1024;
const VALUES = (3 * BUDGET_BYTES) / VALUE_BYTES;
const FILL_MS = 50 * 60_000;

const valueAt = (at: number) => String(at).padEnd(VALUE_BYTES, ".");

export const fill: Scenario = {
  targets: [target("fill.refused_full", "three budgets through `haloKV`: writes refused as full", { most: 0 }, "")],
  async run({ seed }) {
    let lost = 0;
    const outcome = await onPlatform(seed, { HALO_STORAGE_BYTES_MAX: String(BUDGET_BYTES) }, async (stage) => {
      const { deployment, time } = stage;
      const release = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", `STORAGE_BYTES_MIN = ${BUDGET_BYTES}`]);
      deployment.releaseOf = () => release;
      const replies = { refused_full: 0, refused_for_now: 0 };
      deployment.onResponse = ({ status }) => {
        if (status === 507) replies.refused_full++;
        if (status === 503) replies.refused_for_now++;
      };
      const kv = haloKV(deployment.client());
      const acknowledged: number[] = [];
      const writes: Promise<unknown>[] = [];
      for (let at = 0; at < VALUES; at++) {
        const written = kv.put(`key:${at}`, valueAt(at)).then(() => acknowledged.push(at));
        writes.push(written.catch(() => undefined));
        await time.pass(FILL_MS / VALUES);
      }
      await Promise.all(writes);
      for (const at of acknowledged) if ((await kv.get(`key:${at}`)) !== valueAt(at)) lost++;
      return { ...replies, failed: VALUES - acknowledged.length, ...sizeOf(stage) };
    });
    return { ...outcome, acknowledgedLost: lost };
  },
};
