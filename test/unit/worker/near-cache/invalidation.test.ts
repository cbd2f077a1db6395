// Reads, writes and purges of two isolates overlap in any order, the follower lags, and the isolates share the data
// centre's cache although their clocks differ. No read may exceed its bound, or lack a change that has ended in its isolate.

import fc from "fast-check";
import { expect, test } from "vitest";
import { SHARED_SKEW_MS } from "../../../../worker/near-cache/serving.ts";
import type { ShardClient } from "../../../../worker/shards/operations.ts";
import { coverageBound, scaled } from "../../../support/effort.ts";
import { settle } from "../../../support/manual-clock.ts";
import { EVENTUAL, MINUTE, NearWorld, removal, SECOND, target } from "./near-world.ts";

const transaction = (key: string, branch: "onSuccess" | "onFailure") =>
  ({
    kind: "transaction",
    ...target("other"),
    compare: [],
    onSuccess: [],
    onFailure: [],
    [branch]: [removal(key)],
  }) as const;

const CHANGES = {
  write: (near: ShardClient, key: string) => near.write(removal(key)),
  batch: (near: ShardClient, key: string) => near.batch([removal("other"), removal(key)], { level: "strong" }),
  "transaction that succeeds": (near: ShardClient, key: string) => near.write(transaction(key, "onSuccess")),
  "transaction that fails": (near: ShardClient, key: string) => near.write(transaction(key, "onFailure")),
  purge: (near: ShardClient) => near.purge([{ kind: "tag", namespace: "", tag: "t" }], false),
};

const LEVELS = [EVENTUAL, MINUTE, SECOND, { ...SECOND, boundMs: 200 }, { ...SECOND, boundMs: 20 }];

const call = {
  isolate: fc.constantFrom(0, 1),
  key: fc.constantFrom("a", "a", "b"),
  replyMs: fc.constantFrom(0, 0, 3, 150),
  thenMs: fc.constantFrom(0, 0, 1, 120, 400),
  catchesUp: fc.constantFrom(false, false, true),
};
const reads = fc.record({ ...call, freshness: fc.constantFrom(...LEVELS), isBatch: fc.boolean() });
const changes = fc.record({
  ...call,
  change: fc.constantFrom(...(Object.keys(CHANGES) as (keyof typeof CHANGES)[])),
  returnsRows: fc.boolean(),
  end: fc.oneof({ arbitrary: fc.constant("acknowledged"), weight: 8 }, fc.constant("unknown")),
});
type Read = typeof reads extends fc.Arbitrary<infer Step> ? Step : never;
type Change = typeof changes extends fc.Arbitrary<infer Step> ? Step : never;

class Model extends NearWorld {
  readonly problems: string[] = [];
  hits = 0;
  readonly #isolates = [this.near, this.isolate({ now: () => this.clock.nowMs + SHARED_SKEW_MS })] as const;
  /** By isolate: the rows of the changes that have ended. */
  readonly #ended: [NearWorld["log"], NearWorld["log"]] = [[], []];

  async check({
    key,
    isolate,
    freshness,
    isBatch,
  }: Pick<Read, "key" | "isolate" | "freshness" | "isBatch">): Promise<void> {
    const dueMs = this.clock.nowMs - (freshness.boundMs ?? Number.POSITIVE_INFINITY);
    const needed = [...this.#ended[isolate], ...this.log.filter(({ atMs }) => atMs < dueMs)];
    const near = this.#isolates[isolate];
    const result = isBatch
      ? (await near.batch([{ kind: "get", ...target(key) }], freshness)).items[0]
      : await near.read({ ...target(key), ...freshness });
    if (result === undefined || !("entry" in result)) return void this.problems.push("the read has failed");
    if (result.hit !== undefined) this.hits++;
    for (const row of needed)
      if (row.key === key && row.version > (result.entry?.version ?? 0)) this.problems.push(`it lacks ${row.version}`);
  }

  async change({ key, isolate, change, end, returnsRows }: Change): Promise<void> {
    this.writeEnd = end;
    this.returnsRows = returnsRows;
    const before = this.log.length;
    const changed = CHANGES[change](this.#isolates[isolate], key);
    const rows = this.log.slice(before);
    await changed;
    this.#ended[isolate].push(...rows);
  }
}

test("no read exceeds its bound, or lacks a change that has ended in its isolate", async () => {
  let hits = 0;
  const steps = fc.array(fc.oneof({ arbitrary: reads, weight: 4 }, changes), { maxLength: 50, size: "max" });
  const property = fc.asyncProperty(steps, async (life) => {
    const model = new Model();
    const calls: Promise<void>[] = [];
    for (const step of life) {
      model.replyMs = step.replyMs;
      if (step.catchesUp) model.freezeFollower();
      calls.push("change" in step ? model.change(step) : model.check(step));
      await settle();
      await model.clock.pass(step.thenMs);
    }
    await model.clock.until(Promise.all(calls));
    expect(model.problems).toEqual([]);
    hits += model.hits;
  });
  await fc.assert(property, { numRuns: scaled(400) });
  expect(hits).toBeGreaterThan(coverageBound(400));
});

/** Each pair of levels, with a lag of the follower that only the looser one allows. */
const PAIRS = LEVELS.flatMap((loose, at) =>
  LEVELS.slice(at + 1).map((tight) => ({ loose, tight, lagMs: (tight.boundMs ?? 0) + 1 })),
);

test.for([
  { what: "its key", key: "a", isCached: false },
  { what: "its cached key", key: "a", isCached: true },
  { what: "another key", key: "b", isCached: true },
] as const)(
  "race: a read keeps its bound while a lagging follower answers looser reads of $what",
  async ({ key, isCached }) => {
    for (const { loose, tight, lagMs } of PAIRS) {
      // The read begins with the first looser ones, while their calls are in flight, or after them.
      for (const afterMs of [0, 60, 120, 180]) {
        const model = new Model();
        const read = (name: Read["key"], freshness = loose) =>
          model.check({ key: name, freshness, isolate: 0, isBatch: false });
        const crowd = () => [read(key), read(key)];
        model.put("a", "old");
        if (isCached) await model.read("a");
        model.freezeFollower();
        model.put("a", "new");
        await model.clock.pass(lagMs);
        model.replyMs = 150;
        const first = crowd();
        await model.clock.pass(afterMs);
        await model.clock.until(Promise.all([...first, ...crowd(), read("a", tight)]));
        expect(model.problems, JSON.stringify({ loose, tight, afterMs })).toEqual([]);
      }
    }
  },
);
