// How a transaction over several shards ends after a failure, a purge or the move of a slot. Each test runs for both
// branches, because every shard must apply the branch that the coordinator has chosen.

import { describe, expect, test } from "vitest";
import type { StepRequest } from "../../../../durable/wire/transaction-step.ts";
import { type Lists, target } from "../../../simulation/transactions/requests.ts";
import { restarted, textIn } from "../shard-group.ts";
import { add, headerFor, Shards } from "./shards.ts";

const idempotency = { id: "once", fingerprint: "f" };

/**
 * `adding` makes a transaction whose chosen branch adds 1 to each key. The other branch adds 100. `failsAt` is the position
 * of the key whose comparison fails. The shard of the first key coordinates.
 */
function branch(name: string, { failsAt, hasElse = true }: { failsAt?: number; hasElse?: boolean }) {
  const succeeded = failsAt === undefined;
  const adding = (...keys: readonly string[]): Lists => {
    const [chosen, other] = [keys.map((key) => add(key)), keys.map((key) => add(key, { by: "100" }))];
    if (!hasElse) return { onSuccess: chosen };
    const compare = keys.map((key, at) => ({ ...target(key), ...(at === failsAt && { ifMatch: [1e9] }) }));
    return { compare, onSuccess: succeeded ? chosen : other, onFailure: succeeded ? other : chosen };
  };
  return { name, adding, done: { status: "ok", outcome: { kind: "transaction", succeeded } } };
}

const BRANCHES = [
  branch("its only branch", { hasElse: false }),
  branch("then", {}),
  branch("else, by the coordinator's vote", { failsAt: 0 }),
  branch("else, by a participant's vote", { failsAt: 1 }),
];

/** Three shards, with the keys `a`, `b` and `c` in them. */
async function scene() {
  const shards = new Shards(3);
  const [a, b, c] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(2)];
  await shards.values(a, b, c);
  return { shards, clock: shards.clock, a, b, c };
}

describe.each(BRANCHES)("after a failure, all shards agree on $name:", ({ adding, done }) => {
  test("a reader aborts the intent of a coordinator that died before its decision", async () => {
    const { shards, a, b } = await scene();
    await shards.undecided(a, b, adding(a, b));
    shards.at(a).crash();
    expect(await shards.values(b)).toEqual([undefined]);
  });

  test("a reader commits the intent of a coordinator that died after its decision, and a retry finds the outcome", async () => {
    const { shards, a, b } = await scene();
    shards.lost = ["finish"];
    await shards.run({ ...adding(a, b), idempotency });
    shards.at(a).crash();
    expect(await shards.values(b)).toEqual(["1"]);
    expect(shards.open(a)?.records).toBe(1);
    shards.lost = [];
    const again = await shards.run({ ...adding(a, b), idempotency });
    expect(again).toMatchObject(done);
    await shards.settled();
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });

  test("a deposed leader does not take a forgotten record for an abort", async () => {
    const { shards, clock, a, b } = await scene();
    const { resume } = await shards.undecided(a, b, adding(a, b));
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
    await shards.run(adding(a, b));
    await clock.pass(30_000);
    shards.lost = [];
    expect(await shards.values(b)).toEqual(["1"]);
  });

  test("a coordinator aborts nothing while its decision may still commit", async () => {
    const { shards, a, b } = await scene();
    const { resume } = await shards.undecided(a, b, adding(a, b));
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
    const { resume } = await shards.undecided(a, b, adding(a, b));
    expect(await shards.values(a, b)).toEqual([undefined, undefined]);
    expect(await resume()).toMatchObject(done);
    expect(await shards.values(a, b)).toEqual(["1", "1"]);
  });

  test.each(["refused", "silent"] as const)("a coordinator has a participant's %s leader replaced", async (fault) => {
    const { shards, a, b } = await scene();
    shards.groupOf(b).network.fault(shards.at(b).member, fault);
    expect(await shards.run(adding(a, b))).toMatchObject(done);
  });

  test("a transaction that does not reach a shard says that nothing was done", async () => {
    const { shards, a, b, c } = await scene();
    for (const host of shards.groupOf(c).hosts) host.crash();
    expect(await shards.run(adding(a, b, c))).toMatchObject({ status: "unavailable" });
    expect(await shards.values(a, b)).toEqual([undefined, undefined]);
  });

  test.each(["a health check", "a start"])(
    "a late prepare costs nothing, and %s ends it without effect",
    async (cause) => {
      const { shards, clock, a, b } = await scene();
      await shards.run(adding(a, b));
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

describe.each(BRANCHES)("the intent of a transaction that takes $name", ({ adding, done }) => {
  test.each([[[1]], [[0]], [[0, 1]]])(
    "is aborted by a purge in shards %j, which so falls before the whole",
    async (met) => {
      const { shards, clock, a, b } = await scene();
      const { resume } = await shards.undecided(a, b, adding(a, b));
      const scopes = [{ kind: "prefix", namespace: "", prefix: "key" }] as const;
      const hosts = met.map((shard) => shards.at(shards.keyIn(shard)));
      const purges = hosts.map((host) => host.replica.purge({ ...headerFor(host), scopes, isSoft: false }));
      await clock.pass(50);
      expect(await resume()).toMatchObject(done);
      expect(await clock.until(Promise.all(purges))).toMatchObject(met.map(() => ({ status: "ok" })));
      expect(await shards.values(a, b)).toEqual(["1", "1"]);
    },
  );
});

describe.each(BRANCHES)("for a transaction that takes $name, a slot that moves", ({ adding, done }) => {
  test("takes its record along, where a participant finds it", async () => {
    const { shards, a, b, c } = await scene();
    shards.lost = ["finish"];
    await shards.run(adding(a, b));
    await shards.move(a, c);
    expect([shards.open(b)?.intents, await shards.values(b)]).toEqual([1, ["1"]]);
  });

  test.each(["undecided", "committed"])("has the transaction of its %s intent applied once", async (state) => {
    const { shards, clock, a, b, c } = await scene();
    const { resume } = await shards.undecided(a, b, adding(a, b));
    shards.lost = ["finish"];
    if (state === "committed") await resume();
    const owner = await shards.move(b, c);
    shards.lost = [];
    expect(await resume()).toMatchObject(done);
    expect([await shards.values(a), textIn(await clock.until(owner.read(b)))]).toEqual([["1"], "1"]);
  });
});
