// Reads, writes and purges of two isolates overlap in any order, followers lag, and the isolates share the data centre's
// cache. No near cache entry may hide a change that has ended in the same isolate.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { ServedBy } from "../../../../durable/wire/protocol.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { createNearClient } from "../../../../worker/near-cache/near-client.ts";
import type { ShardClient } from "../../../../worker/shards/operations.ts";
import { coverageBound, scaled } from "../../../support/effort.ts";
import { settle } from "../../../support/manual-clock.ts";
import { createWorld, from } from "../fake-world.ts";
import { FakeShared } from "./near-world.ts";

const EVENTUAL_MS = 500;
const KEYS = ["a", "b"];

const target = (key: string) => ({ key, slot: slotOf(key) });
const removal = (key: string) => ({ kind: "delete", ...target(key) }) as const;
const transaction = (key: string, branch: "onSuccess" | "onFailure") => {
  const branches = { onSuccess: [], onFailure: [], [branch]: [{ kind: "get", ...target("other") }, removal(key)] };
  return { kind: "transaction", ...target("other"), compare: [], ...branches } as const;
};

const CHANGES = {
  write: (near: ShardClient, key: string) => near.write(removal(key)),
  batch: (near: ShardClient, key: string) => near.batch([removal("other"), removal(key)], { level: "strong" }),
  "transaction that succeeds": (near: ShardClient, key: string) => near.write(transaction(key, "onSuccess")),
  "transaction that fails": (near: ShardClient, key: string) => near.write(transaction(key, "onFailure")),
  purge: (near: ShardClient) => near.purge([{ kind: "tag", namespace: "", tag: "t" }], false),
};

const call = {
  isolate: fc.constantFrom(0, 0, 0, 1),
  key: fc.constantFrom("a", ...KEYS),
  /** How long the reply travels. */
  replyMs: fc.constantFrom(0, 0, 0, 3, 20),
  thenMs: fc.constantFrom(0, 1, 1, 1, 10, 300),
};
const reads = fc.record({ ...call, lag: fc.constantFrom(0, 0, 1, 2) });
const changes = fc.record({
  ...call,
  change: fc.constantFrom(...(Object.keys(CHANGES) as (keyof typeof CHANGES)[])),
  end: fc.constantFrom("acknowledged", "acknowledged", "acknowledged by another shard", "unknown"),
});
type Read = typeof reads extends fc.Arbitrary<infer Step> ? Step : never;
type Change = typeof changes extends fc.Arbitrary<infer Step> ? Step : never;

/** A shard whose values are the log indexes at which they were read. Its clock counts events. */
class Model {
  readonly world = createWorld();
  readonly problems: string[] = [];
  hits = 0;
  readonly #shared = new FakeShared();
  #lastIndex = 2;
  #events = 0;
  /** The step that is being sent. */
  #step: Partial<Read & Change> = {};
  /** By isolate and key: the highest index of an acknowledged change, and the event at which the last change ended. */
  readonly #ended = new Map<string, { index: number; event: number }>();
  readonly #isolates = [this.#isolate(), this.#isolate()] as const;

  async read(step: Read): Promise<void> {
    this.#step = step;
    const { key, isolate } = step;
    const { index = 0, event = 0 } = this.#ended.get(`${isolate} ${key}`) ?? {};
    const result = await this.#isolates[isolate].read({ ...target(key), level: "eventual" });
    if (result.status !== "ok" || result.hit === undefined) return;
    this.hits++;
    if (result.entry?.contentType !== key) this.problems.push("the entry is of another key");
    if (result.from.index < index) this.problems.push(`the entry lacks the write at ${index}`);
    if (result.clockMs < event) this.problems.push("the entry was fetched before the change ended");
    if (result.hit.ageMs > EVENTUAL_MS) this.problems.push("the entry is too old");
  }

  async change(step: Change): Promise<void> {
    this.#step = step;
    const index = ++this.#lastIndex;
    await CHANGES[step.change](this.#isolates[step.isolate], step.key).catch(() => undefined);
    for (const key of step.change === "purge" ? KEYS : [step.key]) {
      const name = `${step.isolate} ${key}`;
      const before = this.#ended.get(name)?.index ?? 0;
      this.#ended.set(name, { index: Math.max(before, step.end === "unknown" ? 0 : index), event: ++this.#events });
    }
  }

  async #reply<Reply>(reply: Reply): Promise<Reply> {
    const { replyMs = 0 } = this.#step;
    if (replyMs > 0) await new Promise<void>((resolve) => this.world.timers.after(replyMs, resolve));
    return reply;
  }

  async #changed<Reply>(replyOf: (position: ServedBy) => Reply): Promise<Reply> {
    const [{ end }, index] = [this.#step, this.#lastIndex];
    const position = end === "acknowledged" ? { index } : { shard: 1, intents: [{ shard: 0, index }] };
    const reply = await this.#reply(replyOf({ ...from(0), ...position }));
    if (end === "unknown") throw new Error("the connection was lost");
    return reply;
  }

  #isolate(): ShardClient {
    const shard = {
      read: ({ key }: { key: string }) =>
        this.#reply({
          status: "ok",
          level: "eventual",
          clockMs: ++this.#events,
          from: { ...from(1, "follower"), index: this.#lastIndex - (this.#step.lag ?? 0) },
          entry: { version: 1, contentType: key, value: new Uint8Array(), size: 0, modifiedMs: 0 },
          hot: { staleMs: 20 },
        }),
      write: () => this.#changed((position) => ({ status: "ok", from: position })),
      batch: () => this.#changed((position) => ({ items: [], from: [position] })),
      purge: () => this.#changed((position) => [{ shard: 0, result: { status: "ok", from: position } }]),
    };
    const deps = { ...this.world, shared: this.#shared, background: () => undefined, eventualMs: EVENTUAL_MS };
    return createNearClient(shard as unknown as ShardClient, deps);
  }
}

test("no entry hides a change that has ended in its isolate", async () => {
  let hits = 0;
  const steps = fc.array(fc.oneof({ arbitrary: reads, weight: 3 }, changes), { maxLength: 50, size: "max" });
  const property = fc.asyncProperty(steps, async (life) => {
    const model = new Model();
    const calls: Promise<void>[] = [];
    for (const step of life) {
      calls.push("change" in step ? model.change(step) : model.read(step));
      await settle();
      await model.world.clock.pass(step.thenMs);
    }
    await model.world.clock.until(Promise.all(calls));
    expect(model.problems).toEqual([]);
    hits += model.hits;
  });
  await fc.assert(property, { numRuns: scaled(400) });
  expect(hits).toBeGreaterThan(coverageBound(400));
});
