// What the near cache serves, and which calls that takes. invalidation.test.ts checks the bounds under races.

import { beforeEach, describe, expect, test } from "vitest";
import type { OperationMutation } from "../../../../durable/store/commands/registry.ts";
import { LEADER_PATIENCE_MS } from "../../../../worker/near-cache/leader-wait.ts";
import { SHARED_VALUE_BYTES_MAX } from "../../../../worker/near-cache/near-store.ts";
import { OwnWrites, SILENT_WRITE_MS } from "../../../../worker/near-cache/own-writes.ts";
import { SHARED_SKEW_MS } from "../../../../worker/near-cache/serving.ts";
import { EXACT_WRITES_MAX } from "../../../../worker/near-cache/write-table.ts";
import { PROBE_MS, ShardCircuits, SLOW_MS } from "../../../../worker/shards/client/shard-circuits.ts";
import { EVENTUAL, MINUTE, NearWorld, POOL_BYTES, removal, SECOND, target, textOf } from "./near-world.ts";

let world: NearWorld;
beforeEach(() => {
  world = new NearWorld();
  world.put("a", "old");
});

const takeCalls = () => world.calls.splice(0).map(({ call }) => call);
const gets = (...keys: string[]) => keys.map((key) => ({ kind: "get", ...target(key) }) as const);
const fill = (key: string, near = world.near, level = MINUTE) =>
  near.fill({ ...target(key), ...level, leaseMs: 1_000, waitMs: 0, isEarly: false, holder: crypto.randomUUID() });

describe("a read", () => {
  test.each([
    ["a", "old"],
    ["absent", undefined],
  ])("of %s looks in the isolate, the data centre and the shard", async (key, text) => {
    expect(await world.read(key)).toBe(`${text} from leader`);
    expect(await world.read(key)).toBe(`${text} from isolate`);
    expect(await world.read(key, {}, world.isolate())).toBe(`${text} from data-centre`);
    expect(await world.read(key, { level: "strong" })).toBe(`${text} from leader`);
    expect(await world.read(key, { balance: "p2c" })).toBe(`${text} from leader`);
  });

  test("shares its miss, and gets neither the list of changes nor the entry's own bytes", async () => {
    world.replyMs = 20;
    const readAll = () =>
      world.clock.until(Promise.all([1, 2, 3].map(() => world.near.read({ ...target("a"), ...MINUTE }))));
    for (const result of [...(await readAll()), ...(await readAll())]) {
      expect(result).not.toHaveProperty("changeList");
      expect(textOf(result)).toBe("old");
      if (result.status === "ok") result.entry?.value?.fill(0);
    }
    expect([await world.read("a"), takeCalls()]).toEqual(["old from isolate", ["read"]]);
  });

  test.each([SECOND, EVENTUAL])(
    "at $level stays local under steady traffic, which renews all entries",
    async (level) => {
      world.put("b", "rare");
      for (const key of ["a", "b", "c"]) await world.read(key, level);
      world.put("c", "new");
      for (let at = 0; at < 50; at++) {
        await world.clock.pass(100);
        expect(await world.read("a", level)).toBe("old from isolate");
      }
      expect(world.calls.length).toBeLessThan(13);
      expect(world.calls.at(-1)?.nearCache).toEqual({ since: 3, hits: [["a", expect.any(Number)]] });
      expect([await world.read("b", level), await world.read("c", level)]).toEqual([
        "rare from isolate",
        "new from leader",
      ]);
      takeCalls();
      await world.clock.pass(1_001);
      expect([takeCalls(), await world.read("a", level)]).toEqual([[], "old from leader"]);
    },
  );

  test.each([
    ["expires", (atMs: number) => ({ expiresMs: atMs })],
    ["goes stale", (atMs: number) => ({ extras: { staleMs: atMs, staleWhileRevalidateMs: 9_000 } })],
    ["may no longer be served stale", (atMs: number) => ({ extras: { staleMs: 0, staleWhileRevalidateMs: atMs } })],
    ["needs an access recorded", (atMs: number) => ({ expiresMs: atMs + 9_000, extras: { slidingMs: 9_000 } })],
  ])("asks the shard when the value %s", async (_, timesOf) => {
    world.put("a", "v", timesOf(world.clock.nowMs + 1_000));
    await world.read("a", {}, world.isolate({ now: () => world.clock.nowMs + SHARED_SKEW_MS }));
    await world.clock.pass(900);
    expect(await world.read("a")).toBe("v from data-centre");
    await world.clock.pass(100);
    expect(await world.read("a")).toMatch(/from leader/);
  });

  test("at eventual stays local until the value expires, however long its shard has been idle", async () => {
    world.put("a", "v", { expiresMs: world.clock.nowMs + 10_000 });
    world.freezeFollower();
    await world.read("a", EVENTUAL);
    for (let at = 0; at < 99; at++) {
      await world.clock.pass(100);
      expect(await world.read("a", EVENTUAL)).toBe("v from isolate");
    }
    await world.clock.pass(100);
    expect(await world.read("a", EVENTUAL)).toBe("undefined from follower");
  });

  test.each([SECOND, EVENTUAL])(
    "race: at $level gets no expired entry of a slow clock that a list has renewed",
    async (level) => {
      world.put("a", "v", { expiresMs: world.clock.nowMs + 202_000 });
      world.freezeFollower();
      await world.clock.pass(200_000);
      world.followerClockLagMs = 10_000;
      await world.read("a", EVENTUAL);
      await world.clock.pass(2_000);
      world.followerClockLagMs = 0;
      expect(await world.read("b", SECOND)).toBe("undefined from leader");
      expect(await world.read("a", level)).toMatch(/^undefined/);
    },
  );

  test("that accepts a stale value does not share its answer with one that does not", async () => {
    world.put("a", "stale", { extras: { staleMs: world.clock.nowMs - 1, staleIfErrorMs: 9_000 } });
    await world.read("a");
    expect(await world.read("a", { maxStaleMs: 5_000 })).toBe("stale from leader");
    expect(await world.read("a")).toMatch(/^undefined/);
  });

  test("of many keys, each once, leaves the popular entries in place", async () => {
    for (const key of ["a", "a"]) await world.read(key);
    for (let at = 0; at < POOL_BYTES / 1_000; at++) await world.read(`scanned ${at}`);
    expect(await world.read("a")).toBe("old from isolate");
  });

  test.each([
    ["key", (long: string) => [long, {}] as const],
    ["value", (long: string) => ["", { value: new Uint8Array(2 * long.length) }] as const],
    ["content type", (long: string) => ["", { contentType: long }] as const],
    ["metadata", (long: string) => ["", { extras: { metadata: long } }] as const],
  ])("counts an entry's %s towards the isolate's memory", async (_, entryOf) => {
    const [prefix, rest] = entryOf("x".repeat(POOL_BYTES / 64));
    const keys = Array.from({ length: 40 }, (_, at) => prefix + at);
    const near = world.isolate({ shared: undefined });
    for (const key of keys) {
      world.put(key, "v", rest);
      await world.read(key, {}, near);
    }
    const results = await Promise.all(keys.map((key) => near.read({ ...target(key), ...MINUTE, isLocalOnly: true })));
    const kept = results.filter(({ status }) => status === "ok").length;
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(32);
  });

  test.each([
    ["a balance policy", { balance: "p2c" }, {}],
    ["a bound within the skew of clocks", { boundMs: SHARED_SKEW_MS }, {}],
    ["an omitted value", { omitValue: true }, {}],
    ["a large value", {}, { value: new Uint8Array(SHARED_VALUE_BYTES_MAX + 1) }],
  ] as const)("with %s stores no entry in the data centre", async (_, options, entry) => {
    world.put("a", "v", entry);
    await world.read("a", options);
    expect(await world.read("a", { omitValue: true }, world.isolate())).toBe("undefined from leader");
  });

  test("renews its entries with the list of changes that another isolate has fetched", async () => {
    for (const key of ["a", "b"]) await world.read(key, SECOND);
    world.put("b", "new");
    await world.clock.pass(2_000);
    await world.read("other", SECOND, world.isolate());
    expect([await world.read("a", SECOND), await world.read("b", SECOND)]).toEqual([
      "old from data-centre",
      "new from leader",
    ]);
  });

  test("does not trust an entry after the clock was set back", async () => {
    let backMs = 0;
    const near = world.isolate({ now: () => world.clock.nowMs - backMs });
    await world.read("a", SECOND, near);
    world.put("a", "new");
    await world.clock.pass(2_000);
    backMs = 3_000;
    expect(await world.read("a", SECOND, near)).toBe("new from leader");
  });

  test("in a batch names the replica that has answered", async () => {
    expect((await world.near.batch(gets("a"), MINUTE)).from).toMatchObject([{ shard: 0, role: "leader" }]);
  });

  test("in a batch fetches only the missing keys, and hits count towards the reply's limit", async () => {
    await world.read("a");
    const { items } = await world.near.batch(gets("b", "a", "c"), MINUTE);
    expect(items).toMatchObject([{ hit: undefined }, { hit: { tier: "isolate" } }, { hit: undefined }]);
    expect(world.calls.at(-1)?.key).toBe("b,c");
    expect(await world.near.batch(gets("a", "b", "c"), MINUTE)).toMatchObject({ level: "bounded", from: [] });
    const limited = await world.near.batch(gets("a", "a"), { ...MINUTE, replyBytesMax: 5 });
    expect(limited.items).toMatchObject([{ hit: { tier: "isolate" } }, { hit: undefined }]);
  });
});

describe("a fill", () => {
  test("asks for a lease only after a miss, and at once if the miss is known", async () => {
    world.put("a", "v", { expiresMs: world.clock.nowMs + 1_000 });
    for (const key of ["a", "a", "b", "b"]) await fill(key);
    expect(takeCalls()).toEqual(["read", "read", "fill", "fill"]);
    await world.clock.pass(1_000);
    await fill("a");
    expect(takeCalls()).toEqual(["fill"]);
  });

  test("that finds a newer value at the leader replaces the entry, so that an early refresh is not tried again", async () => {
    await fill("a");
    world.put("a", "refreshed");
    await world.near.fill({ ...target("a"), leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "h" });
    expect(textOf(await fill("a"))).toBe("refreshed");
  });

  test("race: finds the value of another isolate, which the cached miss then no longer hides", async () => {
    world.freezeFollower();
    await fill("b");
    world.put("b", "loaded");
    expect(textOf(await fill("b"))).toBe("loaded");
    await world.clock.pass(500);
    expect(await world.read("b")).toBe("loaded from isolate");
  });

  test("gives its answer to an isolate of the data centre that knows only of the miss", async () => {
    const other = world.isolate();
    for (const near of [world.near, other]) await fill("b", near);
    world.put("b", "loaded");
    takeCalls();
    for (const near of [world.near, other]) expect(textOf(await fill("b", near))).toBe("loaded");
    expect(takeCalls()).toEqual(["fill"]);
  });

  test.for([
    [2_000, ["fill"]],
    [4_000, ["read", "fill"]],
  ] as const)("that begins %d ms after a miss, and beyond its bound, makes the calls %j", async ([ms, calls]) => {
    await fill("b", world.near, SECOND);
    await world.clock.pass(ms);
    takeCalls();
    await fill("b", world.near, SECOND);
    expect(takeCalls()).toEqual(calls);
  });

  describe("that is in flight", () => {
    async function start(lifeMs = 9_000) {
      await fill("b");
      world.put("b", "loaded", { expiresMs: world.clock.nowMs + lifeMs });
      takeCalls();
      world.replyMs = 600;
      void fill("b");
      await world.clock.pass(100);
      world.replyMs = 0;
    }

    test("serves later fills within their bound, and dates its answer from its start", async () => {
      await start();
      world.put("b", "newer");
      const joined = await world.clock.until(fill("b", world.near, SECOND));
      expect([textOf(joined), joined, takeCalls()]).toMatchObject(["loaded", { level: "bounded" }, ["fill"]]);
      expect(await world.read("b", { boundMs: 400 })).toBe("newer from leader");
    });

    test("race: does not serve a strong fill that began after a write", async () => {
      await start();
      world.put("b", "newer");
      expect(textOf(await world.clock.until(fill("b", world.near, { level: "strong" })))).toBe("newer");
    });

    test("race: does not serve a fill that began after the value had expired", async () => {
      await start(50);
      expect(textOf(await world.clock.until(fill("b")))).toBeUndefined();
    });

    test("race: does not undo an own write", async () => {
      await start();
      await world.near.write(removal("b"));
      await world.clock.pass(600);
      expect(textOf(await world.clock.until(fill("b")))).toBe("own");
    });
  });
});

describe("an own write", () => {
  beforeEach(async () => {
    world.freezeFollower();
    await world.read("a");
  });

  test("is read and kept, although the clock stands still", async () => {
    await world.near.write(removal("a"));
    expect([await world.read("a"), await world.read("a")]).toEqual(["own from leader", "own from isolate"]);
  });

  test("whose reply has the row is read with one call at the reader's level", async () => {
    world.returnsRows = true;
    await world.near.write(removal("a"));
    takeCalls();
    expect(await world.read("a")).toMatch(/^own/);
    expect(world.calls).toMatchObject([MINUTE]);
  });

  test("race: is read without a leader, although a read has overtaken it and was answered late", async () => {
    world.returnsRows = true;
    world.writeMs = 20;
    const written = world.near.write(removal("a"));
    await world.clock.pass(10);
    world.replyMs = 50;
    const late = world.near.read({ ...target("a"), level: "bounded", boundMs: 0 });
    await world.clock.pass(5);
    world.replyMs = 0;
    await world.clock.until(written);
    expect(textOf(await world.clock.until(late))).toBe("old");
    world.hasLeader = false;
    expect(await world.read("a", EVENTUAL)).toMatch(/^own/);
  });

  test("race: that a quorum read has returned is not undone by a follower with the index of that read", async () => {
    world.quorumIndex = 1;
    await world.near.write(removal("a"));
    expect(await world.read("a")).toBe("own from follower");
    await world.clock.pass(2_000);
    expect(await world.read("a", EVENTUAL)).toMatch(/^own/);
  });

  const content = { ...target("a"), value: new Uint8Array(1), contentType: "" };
  const CHANGES: Record<OperationMutation["kind"] | "soft purge", OperationMutation> = {
    put: { kind: "put", ...content },
    delete: removal("a"),
    touch: { kind: "touch", ...target("a"), ttlMs: 1 },
    "soft purge": { kind: "touch", ...target("a"), softens: true },
    increment: { kind: "increment", ...target("a"), by: "1" },
    append: { kind: "append", ...content },
  };

  describe.each(Object.entries(CHANGES))("of the kind %s is read", (_, change) => {
    const empty = { kind: "transaction", ...target("b"), compare: [], onSuccess: [], onFailure: [] } as const;
    test.each<[string, () => Promise<unknown>]>([
      ["alone", () => world.near.write(change)],
      ["in a batch", () => world.near.batch([change], { level: "strong" })],
      ["in `onSuccess`", () => world.near.write({ ...empty, onSuccess: [change] })],
      ["in `onFailure`", () => world.near.write({ ...empty, onFailure: [change] })],
    ])("if it was sent %s", async (_way, send) => {
      await send();
      expect(await world.read("a")).toBe("own from leader");
    });
  });

  test("that changes no value leaves the key's reads local", async () => {
    await world.near.batch(gets("a"), { level: "strong" });
    await world.near.write({ kind: "stage", ...target("a"), upload: "u", part: 0, value: new Uint8Array(1) });
    await world.near.write({ kind: "touch", ...target("a"), isAccess: true });
    await world.near.write({ kind: "release_fill", ...target("a"), token: 1 });
    expect(await world.read("a")).toBe("old from isolate");
  });

  test("race: is applied after the edge has given up", async () => {
    world.writeEnd = "late";
    await world.near.write(removal("a"));
    await world.read("a");
    await world.clock.pass(1_000);
    world.put("a", "own");
    await world.clock.pass(10_000);
    expect(await world.read("a")).toBe("own from leader");
  });

  test.each([SILENT_WRITE_MS, 20_000])("race: is read %i ms after its request was killed", async (ms) => {
    world.writeEnd = "killed";
    void world.near.write(removal("a"));
    await world.clock.pass(ms);
    expect(await world.read("a")).toBe("own from leader");
  });

  test.each([
    ["killed", 10, { level: "strong" }],
    ["killed", 10, { boundMs: 0 }],
    ["late", 20_000, { level: "strong" }],
    ["late", 20_000, { boundMs: 0 }],
  ] as const)("race: is not undone if it was %s, and was seen after %i ms at %o", async (end, ms, level) => {
    world.writeEnd = end;
    void world.near.write(removal("a"));
    await world.clock.pass(ms);
    if (end === "late") {
      world.freezeFollower();
      await world.read("a");
      world.put("a", "own");
      await world.clock.pass(10);
    }
    for (const rest of [level, {}, { balance: "p2c" } as const]) expect(await world.read("a", rest)).toMatch(/^own/);
  });

  test("that has left a full table is still proven by a follower's index", async () => {
    for (let at = 0; at <= EXACT_WRITES_MAX; at++) await world.near.write(removal(at === 0 ? "a" : `other ${at}`));
    await world.clock.pass(1_000);
    world.freezeFollower(0);
    world.hasLeader = false;
    expect(await world.read("a", EVENTUAL)).toBe("own from follower");
  });

  test("outlasts a full table, and a rebuilt edge", async () => {
    const ownWrites = new OwnWrites(world.deps.now);
    const before = world.isolate({ ownWrites });
    for (let at = 0; at <= EXACT_WRITES_MAX; at++) await before.write(removal(at === 0 ? "a" : `other ${at}`));
    await world.clock.pass(1_000);
    expect(await world.read("a", {}, world.isolate({ ownWrites }))).toBe("own from leader");
  });

  test("needs the leader only while the follower lacks it", async () => {
    await world.near.write(removal("a"));
    world.writeEnd = "refused";
    await world.near.write(removal("b"));
    world.hasLeader = false;
    await world.clock.pass(500);
    expect(await world.read("a", EVENTUAL)).toBe("unavailable");
    expect(await world.read("b", EVENTUAL)).toBe("undefined from follower");
    world.freezeFollower(0);
    expect(await world.read("a", EVENTUAL)).toBe("own from follower");
  });

  test.each<[string, () => Promise<unknown>, unknown]>([
    ["read", () => world.read("a", EVENTUAL), "own from leader"],
    ["count", () => world.clock.until(world.near.count({ ...EVENTUAL, namespace: "", prefix: "" })), 0],
  ])("race: a %s keeps waiting for a slow leader if the follower refuses", async (_, call, result) => {
    await world.near.write(removal("a"));
    await world.clock.pass(10);
    takeCalls();
    world.replyMs = 2 * LEADER_PATIENCE_MS;
    world.refusedLevel = "eventual";
    expect(await call()).toBe(result);
    expect(world.calls.at(-1)).toMatchObject(EVENTUAL);
  });

  test("tightens the listings of its namespace", async () => {
    await world.near.write(removal("a"));
    await world.clock.pass(1_000);
    for (const namespace of ["", "other"]) await world.near.count({ ...EVENTUAL, namespace, prefix: "" });
    expect(world.calls.slice(-2)).toMatchObject([{ level: "bounded", boundMs: 901 }, EVENTUAL]);
  });
});

test("an open circuit lets local hits through, and they do not close it", async () => {
  const client = new ShardCircuits(world.near, { ...world.deps, nearCache: {} }).guard(world.near, 1_750);
  world.put("s", "stale", { extras: { staleMs: world.clock.nowMs, staleWhileRevalidateMs: 60_000 } });
  for (const key of ["a", "s"]) await world.read(key);
  world.replyMs = 60_000;
  void fill("slow", client);
  await world.clock.pass(SLOW_MS / 2);
  await world.read("a", {}, client);
  await world.clock.pass(SLOW_MS / 2 + PROBE_MS);
  expect(await world.read("a", {}, client)).toBe("old from isolate");
  expect(textOf(await fill("a", client))).toBe("old");
  expect((await client.batch(gets("b", "a"), MINUTE)).items).toMatchObject([
    { status: "unavailable" },
    { kind: "entry" },
  ]);
  expect((await fill("b", client)).status).toBe("unavailable");
  // The first request for the lease opens the circuit of the leader, which then refuses the second.
  for (const ms of [SLOW_MS + PROBE_MS, 0]) {
    const startedMs = world.clock.nowMs;
    expect([textOf(await world.clock.until(fill("s", client))), world.clock.nowMs - startedMs]).toEqual(["stale", ms]);
    await world.clock.pass(100);
  }
});
