// The client against the edge's own code, with a scripted shard behind it: what the client sends, the API accepts, and an operation
// in a batch means what it means alone.

import fc from "fast-check";
import { expect, test } from "vitest";
import { Halo, HaloInvalidRequestError, type Lifetime, op, type SetOptions, text } from "../../../client/index.ts";
import { coverageBound, scaled } from "../../support/effort.ts";
import { setUp, TOKEN } from "../worker/fake-edge.ts";
import { from, stored } from "../worker/fake-world.ts";

/** Mostly acceptable, so that not every set of options has something wrong in it. */
function mostly<T>(good: fc.Arbitrary<T>, bad: fc.Arbitrary<T>): fc.Arbitrary<T> {
  return fc.oneof({ weight: 12, arbitrary: good }, { weight: 1, arbitrary: bad });
}

const ms = mostly(
  fc.integer({ min: 1, max: 315_360_000_000 }),
  fc.constantFrom(-1, 0, 59.4, 315_360_000_001, Number.NaN),
);
const someText = fc.string({
  unit: fc.constantFrom("a", "Z", " ", ",", "%", '"', "\t", "\n", "é", "😀"),
  maxLength: 12,
});
const tag = mostly(
  fc.constantFrom("a", "b:7", "t".repeat(128)),
  fc.constantFrom("", "a,b", "a b", "é", "t".repeat(129)),
);
const extras = fc.record(
  {
    tags: mostly(fc.array(tag, { maxLength: 3 }), fc.constant(Array.from({ length: 65 }, (_, at) => `${at}`))),
    metadata: mostly(someText, fc.constantFrom("\ud800", "m".repeat(4_096), "m".repeat(4_097), "é".repeat(682))),
  },
  { requiredKeys: [] },
);
const windows = fc.record({ staleWhileRevalidateMs: ms, staleIfErrorMs: ms }, { requiredKeys: [] });
const lifetime = mostly<Lifetime>(
  fc.oneof(
    fc.record({ slidingMs: ms }),
    fc.tuple(fc.record({ ttlMs: ms }), windows).map(([end, window]) => ({ ...end, ...window })),
    fc
      .tuple(fc.record({ expiresAt: mostly(fc.date({ min: new Date(0), max: new Date(9e12) }), fc.date()) }), windows)
      .map(([end, window]) => ({ ...end, ...window })),
  ),
  fc.record({ ttlMs: ms, slidingMs: ms, staleIfErrorMs: ms }, { requiredKeys: [] }),
);
const options = fc.tuple(lifetime, extras).map(([times, more]): SetOptions => ({ ...times, ...more }));

/** Whether the client let it through; rejects with what the edge refused. */
async function isSent(call: () => Promise<unknown>, sent: () => number): Promise<boolean> {
  const before = sent();
  try {
    await call();
  } catch (error) {
    if (!(error instanceof HaloInvalidRequestError) || sent() > before) throw error;
    return false;
  }
  return true;
}

test("the API accepts every request of the client, and a PUT and a batch operation send the same mutation", async () => {
  const { app, port } = setUp();
  const asked: unknown[] = [];
  port.onWrite = (_, { mutation }) => {
    asked.push(mutation);
    return stored(from(0));
  };
  port.onBatch = (_, { operations }) => {
    asked.push(...operations);
    const item = { kind: "outcome", outcome: { kind: "stored", version: 1, created: true } } as const;
    return { status: "ok", level: "strong", clockMs: 5_000, from: from(0), items: operations.map(() => item) };
  };
  let requests = 0;
  const halo = new Halo({
    url: "https://halo.test",
    token: TOKEN,
    // The keys would be all that differs between the two.
    idempotency: false,
    fetch: async (url, init) => {
      requests += 1;
      return await app.request(new URL(url).pathname, init);
    },
  });
  let accepted = 0;
  await fc.assert(
    fc.asyncProperty(options, async (given) => {
      const single = await isSent(
        () => halo.set("k", "v", text, given),
        () => requests,
      );
      const inBatch = await isSent(
        async () => await halo.batch([op.set("k", "v", text, given)]),
        () => requests,
      );
      expect(inBatch).toBe(single);
      const [first, second] = asked.splice(0);
      expect(second).toEqual(first);
      accepted += Number(single);
    }),
    { numRuns: scaled(1_000) },
  );
  expect(accepted).toBeGreaterThan(coverageBound(200));
});
