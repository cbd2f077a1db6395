// The last quarter of a container's volume is for kept data. A transaction that writes kept data may use it, whichever
// shards its evictable values belong to.

import { expect, test } from "vitest";
import { op, text } from "../../../client/index.ts";
import { withCluster } from "../../support/platform/fixture.ts";

const EVICTABLE = { evictable: true };

test("on a volume that is 76% full, a transaction over several shards needs one kept value", () =>
  withCluster({ HALO_SHARDS: "2", HALO_REPLICAS: "1", HALO_STANDBY: "off" }, async ({ deployment, halo }) => {
    deployment.volumeShare = () => 0.76;
    deployment.deploy();
    for (let at = 0; at < 8; at++) {
      const [order, summary] = [op.set(`order:${at}`, "paid", text), op.set(`summary:${at}`, "1", text, EVICTABLE)];
      await halo.transaction({ onSuccess: [order, summary] });
      await halo.transaction({ onSuccess: [summary, order] });
      for (const first of [op.set(`page:${at}`, "cached", text, EVICTABLE), op.delete(`order:${at}`)])
        await expect(halo.transaction({ onSuccess: [first, summary] })).rejects.toMatchObject({ status: 507 });
      expect(await halo.get(`order:${at}`, text)).toBe("paid");
    }
  }));
