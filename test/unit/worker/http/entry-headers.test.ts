import { expect, test } from "vitest";
import { entryHeaders } from "../../../../worker/http/entry-headers.ts";

test.for([
  [undefined, "2"],
  [999, "2"],
  [60_000, "62"],
  [1_000, "3"],
])("Age is what a replica would state: for a near cache entry of %s ms, it is %s", ([ageMs, age]) => {
  const entry = { version: 1, contentType: "text/plain", size: 0, modifiedMs: 1_000 };
  const from = { shard: 0, replica: 0, role: "leader", term: 1, index: 1 } as const;
  const answer = {
    entry,
    level: "eventual",
    clockMs: 3_000,
    from,
    hit: ageMs === undefined ? undefined : ({ tier: "isolate", ageMs: Number(ageMs) } as const),
  } as const;
  expect(entryHeaders(answer).Age).toBe(age);
});
