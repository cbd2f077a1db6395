// After an export and an import, exact tags stay exact, and other tags go on ignoring case.

import { expect, test } from "vitest";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { collect } from "../../support/collect.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };

test.for([
  ["small values", "x"],
  ["values in parts", "x".repeat(PART_BYTES_MAX + 1)],
] as const)("a purge matches the tags of restored %s as it did before the export", async ([, value]) => {
  const file = await withCluster(SMALL, async ({ deployment, halo, operator }) => {
    await halo.set("upper", value, { tags: ["Ada"] });
    await halo.set("lower", value, { tags: ["ada"] });
    await halo.set("both", value, { tags: ["Ada", "ADA"] });
    await halo.set("cached", value, { tags: ["Ada"], evictable: true });
    const headers = { Authorization: `Bearer ${TOKEN}`, "Cache-Tag": "Ada" };
    await deployment.fetch(`${ORIGIN}/v1/kv/page`, { method: "PUT", headers, body: value });
    return operator.export();
  });
  await withCluster(SMALL, async ({ halo, operator }) => {
    const keysAfterPurge = async (tag: string) => {
      await halo.purge({ tags: [tag] });
      return collect(halo.scan(), ({ key }) => key);
    };
    expect(await operator.import(file, { includesEvictable: true })).toMatchObject({ stored: 5 });
    expect(await keysAfterPurge("aDa")).toEqual(["both", "lower", "upper"]);
    expect(await keysAfterPurge("ada")).toEqual(["both", "upper"]);
    expect(await keysAfterPurge("ADA")).toEqual(["upper"]);
    expect(await keysAfterPurge("Ada")).toEqual([]);
  });
});
