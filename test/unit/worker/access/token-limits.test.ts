// Rate limits of single tokens.

import { describe, expect, test } from "vitest";
import { NO_NAMESPACES } from "../../../../settings/namespace-settings.ts";
import { principalWith } from "../../../../settings/principal.ts";
import { readSetting } from "../../../../settings/read.ts";
import { TokenLimits } from "../../../../worker/auth/token-limits.ts";
import { setUp } from "../fake-edge.ts";
import { from, readOk } from "../fake-world.ts";
import { bearer, scoped, tokensVariable } from "./tokens.ts";

/** How many of 20 requests pass at each of these times. */
function passing(ratePerSecond: number, timesMs: readonly number[]): number[] {
  const principal = principalWith({ id: "token:t", kind: "token", scopes: ["read"] }, NO_NAMESPACES);
  const limits = new TokenLimits();
  const passes = (nowMs: number) => limits.take({ principal, sha256: "", ratePerSecond }, nowMs) === undefined;
  return timesMs.map((nowMs) => Array<number>(20).fill(nowMs).filter(passes).length);
}

describe("a rate", () => {
  test("allows one second's worth at once, then the rate", () => {
    expect(passing(5, [0, 400, 60_400])).toEqual([5, 2, 5]);
  });

  test("of less than one a second still allows single requests", () => {
    expect(passing(0.5, [0, 1_999, 2_000])).toEqual([1, 0, 1]);
  });

  test("allows a request that has waited exactly for Retry-After", () => {
    const principal = principalWith({ id: "token:t", kind: "token", scopes: ["read"] }, NO_NAMESPACES);
    for (let seconds = 2; seconds <= 120; seconds++) {
      const limits = new TokenLimits();
      const take = (nowMs: number) => limits.take({ principal, sha256: "", ratePerSecond: 1 / seconds }, nowMs);
      take(0);
      const waitMs = 1_000 * Number(take(1_000)?.headers["Retry-After"]);
      expect(take(1_000 + waitMs), `one in ${seconds} s`).toBeUndefined();
    }
  });

  test("is not reduced by a clock that is set back", () => {
    expect(passing(1, [60_000, 0, 1_000])).toEqual([1, 0, 1]);
  });
});

test("a token's entry with an unknown limit is refused", () => {
  const entry = { id: "t", sha256: "0".repeat(64), scopes: ["read"] };
  const isValid = (limit: object) => readSetting("HALO_TOKENS", JSON.stringify([{ ...entry, ...limit }])).ok;
  expect([{ ratePerSecond: 5 }, { quotaPerDay: 5 }].map(isValid)).toEqual([true, false]);
});

test("too many requests get 429 with Retry-After and the RateLimit fields, and nothing is done", async () => {
  const token = scoped("slow", { scopes: ["read"], ratePerSecond: 1 });
  const { call, port } = setUp(tokensVariable(token));
  port.onRead = () => readOk(from(0));
  expect((await call("GET", "/v1/kv/k", bearer(token.token))).status).toBe(404);
  const reply = await call("GET", "/v1/kv/k", bearer(token.token));
  expect([reply.status, ((await reply.json()) as { type: string }).type]).toEqual([429, "/problems/rate-limited"]);
  expect(Object.fromEntries(reply.headers)).toMatchObject({
    "retry-after": "1",
    ratelimit: '"rate";r=0;t=1',
    "ratelimit-policy": '"rate";q=1;w=1',
  });
  expect(port.calls).toHaveLength(1);
});

test("two entries of one id share one rate while the token is being replaced", async () => {
  const [old, young] = ["o", "y"].map((char) => scoped("app", { scopes: ["read"], ratePerSecond: 1 }, char.repeat(32)));
  if (old === undefined || young === undefined) throw new Error("two were made");
  const { call, port } = setUp(tokensVariable(old, young));
  port.onRead = () => readOk(from(0));
  expect((await call("GET", "/v1/kv/k", bearer(old.token))).status).toBe(404);
  expect((await call("GET", "/v1/kv/k", bearer(young.token))).status).toBe(429);
});
