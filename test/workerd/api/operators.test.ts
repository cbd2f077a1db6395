// What operators see of what was slow: real objects, and the replies as the contract has them.

import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { slowLogSchema } from "../../../worker/admin/admin-schemas.ts";
import { TOKEN } from "../replica/cluster.ts";
import { call, ignore, jsonOf, untilStarted } from "./edge.ts";

afterEach(async () => {
  await reset();
});

describe("GET /admin/v1/slow-log", () => {
  test("merges what this isolate and every replica have", async () => {
    await untilStarted();
    // With a threshold of 1 ms the first write is slow: it waits for an election.
    await ignore(await call("PUT", "/v1/kv/a%3Cb%3E", { body: "v", headers: { "Halo-Namespace": "space" } }));
    const { entries, unanswered } = slowLogSchema.parse(await jsonOf(await call("GET", "/admin/v1/slow-log")));
    const of = (replica: RegExp) => entries.filter((entry) => entry.key === "a<b>" && replica.test(entry.replica));
    expect(of(/^edge$/)).toMatchObject([{ operation: "putValue", namespace: "space", status: "201" }]);
    // A replica that has redirected the write may have been slow too.
    const applied = of(/:r\d:/).filter(({ status }) => status === "ok");
    expect(applied).toMatchObject([{ operation: "put", namespace: "space" }]);
    expect(unanswered).toEqual([]);
    const ages = entries.map(({ recordedAt }) => recordedAt);
    expect(ages).toEqual(ages.toSorted((left, right) => right - left));
    const limited = await jsonOf<{ entries: unknown[] }>(await call("GET", "/admin/v1/slow-log?limit=1"));
    expect(limited.entries).toHaveLength(1);
  });

  test("is for administrators, within a limit", async () => {
    expect(await jsonOf(await call("GET", "/admin/v1/slow-log?limit=1001"), 400)).toMatchObject({
      type: "/problems/malformed-query",
    });
    const wrong = await call("GET", "/admin/v1/slow-log", { headers: { Authorization: `Bearer ${TOKEN}x` } });
    expect(await jsonOf(wrong, 401)).toMatchObject({ type: "/problems/unauthorized" });
  });
});
