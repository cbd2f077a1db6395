// Transactions over several groups of replicas: the usual path, contention, failures, and what meets an intent.

import { describe, expect, test } from "vitest";
import { INTENT_TIMEOUT_MS } from "../../../../common/keys/limits.ts";
import { slotBitmap } from "../../../../durable/store/state/slots.ts";
import type { StepRequest } from "../../../../durable/wire/transaction-step.ts";
import { slotOf } from "../../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../../settings/namespace-settings.ts";
import { getOf, target } from "../../../simulation/transactions/requests.ts";
import { batches, restarted, textIn } from "../shard-group.ts";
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

describe("after a failure", () => {
  test("a reader aborts the intent of a coordinator that died before its decision", async () => {
    const { shards, a, b } = await scene();
    await shards.undecided(a, b);
    shards.at(a).crash();
    expect(await shards.values(b)).toEqual([undefined]);
  });

  test("a reader commits the intent of a coordinator that died after its decision, and a retry finds the outcome", async () => {
    const { shards, a, b } = await scene();
    shards.lost = ["finish"];
    await shards.run({ onSuccess: [add(a), add(b)], idempotency });
    shards.at(a).crash();
    expect(await shards.values(b)).toEqual(["1"]);
    expect(shards.open(a)?.records).toBe(1);
    shards.lost = [];
    const again = await shards.run({ onSuccess: [add(a), add(b)], idempotency });
    expect(again).toMatchObject(DONE);
    await shards.settled();
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });

  test("a deposed leader does not take a forgotten record for an abort", async () => {
    const { shards, clock, a, b } = await scene();
    const { resume } = await shards.undecided(a, b);
    const deposed = shards.at(b);
    deposed.group.network.fault(deposed.member, "refused");
    await resume();
    await shards.settled();
    const scopes = [{ kind: "prefix", namespace: "", prefix: "" }] as const;
    // The purge makes it ask for the record at once.
    void deposed.replica.purge({ ...headerFor(deposed), scopes, isSoft: false });
    await clock.pass(20);
    expect([deposed.replica.status().role, shards.sent.at(-1)?.step.kind]).toEqual(["leader", "abort"]);
    expect((await clock.until(deposed.read(b, "bounded", { boundMs: 86_400_000 }))).status).not.toBe("ok");
  });

  test("the record stays for as long as a participant does not answer", async () => {
    const { shards, clock, a, b } = await scene();
    shards.lost = ["finish", "abort"];
    await shards.run({ onSuccess: [add(a), add(b)] });
    await clock.pass(30_000);
    shards.lost = [];
    expect(await shards.values(b)).toEqual(["1"]);
  });

  test("a coordinator aborts nothing while its decision may still commit", async () => {
    const { shards, a, b } = await scene();
    const { resume } = await shards.undecided(a, b);
    const { group, member } = shards.at(a);
    shards.lost = ["abort"];
    group.network.fault(member, "answers_lost");
    expect(await resume()).toMatchObject({ status: "unknown" });
    group.network.fault(member, undefined);
    shards.lost = [];
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });

  test("a slow coordinator finds its attempt aborted, and begins again", async () => {
    const { shards, a, b } = await scene();
    const { resume } = await shards.undecided(a, b);
    expect(await shards.values(a, b)).toEqual([undefined, undefined]);
    expect(await resume()).toMatchObject(DONE);
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });

  test.each(["refused", "silent"] as const)("a coordinator has a participant's %s leader replaced", async (fault) => {
    const { shards, a, b } = await scene();
    shards.groupOf(b).network.fault(shards.at(b).member, fault);
    expect(await shards.run({ onSuccess: [add(a), add(b)] })).toMatchObject(DONE);
  });

  test("a transaction that does not reach a shard says that nothing was done", async () => {
    const { shards, a, b, c } = await scene();
    for (const host of shards.groupOf(c).hosts) host.crash();
    expect(await shards.run({ onSuccess: [add(a), add(b), add(c)] })).toMatchObject({ status: "unavailable" });
    expect(await shards.values(a, b)).toEqual([undefined, undefined]);
  });

  test.each(["a health check", "a start"])(
    "a late prepare costs nothing, and %s ends it without effect",
    async (cause) => {
      const { shards, clock, a, b } = await scene();
      await shards.run({ onSuccess: [add(a), add(b)] });
      await clock.pass(120_000);
      await clock.until(shards.deliver(shards.sent[0] as StepRequest));
      await clock.pass(20_000);
      // The timers stand for the alarms of the standby, at the two replicas that have stored the intent.
      expect([shards.open(b)?.intents, clock.pending]).toEqual([1, 2]);
      if (cause === "a health check") shards.at(b).replica.topologyChanged();
      else await clock.until(restarted(shards.at(b)).read(shards.keyIn(1, "other")));
      await shards.settled();
      expect(await shards.values(b)).toEqual(["1"]);
    },
  );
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

  test.each([[[1]], [[0]], [[0, 1]]])(
    "is aborted by a purge in shards %j, which so falls before the whole",
    async (met) => {
      const { shards, clock, a, b } = await scene();
      const { resume } = await shards.undecided(a, b);
      const scopes = [{ kind: "prefix", namespace: "", prefix: "key" }] as const;
      const hosts = met.map((shard) => shards.at(shards.keyIn(shard)));
      const purges = hosts.map((host) => host.replica.purge({ ...headerFor(host), scopes, isSoft: false }));
      await clock.pass(50);
      expect(await resume()).toMatchObject(DONE);
      expect(await clock.until(Promise.all(purges))).toMatchObject(met.map(() => ({ status: "ok" })));
      expect(await shards.values(a, b)).toEqual(["1", "1"]);
    },
  );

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

describe("a slot that moves", () => {
  test("takes its record along, where a participant finds it", async () => {
    const { shards, a, b, c } = await scene();
    shards.lost = ["finish"];
    await shards.run({ onSuccess: [add(a), add(b)] });
    await shards.move(a, c);
    expect([shards.open(b)?.intents, await shards.values(b)]).toEqual([1, ["1"]]);
  });

  test.each(["undecided", "committed"])("has the transaction of its %s intent applied once", async (state) => {
    const { shards, clock, a, b, c } = await scene();
    const { resume } = await shards.undecided(a, b);
    shards.lost = ["finish"];
    if (state === "committed") await resume();
    const owner = await shards.move(b, c);
    shards.lost = [];
    expect(await resume()).toMatchObject(DONE);
    expect([await shards.values(a), textIn(await clock.until(owner.read(b)))]).toEqual([["1"], "1"]);
  });
});
