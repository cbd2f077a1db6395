// How the Worker creates its stubs: where the Directory lives, and which calls the runtime may retry.

import { expect, test } from "vitest";
import { text } from "../../client/index.ts";
import { ORIGIN, TOKEN } from "../support/platform/deployment.ts";
import { withCluster } from "../support/platform/fixture.ts";

const AUTHORIZED = { Authorization: `Bearer ${TOKEN}` };
const ONE_SHARD = { HALO_SHARDS: "1", HALO_STANDBY: "off" };

test.each([
  [{ HALO_HOME: "enam" }, "enam"],
  [{ HALO_REGIONS: "apac" }, "apac"],
])("with %o the Directory lives in %s, even if its first caller is elsewhere", (variables, region) =>
  withCluster({ ...ONE_SHARD, ...variables }, async ({ deployment }) => {
    await deployment.fetch(`${ORIGIN}/admin/v1/topology`, { headers: AUTHORIZED }, "oc");
    expect(deployment.objects.get("halo:halo:directory")?.region).toBe(region);
  }),
);

test.each([
  ["1", true],
  ["3", false],
])("with %s voters, the runtime retries the calls of the edge: %s", (voters, isRetried) =>
  withCluster({ ...ONE_SHARD, HALO_REPLICAS: voters }, async ({ deployment, halo }) => {
    const seen = new Set<boolean>();
    deployment.onCall = (call) => call.method === "ask" && seen.add(call.isRetried);
    await halo.set("k", "v", text);
    await halo.get("k", text);
    expect([...seen]).toEqual([isRetried]);
  }),
);

test.each([new Error("connection refused"), Object.assign(new Error("overloaded"), { overloaded: true })])(
  "race: a write whose last retry ends with %s may have been applied by an earlier one",
  (error) =>
    withCluster({ ...ONE_SHARD, HALO_REPLICAS: "1" }, async ({ deployment, halo }) => {
      await halo.increment("n");
      let calls = 0;
      deployment.onCall = ({ method }) => {
        if (method === "ask" && ++calls === 1) throw error;
      };
      const once = deployment.client({ retry: { attemptsMax: 1 }, idempotency: false });
      await expect(once.increment("n")).rejects.toMatchObject({ slug: "unknown-outcome" });
      expect(calls).toBe(1);
    }),
);
