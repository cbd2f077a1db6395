// What a caller that exceeds its rate limit costs.

import { expect, test } from "vitest";
import { withCluster } from "../support/platform/fixture.ts";

const HOUR_MS = 3_600_000;

test.for(["sliding_window", "token_bucket"] as const)("a flood makes no call to an object, with %s", (algorithm) =>
  withCluster({}, async ({ halo, deployment, time }) => {
    const take = () => halo.rateLimit("ip", { limit: 1, windowMs: HOUR_MS, algorithm });
    expect([(await take()).allowed, (await take()).allowed]).toEqual([true, false]);
    // The group becomes quiescent, and must stay so.
    await time.pass(HOUR_MS / 2);
    let calls = 0;
    deployment.onCall = () => calls++;
    const flood = await Promise.all(Array.from({ length: 200 }, take));
    expect([flood.filter(({ allowed }) => allowed).length, calls]).toEqual([0, 0]);
    await time.pass(flood[0]?.retryAfterMs ?? 0);
    expect((await take()).allowed).toBe(true);
    expect(calls).toBeGreaterThan(0);
  }),
);
