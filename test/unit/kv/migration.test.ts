// The races of a migration between Workers KV and Halo. client/kv/migration.ts and key-sync.ts name each of them.

import { describe, expect, test } from "vitest";
import { finishKVMigration, haloKV, kvMigrationStatus } from "../../../client/kv/index.ts";
import { hasMigrationRecords } from "../../../client/kv/jobs.ts";
import { KV_MIGRATION_NAMESPACE } from "../../../common/keys/kv-namespace.ts";
import { createWorld, now, pass } from "./world.ts";

const BACKFILL = { name: "backfill" } as const;
const REPAIR = { name: "backfill", repair: true } as const;
const RECONCILE = { name: "reconcile" } as const;

const manyKeys = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, `${at}`]));

describe("while KV answers the reads", () => {
  test("a write reaches both stores, and reads do not need Halo", async () => {
    const { kv, readsKV, onlyHalo, faults } = await createWorld({ old: "1" });
    await readsKV.put("a", "2", { expirationTtl: 600, metadata: { by: "Zoë" } });
    const listed = [{ name: "a", expiration: now() + 600, metadata: { by: "Zoë" } }];
    expect([(await onlyHalo.list()).keys, (await kv.list({ limit: 1 })).keys]).toEqual([listed, listed]);
    faults.unavailable();
    expect([await readsKV.get("old"), await readsKV.get("a")]).toEqual(["1", "2"]);
  });

  test("a write that KV refuses leaves no marker, so the backfill still copies the key", async () => {
    const { kv, readsKV, onlyHalo, run } = await createWorld();
    await kv.put("a", "old code");
    await expect(readsKV.put("a", "too soon")).rejects.toThrow("429");
    expect(await run(BACKFILL)).toEqual({ copied: 1, equal: 1 });
    expect(await onlyHalo.get("a")).toBe("old code");
  });

  test("atomic operations are refused", async () => {
    const { readsKV } = await createWorld({ a: "1" });
    const calls = [readsKV.increment("a"), readsKV.getAndDelete("a"), readsKV.compareAndSet("a", null, "")];
    for (const call of calls) await expect(call).rejects.toThrow('set "read" to "halo"');
  });
});

describe("the backfill", () => {
  test("waits for KV's caches first", async () => {
    const { step, onlyHalo } = await createWorld({ a: "1" });
    expect(await step(BACKFILL)).toMatchObject({ pass: "wait", wait: { leftMs: 120_000 } });
    pass(119);
    expect(await step(BACKFILL)).toMatchObject({ pass: "wait", wait: { leftMs: 1_000 } });
    pass(1);
    expect([(await step(BACKFILL)).pass, await onlyHalo.get("a")]).toEqual(["repair", null]);
  });

  test("copies bytes, metadata and expiry, also of large values", async () => {
    const { kv, onlyHalo, run } = await createWorld();
    const large = Buffer.alloc(1_500_000, "\xff\x00a", "latin1");
    const options = { expiration: now() + 900, metadata: [1] };
    await Promise.all([kv.put("a/../b", "", options), kv.put("large", large, options)]);
    expect(await run(BACKFILL)).toEqual({ copied: 2, equal: 2 });
    expect((await onlyHalo.list()).keys).toEqual(["a/../b", "large"].map((name) => ({ name, ...options })));
    expect(large.equals(Buffer.from((await onlyHalo.get("large", "arrayBuffer")) as ArrayBuffer))).toBe(true);
    pass(900);
    expect(await onlyHalo.get("a/../b")).toBeNull();
  });

  test("brings back no overwritten, deleted or expired key, however long KV is stale", async () => {
    const { kv, readsKV, onlyHalo, run } = await createWorld({ written: "old", deleted: "old", expired: "old" });
    kv.freezeReads();
    await readsKV.put("written", "new");
    await readsKV.delete("deleted");
    await readsKV.put("expired", "new", { expirationTtl: 60 });
    pass(365 * 86_400);
    expect(await run(BACKFILL)).toMatchObject({ different: 3 });
    expect([...(await onlyHalo.get(["written", "deleted", "expired"])).values()]).toEqual(["new", null, null]);
  });

  describe.each(["readsKV", "readsHalo"] as const)("beside an isolate that %s", (phase) => {
    describe.each(["after KV list", "before Halo GET /v1/kv/a", "after KV get a", "before Halo PUT /v1/kv/a"])(
      "and changes the key %s",
      (point) => {
        test.each([
          ["a write", "new"],
          ["a delete", null],
        ])("%s wins", async (_, value) => {
          const world = await createWorld({ a: "old" });
          await world.recordBackfill();
          world.kv.freezeReads();
          world.hooks.once(point, () => (value === null ? world[phase].delete("a") : world[phase].put("a", value)));
          expect(await world.run(BACKFILL)).toEqual({ skipped: 1 });
          await world.idle();
          expect(await world.onlyHalo.get("a")).toBe(value);
        });
      },
    );
  });

  test("a key that expires between its read and its copy stays expired", async () => {
    const { kv, hooks, onlyHalo, run } = await createWorld();
    await kv.put("a", "session", { expirationTtl: 125 });
    hooks.once("after KV get a", () => pass(10));
    await run(BACKFILL);
    expect(await onlyHalo.get("a")).toBeNull();
  });

  test("repairs a key that it has left to a write which Halo then missed", async () => {
    const { readsKV, onlyHalo, faults, run } = await createWorld({ a: "old" });
    faults.unavailable({ key: "a", times: 1 });
    await readsKV.put("a", "new");
    expect(await run({ ...REPAIR, waitMs: 0 })).toEqual({ different: 1, examples: ["a"] });
    expect([await run(BACKFILL), await onlyHalo.get("a")]).toEqual([{ repaired: 1, equal: 1 }, "new"]);
  });

  test("reports a recent delete that Halo has missed", async () => {
    const { readsKV, faults, run } = await createWorld({ a: "signed in" });
    await run(BACKFILL);
    faults.unavailable({ key: "a", times: 1 });
    await readsKV.delete("a");
    expect(await run({ ...BACKFILL, waitMs: 0 })).toEqual({ different: 1, examples: ["a"] });
  });

  test("downloads no value that an earlier run has copied, because that read has no limit", async () => {
    const { hooks, halo, step, run, runUntil } = await createWorld({ a: "1" });
    await run(BACKFILL);
    const calls: string[] = [];
    hooks.once("before Halo GET /v1/kv/a", () => calls.push("read"));
    await runUntil("copy", BACKFILL);
    calls.push((await step(BACKFILL)).pass);
    await halo.get("a");
    expect(calls).toEqual(["compare", "read"]);
  });

  test("resumes at the step that failed, and can start anew", async () => {
    const { hooks, step, run, runUntil, onlyHalo } = await createWorld(manyKeys(230));
    const job = { ...BACKFILL, waitMs: 0 };
    await runUntil("copy", job);
    expect(await step(job)).toMatchObject({ pass: "copy", keys: 100 });
    hooks.once("before KV get k200", () => Promise.reject(new Error("KV GET failed: 500")));
    await expect(step(job)).rejects.toThrow("500");
    expect(await step(job)).toMatchObject({ pass: "copy", keys: 200 });
    expect(await step({ ...job, restart: true })).toMatchObject({ pass: "repair", keys: 0 });
    expect(await run(job)).toEqual({ copied: 30, equal: 230 });
    expect((await onlyHalo.list()).keys).toHaveLength(230);
  });

  test("starts again 26 hours after its last step, and finds what KV alone has got since", async () => {
    const { kv, run, runUntil } = await createWorld({ role: "admin" });
    await runUntil("compare-halo", BACKFILL);
    await kv.put("role", "banned");
    pass(26 * 3_600);
    expect(await run(BACKFILL)).toEqual({ different: 1, examples: ["role"] });
  });

  test("may span several days, and may wait for longer than it may pause", async () => {
    const { step, runUntil } = await createWorld(manyKeys(230));
    const job = { ...BACKFILL, waitMs: 48 * 3_600_000 };
    const { startedAt } = await step(job);
    pass(48 * 3_600);
    expect(await step(job)).toMatchObject({ pass: "repair", startedAt });
    await runUntil("copy", job);
    for (const keys of [100, 200]) {
      pass(26 * 3_600 - 1);
      expect(await step(job)).toMatchObject({ pass: "copy", keys, startedAt });
    }
  });

  test.each(["wait", "compare"] as const)("takes a longer wait after an interruption in the pass %s", async (name) => {
    const { step, runUntil } = await createWorld({ a: "1" });
    await runUntil(name, BACKFILL);
    expect(await step({ ...BACKFILL, waitMs: 600_000 })).toMatchObject({ wait: { leftMs: 600_000 } });
    pass(100);
    for (const waitMs of [undefined, 600_000])
      expect(await step({ ...BACKFILL, waitMs })).toMatchObject({ wait: { leftMs: 500_000 } });
  });

  test.each([
    ["kv", "banned", false],
    ["kv", "admin", true],
    ["halo", "banned", true],
  ] as const)("with read %s, and the role %s in KV, leaves an earlier success at %s", async (read, role, isKept) => {
    const { halo, kv, optionsOf, run, step } = await createWorld({ role: "admin" });
    await run(BACKFILL);
    await kv.put("role", role);
    pass(3_600);
    while ((await step({ ...BACKFILL, waitMs: 0 }, read)).pass !== "compare-halo");
    expect((await kvMigrationStatus(halo, optionsOf(read))).isBackfilled).toBe(isKept);
  });

  test("does not report a write that has reached KV and is on its way to Halo", async () => {
    const { kv, readsKV, hooks, run, runUntil } = await createWorld({ a: "old" });
    await run(BACKFILL);
    await runUntil("repair", BACKFILL);
    const [inKV, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    hooks.once("after KV put a", () => {
      inKV.resolve();
      return released.promise;
    });
    const write = readsKV.put("a", "new");
    await inKV.promise;
    hooks.once("before pause", () => {
      released.resolve();
      return write;
    });
    expect([kv.text("a"), await run(BACKFILL)]).toEqual(["new", { equal: 1 }]);
  });
});

describe("old code beside new code", () => {
  test("the comparison reports what old code has changed since, and a repair takes it", async () => {
    const { kv, readsKV, onlyHalo, run } = await createWorld();
    for (const key of ["value", "deleted", "metadata", "expiry"]) await readsKV.put(key, "1");
    await readsKV.delete("created");
    pass(1);
    await Promise.all([kv.put("value", "2"), kv.delete("deleted"), kv.put("created", "1")]);
    await Promise.all([kv.put("metadata", "1", { metadata: 1 }), kv.put("expiry", "1", { expirationTtl: 9_000 })]);
    const examples = ["created", "expiry", "metadata", "value", "deleted"];
    expect(await run(BACKFILL)).toEqual({ different: 5, examples });
    expect(await run(REPAIR)).toEqual({ repaired: 5 });
    expect(await run(BACKFILL)).toEqual({ equal: 4 });
    expect((await onlyHalo.list()).keys).toEqual((await kv.list()).keys);
  });

  test.each([
    ["replaces a value", "2", "before Halo PUT /v1/kv/a"],
    ["deletes a key", null, "before Halo DELETE /v1/kv/a"],
  ])("a repair that %s loses to a concurrent write", async (_, ofOldCode, point) => {
    const { kv, readsKV, onlyHalo, hooks, run } = await createWorld();
    await readsKV.put("a", "1");
    pass(1);
    await (ofOldCode === null ? kv.delete("a") : kv.put("a", ofOldCode));
    hooks.once(point, () => readsKV.put("a", "3"));
    await run(REPAIR);
    expect(await onlyHalo.get("a")).toBe("3");
  });

  test("a session that is about to expire in KV does not stay in Halo for ever", async () => {
    const { kv, readsKV, onlyHalo, run } = await createWorld();
    await readsKV.put("a", "session");
    pass(1);
    await kv.put("a", "session", { expirationTtl: 150 });
    expect(await run(REPAIR)).toEqual({ repaired: 1 });
    pass(60);
    expect(await onlyHalo.get("a")).toBeNull();
  });

  test("a repair distrusts KV for as long as it was told to wait", async () => {
    const { kv, readsKV, onlyHalo, step, run } = await createWorld({ a: "signed in" });
    const job = { ...REPAIR, waitMs: 3_600_000 };
    await step(job);
    pass(3_000);
    kv.freezeReads();
    await readsKV.delete("a");
    expect([await run(job), await onlyHalo.get("a")]).toEqual([{ skipped: 1 }, null]);
  });

  test("a repair does not trust KV for a key that was written recently", async () => {
    const { kv, readsKV, onlyHalo, run } = await createWorld({ a: "old" });
    kv.freezeReads();
    await readsKV.put("a", "new");
    expect([await run({ ...REPAIR, waitMs: 0 }), await onlyHalo.get("a")]).toEqual([{ skipped: 1 }, "new"]);
  });
});

describe("while Halo answers the reads", () => {
  test("writes faster than KV allows all succeed, and KV ends with the last", async () => {
    const { kv, readsHalo, hooks, idle } = await createWorld();
    const written = Promise.withResolvers<void>();
    await readsHalo.put("a", "0");
    await idle();
    hooks.once("before pause", () => written.promise);
    for (const value of "12345") await readsHalo.put("a", value, { metadata: value });
    written.resolve();
    await idle();
    expect([await readsHalo.get("a"), kv.text("a"), kv.rows.get("a")?.metadata]).toEqual(["5", "5", "5"]);
  });

  test("a mirror that overtakes a later one is corrected", async () => {
    const { kv, readsHalo, hooks, idle } = await createWorld();
    const mirrored = Promise.withResolvers<void>();
    hooks.once("before KV put a", async () => {
      hooks.once("after KV delete a", mirrored.resolve);
      await readsHalo.delete("a");
      await mirrored.promise;
      pass(1);
    });
    await readsHalo.put("a", "signed in");
    await idle();
    expect(kv.text("a")).toBeUndefined();
  });

  test("atomic operations are mirrored, and a short lifetime becomes KV's shortest", async () => {
    const { kv, readsHalo, idle, run } = await createWorld({ code: "1234" });
    await run(BACKFILL);
    await readsHalo.increment("count", 2, { expirationTtl: 10 });
    await readsHalo.compareAndSet("lock", null, "mine", { expirationTtl: 600 });
    await readsHalo.getAndDelete("code");
    await idle();
    const lifetimes = (await kv.list()).keys.map(({ name, expiration = 0 }) => [name, expiration - now()]);
    expect(Object.fromEntries(lifetimes)).toEqual({ count: 60, lock: 600 });
  });

  test("a lifetime that ends after 2038 is mirrored", async () => {
    const { kv, readsHalo, idle } = await createWorld();
    await readsHalo.put("a", "1", { expirationTtl: 999_999_999 });
    await idle();
    expect(kv.rows.get("a")?.expiration).toBe(now() + 999_999_999);
  });

  test("a write whose reply is lost is mirrored too", async () => {
    const { kv, readsHalo, faults, idle } = await createWorld();
    faults.loseReply({ key: "a", times: 1 });
    await expect(readsHalo.put("a", "1")).rejects.toThrow("KV PUT failed");
    await idle();
    expect(kv.text("a")).toBe("1");
  });

  test("a reconciliation does not report a recent write that KV does not show yet", async () => {
    const { kv, readsHalo, idle, step, run } = await createWorld({ a: "old" });
    await run(BACKFILL);
    while ((await step(RECONCILE, "halo")).wait === undefined);
    pass(30);
    kv.freezeReads();
    await readsHalo.put("a", "new");
    await idle();
    expect(await run(RECONCILE, "halo")).toEqual({ skipped: 1 });
  });

  test("a repair is refused", async () => {
    const { step } = await createWorld();
    await expect(step(REPAIR, "halo")).rejects.toThrow("only for a backfill while KV answers");
  });
});

describe("isolates in different phases", () => {
  test("each sees the writes of the other", async () => {
    const { readsKV, readsHalo, idle, run } = await createWorld();
    await run(BACKFILL);
    await readsKV.put("a", "1");
    await readsHalo.put("b", "2");
    await idle();
    expect([await readsHalo.get("a"), await readsKV.get("b")]).toEqual(["1", "2"]);
  });

  test.each([
    ["readsKV", "readsHalo"],
    ["readsHalo", "readsKV"],
  ] as const)("a listing that begins where code %s continues where it %s", async (first, second) => {
    const world = await createWorld(manyKeys(3));
    await world.run(BACKFILL);
    const page = await world[first].list({ limit: 2 });
    const rest = await world[second].list({ cursor: page.list_complete ? null : page.cursor });
    expect([...page.keys, ...rest.keys].map(({ name }) => name)).toEqual(["k0", "k1", "k2"]);
  });
});

describe("going back", () => {
  async function afterOutageOfKV() {
    const world = await createWorld({ written: "old", deleted: "old", expired: "old", untouched: "old" });
    await world.run(BACKFILL);
    world.kv.isDown = true;
    await world.readsHalo.put("written", "new");
    await world.readsHalo.delete("deleted");
    await world.readsHalo.put("expired", "new", { expirationTtl: 60 });
    await world.idle();
    pass(3_600);
    return world;
  }

  test("the reconciliation exports the writes, deletes and expiries that KV has missed", async () => {
    const { kv, run } = await afterOutageOfKV();
    expect(await run(RECONCILE)).toEqual({
      failed: 3,
      different: 3,
      equal: 1,
      examples: ["deleted", "expired", "written"],
    });
    kv.isDown = false;
    expect(await run(RECONCILE)).toEqual({ exported: 3, equal: 2 });
    expect([...kv.rows.keys()].map((key) => `${key}: ${kv.text(key)}`)).toEqual(["written: new", "untouched: old"]);
  });

  test("a repair never undoes a write that KV has missed", async () => {
    const { onlyHalo, run } = await afterOutageOfKV();
    expect(await run(REPAIR)).toMatchObject({ different: 3 });
    expect([...(await onlyHalo.get(["written", "deleted", "expired"])).values()]).toEqual(["new", null, null]);
  });

  test("a write that the export overwrites on its way to Halo is reported, and the next run exports it", async () => {
    const { kv, readsKV, hooks, step, run } = await afterOutageOfKV();
    kv.isDown = false;
    hooks.once("after KV put written", () => {
      pass(1);
      return step(RECONCILE);
    });
    await readsKV.put("written", "newest");
    expect([kv.text("written"), await run(RECONCILE)]).toMatchObject(["new", { examples: ["written"] }]);
    await run(RECONCILE);
    expect(kv.text("written")).toBe("newest");
  });

  test("a run that was interrupted before the deployment starts anew after it", async () => {
    const { kv, readsHalo, idle, step, run } = await createWorld();
    while ((await step(RECONCILE, "halo")).wait === undefined);
    pass(600);
    kv.isDown = true;
    await readsHalo.put("a", "1");
    await idle();
    kv.isDown = false;
    expect([await run(RECONCILE), kv.text("a")]).toEqual([{ exported: 1, equal: 1 }, "1"]);
  });

  test("a late isolate's write that KV has missed is reported, although it is recent", async () => {
    const { kv, readsHalo, idle, step, run } = await createWorld({ a: "signed in" });
    await run(BACKFILL);
    while ((await step(RECONCILE)).wait === undefined);
    pass(30);
    kv.isDown = true;
    await readsHalo.delete("a");
    await idle();
    expect(await run(RECONCILE)).toEqual({ different: 1, examples: ["a"] });
  });

  test("a write that the export overwrites is reported even if its marker is late", async () => {
    const { kv, readsKV, hooks, step, run } = await afterOutageOfKV();
    kv.isDown = false;
    hooks.once("after KV delete written", async () => {
      pass(1);
      while ((await step(RECONCILE)).wait === undefined);
      pass(10);
    });
    await readsKV.delete("written");
    expect([kv.text("written"), await run(RECONCILE)]).toMatchObject(["new", { examples: ["written"] }]);
  });

  test("a key that the application writes to KV during the wait is not reported", async () => {
    const { kv, readsKV, step, run } = await afterOutageOfKV();
    kv.isDown = false;
    while ((await step(RECONCILE)).wait === undefined);
    pass(100);
    kv.freezeReads();
    await readsKV.put("written", "newest");
    expect(await run(RECONCILE)).toEqual({ exported: 3, equal: 1, skipped: 1 });
  });

  test("a reconciliation before the backfill deletes nothing from KV", async () => {
    const { kv, run } = await createWorld({ a: "1" });
    expect([await run(RECONCILE), kv.text("a")]).toEqual([{ different: 1, examples: ["a"] }, "1"]);
  });

  test("after the migration, a reconciliation fills an empty KV namespace", async () => {
    const { kv, onlyHalo, run } = await createWorld();
    await onlyHalo.put("large", "x".repeat(1_100_000), { expirationTtl: 9_000, metadata: "m" });
    const { keys } = await onlyHalo.list();
    expect(await run(RECONCILE, "halo")).toEqual({ exported: 1, equal: 1 });
    expect((await kv.list()).keys).toEqual(keys);
  });
});

test("finishing removes the markers of this namespace only, and no data", async () => {
  const { halo, kv, readsKV, onlyHalo } = await createWorld();
  const other = haloKV(halo.namespace("other"), { kv: kv as never, read: "kv", waitUntil: () => undefined });
  await Promise.all([readsKV.put("a", "1"), other.put("b", "2")]);
  expect(await hasMigrationRecords(halo)).toBe(true);
  await finishKVMigration(halo);
  expect(await hasMigrationRecords(halo)).toBe(false);
  const { items } = await halo.namespace(KV_MIGRATION_NAMESPACE).scanPage();
  expect([items.map(({ key }) => key), await onlyHalo.get("a")]).toEqual([["kv.other/kv/b"], "1"]);
});
