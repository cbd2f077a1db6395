// Transactions over several groups of replicas: the usual path, contention, and what meets an intent.

import { describe, expect, test } from "vitest";
import { INTENT_TIMEOUT_MS } from "../../../../common/keys/limits.ts";
import { slotBitmap } from "../../../../durable/store/state/slots.ts";
import { slotOf } from "../../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../../settings/namespace-settings.ts";
import { getOf, target } from "../../../simulation/transactions/requests.ts";
import { batches, textIn } from "../shard-group.ts";
import { add, headerFor, Shards } from "./shards.ts";

const DONE = { status: "ok", outcome: { kind: "transaction", succeeded: true } };
const idempotency = { id: "once", fingerprint: "f" };

/** Three shards, with the keys `a`, `b` and `c` in them. */
async function scene(settings: NamespaceSettings = {}) {
  const shards = new Shards(3, { storageBytesMax: 1e9, namespaces: new Map([["", settings]]) });
  const [a, b, c] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(2)];
  await shards.values(a, b, c);
  return { shards, clock: shards.clock, a, b, c };
}

describe("a transaction", () => {
  test("within one shard is one log entry, whatever its slots", async () => {
    const { shards, a } = await scene();
    expect(await shards.run({ onSuccess: [add(a), add(shards.keyIn(0, "other"))] })).toMatchObject(DONE);
    expect([batches(shards.at(a)), shards.sent]).toEqual([1, []]);
  });

  test("over two shards costs two calls and four log entries, and leaves no timer", async () => {
    const { shards, clock, a, b } = await scene();
    expect(await shards.run({ onSuccess: [add(a), add(b)] })).toMatchObject(DONE);
    await shards.settled();
    expect(shards.sent.map(({ step }) => step.kind)).toEqual(["prepare", "finish"]);
    expect([a, b].map((key) => batches(shards.at(key)))).toEqual([2, 2]);
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
    await clock.pass(120_000);
    expect(clock.pending).toBe(0);
  });

  test("applies `else` everywhere if a comparison fails in one shard, with results in the client's order", async () => {
    const { shards, a, b, c } = await scene();
    const reply = await shards.run({
      compare: [target(a), { ...target(c), ifMatch: "any" }],
      onSuccess: [add(a), add(b)],
      onFailure: [add(b, { by: "5" }), add(a, { by: "7" }), getOf(b)],
    });
    const results = [{ value: "5" }, { value: "7" }, { found: { value: Uint8Array.of(53) } }];
    expect(reply).toMatchObject({ outcome: { succeeded: false, results } });
    expect(await shards.values(a, b)).toEqual(["7", "5"]);
  });

  test("without `else` writes nothing into the log of the shard whose comparison fails", async () => {
    const { shards, a, b } = await scene();
    const reply = await shards.run({ compare: [target(a), { ...target(b), ifMatch: "any" }], onSuccess: [add(a)] });
    expect(reply).toMatchObject({ outcome: { succeeded: false, results: [] } });
    expect([batches(shards.at(b)), await shards.values(a)]).toEqual([0, [undefined]]);
  });

  test("without `else` releases the coordinator's keys before a failed comparison is committed", async () => {
    const { shards, clock, a, b } = await scene();
    const votes = Promise.withResolvers<void>();
    shards.votesArrive = votes.promise;
    const reply = shards.start({ compare: [target(a), { ...target(b), ifMatch: "any" }], onSuccess: [add(a)] });
    const { replica } = shards.at(a);
    await clock.pass(20);
    const { commitIndex } = replica.status();
    expect(replica.pendingWork["latched keys"]).toBeGreaterThan(0);
    votes.resolve();
    await clock.pass(0);
    expect([replica.pendingWork["latched keys"], replica.status().commitIndex]).toEqual([0, commitIndex]);
    expect(await clock.until(reply)).toMatchObject({ outcome: { succeeded: false } });
  });

  test("names its first operation that fails, and changes no shard", async () => {
    const { shards, a, b, c } = await scene();
    const reply = await shards.run({ onSuccess: [add(a), add(b), add(c, { max: "0" }), add(a, { max: "0" })] });
    expect(reply).toMatchObject({ outcome: { kind: "transaction_failed", at: 2 } });
    expect(await shards.values(a, b, c)).toEqual([undefined, undefined, undefined]);
  });

  test("obeys the quota and the default lifetime in every shard", async () => {
    const { shards, clock, a, b } = await scene({ quotaBytesPerShard: 3_000, evict: false, ttlMs: 60_000 });
    const large = { kind: "put", ...target(b), value: new Uint8Array(5_000), contentType: "" } as const;
    expect(await shards.run({ onSuccess: [add(a), large] })).toMatchObject({ status: "full" });
    await shards.run({ onSuccess: [add(a), add(b)] });
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
    await clock.pass(60_000);
    expect(await shards.values(a, b)).toEqual([undefined, undefined]);
  });

  test.for(["onSuccess", "onFailure"] as const)("gives the keys of %s the default lifetime", async (branch) => {
    const { shards, clock, a, b, c } = await scene({ ttlMs: 60_000 });
    for (const keys of [[a], [b, c]] as const) {
      const compare = branch === "onSuccess" ? [] : [{ ...target(keys[0]), ifMatch: "any" as const }];
      await shards.run({ compare, [branch]: keys.map((key) => add(key)) });
    }
    expect(await shards.values(a, b, c)).toEqual(["1", "1", "1"]);
    await clock.pass(60_000);
    expect(await shards.values(a, b, c)).toEqual([undefined, undefined, undefined]);
  });

  test("may have each of its keys in another shard, so that growth never makes it invalid", async () => {
    const shards = new Shards(32);
    const keys = shards.groups.map(({ shard }) => shards.keyIn(shard));
    expect(await shards.run({ onSuccess: keys.map((key) => add(key)) })).toMatchObject(DONE);
    expect(await shards.values(...keys)).toEqual(keys.map(() => "1"));
  });

  test("needs no abort to get keys that others want in another order", async () => {
    const { shards, clock, a, b, c } = await scene();
    const orders = [
      [a, b, c],
      [b, c, a],
      [c, b, a],
    ];
    const all = [...orders, ...orders, ...orders].map((keys) =>
      shards.start({ onSuccess: keys.map((key) => add(key)) }),
    );
    expect(await clock.until(Promise.all(all))).toMatchObject(all.map(() => DONE));
    expect(await shards.values(a, b, c)).toEqual(["9", "9", "9"]);
    expect(shards.sent.filter(({ step }) => step.kind === "abort")).toEqual([]);
  });

  test("is applied once if its repetition arrives while it runs", async () => {
    const { shards, clock, a, b } = await scene();
    const both = [1, 2].map(() => shards.start({ onSuccess: [add(a), add(b)], idempotency }));
    expect(await clock.until(Promise.all(both))).toMatchObject([DONE, DONE]);
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });
});

describe("an intent", () => {
  test("is passed only by an `eventual` read, which says so", async () => {
    const { shards, clock, a, b } = await scene();
    const { resume } = await shards.undecided(a, b);
    const host = shards.at(b);
    expect(await clock.until(host.read(b, "eventual"))).toMatchObject({ level: "eventual", entry: undefined });
    const header = { ...headerFor(host), level: "eventual" } as const;
    const waiting = Promise.all([
      host.read(b, "bounded", { boundMs: 86_400_000 }),
      host.replica.fill({ ...header, ...target(b), leaseMs: 100, waitMs: 0, isEarly: false, holder: "h" }),
      host.replica.scan({
        ...header,
        namespace: "",
        prefix: "",
        slots: slotBitmap([slotOf(b)]),
        limit: 9,
        what: "count",
      }),
      host.replica.batch({ ...header, operations: [getOf(b)] }),
    ]);
    await clock.pass(50);
    await resume();
    const found = { entry: { size: 1 } };
    expect(await clock.until(waiting)).toMatchObject([found, found, { count: 1 }, { items: [found] }]);
  });

  test("of a key that is only compared makes a whole batch wait", async () => {
    const { shards, clock, a, b } = await scene();
    const { resume } = await shards.undecided(a, b, { compare: [target(a), target(b)], onSuccess: [add(a)] });
    const [host, free] = [shards.at(b), shards.keyIn(1, "free")];
    const batch = host.replica.batch({ ...headerFor(host), level: "strong", operations: [add(b), add(free)] });
    await clock.pass(50);
    expect(await shards.values(free)).toEqual([undefined]);
    await resume();
    await clock.until(batch);
    expect(await shards.values(b, free)).toEqual(["1", "1"]);
  });

  test("whose record is out of reach stops neither `eventual` reads nor, through a scan, other transactions", async () => {
    const { shards, clock, a, b, c } = await scene();
    shards.lost = ["abort", "finish"];
    await shards.run({ onSuccess: [add(a), add(b)] });
    await clock.pass(INTENT_TIMEOUT_MS);
    const host = shards.at(b);
    expect(textIn(await clock.until(host.read(b, "eventual")))).toBeUndefined();
    const scan = host.replica.scan({
      ...headerFor(host),
      level: "eventual",
      namespace: "",
      prefix: "",
      slots: slotBitmap([slotOf(b)]),
      limit: 9,
      what: "keys",
    });
    const other = shards.start({ onSuccess: [add(c), add(shards.keyIn(1, "free"))] });
    expect(await clock.until(Promise.race([scan, other]))).toMatchObject(DONE);
  });
});
