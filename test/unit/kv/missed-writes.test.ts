// Writes that go to KV first while Halo fails. interleavings.test.ts generates such cases; these pin down each rule.

import { beforeEach, describe, expect, test, vi } from "vitest";
import { reportOf } from "../../../cli/kv/status.ts";
import { Halo } from "../../../client/halo.ts";
import { haloKV, kvMigrationStatus } from "../../../client/kv/index.ts";
import { HALO_WAIT_MS } from "../../../client/kv/migration.ts";
import { newPendingId, PENDING_PREFIX } from "../../../client/kv/pending-writes.ts";
import { GATE_CHECK_MS, KV_CHECK_MS } from "../../../client/kv/read-gate.ts";
import { INLINE_BYTES_MAX } from "../../../client/kv/store.ts";
import { later } from "../../support/fake-time.ts";
import { createWorld, now, pass } from "./world.ts";

const REPAIR = { name: "repair" } as const;
const RECONCILE = { name: "reconcile" } as const;

beforeEach(() => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  return () => logged.mockRestore();
});

async function backfilled() {
  const world = await createWorld({ a: "old" });
  await world.run({ name: "backfill" });
  return {
    ...world,
    /** Runs writes during an outage of Halo that outlasts their work in the background. */
    async missed(writes: () => Promise<unknown>): Promise<void> {
      world.faults.unavailable();
      await writes();
      await world.idle();
      world.faults.clear();
    },
    /** Only Halo has versions. */
    answersFromHalo: () => world.readsHalo.getWithVersion("any").then(Boolean, () => false),
  };
}

describe("a write", () => {
  test("costs one write of KV while Halo works, and leaves no record", async () => {
    const { kv, readsKV, idle, answersFromHalo } = await backfilled();
    await readsKV.put("a", "new");
    await idle();
    pass(3_600);
    expect([kv.writes, await answersFromHalo()]).toEqual([2, true]);
  });

  test.each(["new", null])("of %j is in Halo when its caller continues", async (value) => {
    const { readsKV, onlyHalo, hooks } = await backfilled();
    hooks.once(`before Halo ${value === null ? "DELETE" : "PUT"} /v1/kv/a`, () => later(100, undefined));
    await (value === null ? readsKV.delete("a") : readsKV.put("a", value));
    expect(await onlyHalo.get("a")).toBe(value);
  });

  test("waits once for a Halo that hangs", async () => {
    const { kv, optionsOf } = await backfilled();
    const hanging = new Halo({ binding: { request: () => new Promise(() => undefined) }, deadlineMs: 50 });
    const timeout = vi.fn(async (_ms: number) => undefined);
    await haloKV(hanging, { ...optionsOf("kv"), timeout } as never).delete("a");
    expect([kv.text("a"), timeout.mock.calls.map(([ms]) => ms)]).toEqual([undefined, [HALO_WAIT_MS]]);
  });

  test("reaches Halo by itself after a short outage, with the expiry that it has in KV", async () => {
    const { kv, readsKV, onlyHalo, faults, hooks, idle, answersFromHalo } = await backfilled();
    faults.unavailable();
    hooks.once("after pause", () => faults.clear());
    const expiration = now() + 600;
    await readsKV.put("a", "new", { expirationTtl: 600 });
    await idle();
    expect([[...kv.rows.keys()], await answersFromHalo()]).toEqual([["a"], true]);
    expect((await onlyHalo.list()).keys).toEqual([{ name: "a", expiration }]);
  });

  test.for([
    ["readsKV", "later"],
    ["readsKV", null],
    ["readsHalo", "later"],
    ["readsHalo", null],
  ] as const)("that catches up does not replace a later one (%s, %s)", async ([phase, value]) => {
    const world = await backfilled();
    expect(await world.answersFromHalo()).toBe(true);
    world.faults.unavailable();
    world.hooks.once("after pause", () => {
      world.faults.clear();
      return value === null ? world[phase].delete("a") : world[phase].put("a", value);
    });
    await world.readsKV.put("a", "earlier");
    await world.idle();
    expect(await world.onlyHalo.get("a")).toBe(value);
  });

  test("is left to a repair if Halo returns so late that its background work could be cut short", async () => {
    const { readsKV, onlyHalo, faults, hooks, idle, run } = await backfilled();
    faults.unavailable();
    hooks.once("after pause", () => {
      pass(20);
      faults.clear();
    });
    await readsKV.put("a", "new");
    await idle();
    expect([await onlyHalo.get("a"), await run(REPAIR), await onlyHalo.get("a")]).toEqual([
      "old",
      { repaired: 1 },
      "new",
    ]);
  });

  test("race: that reaches Halo after a later one keeps its record, so a repair restores the later one", async () => {
    const { readsKV, onlyHalo, hooks, idle, run } = await backfilled();
    hooks.once("before Halo PUT /v1/kv/a", () => {
      pass(1);
      return readsKV.put("a", "later");
    });
    await readsKV.put("a", "earlier");
    await idle();
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, "later"]);
  });

  test("that KV refuses leaves no record", async () => {
    const { kv, readsKV, idle, answersFromHalo } = await backfilled();
    await kv.put("a", "old");
    await expect(readsKV.put("a", "too soon")).rejects.toThrow("429");
    await idle();
    pass(3_600);
    expect(await answersFromHalo()).toBe(true);
  });

  test.each([
    ["KV put() limit exceeded for the day.", false],
    ["KV PUT failed: 408 Request Timeout", true],
    ["KV PUT failed: 500 after KV PUT failed: 429", true],
    ["KV PUT failed: 500 after KV put() limit exceeded", true],
    ["Network connection lost.", true],
  ])("that fails with %j keeps its record only if KV may have applied it", async (message, mayBeApplied) => {
    const { readsKV, hooks, idle, answersFromHalo } = await backfilled();
    hooks.once("before KV put a", () => Promise.reject(new Error(message)));
    await expect(readsKV.put("a", "new")).rejects.toThrow(message);
    await idle();
    pass(3_600);
    expect(await answersFromHalo()).toBe(!mayBeApplied);
  });

  test("does not change the key if neither store takes its record", async () => {
    const { kv, readsKV, missed } = await backfilled();
    vi.spyOn(crypto, "randomUUID").mockReturnValueOnce("0-0-0-0-0").mockReturnValueOnce("0-0-0-0-0");
    await kv.put(PENDING_PREFIX + newPendingId({ key: "a", startedAt: Date.now() }), "");
    await missed(() => expect(readsKV.delete("a")).rejects.toThrow("429"));
    expect(kv.text("a")).toBe("old");
  });
});

describe("a missed write", () => {
  test.for([
    ["a", "new"],
    ["a", null],
    ["ab", "new"],
    ["ab", null],
  ] as const)("is repaired among keys that are prefixes of each other (%s, %s)", async ([key, value]) => {
    const { readsKV, onlyHalo, idle, missed, run } = await backfilled();
    const keys = ["a", "ab", "abc"];
    for (const one of keys) await readsKV.put(one, one);
    await idle();
    pass(3_600);
    await missed(() => (value === null ? readsKV.delete(key) : readsKV.put(key, value)));
    expect(await run(REPAIR)).toEqual({ repaired: 1 });
    for (const one of keys) expect(await onlyHalo.get(one)).toBe(one === key ? value : one);
  });

  test("is hidden from listings, keeps the reads on KV, and is repaired with its metadata and expiry", async () => {
    const { kv, readsKV, readsHalo, onlyHalo, missed, run, answersFromHalo } = await backfilled();
    const [long, options] = ["k".repeat(512), { expiration: now() + 9_000, metadata: 1 }];
    await missed(() => Promise.all([readsKV.delete("a"), readsKV.put(long, "new", options)]));
    const keys = [{ name: long, ...options }];
    expect([await readsHalo.get("a"), (await readsHalo.list()).keys, await answersFromHalo()]).toEqual([
      null,
      keys,
      false,
    ]);
    expect(console.error).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("kv_writes_missed"));
    expect(await run(REPAIR)).toEqual({ repaired: 2 });
    pass(GATE_CHECK_MS / 1_000);
    expect([(await onlyHalo.list()).keys, kv.rows.size, await answersFromHalo()]).toEqual([keys, 1, true]);
  });

  test("sends an isolate that has switched back to KV", async () => {
    const { readsKV, readsHalo, missed, answersFromHalo } = await backfilled();
    expect(await answersFromHalo()).toBe(true);
    await missed(() => readsKV.delete("a"));
    pass(KV_CHECK_MS / 1_000);
    expect(await readsHalo.get("a")).toBeNull();
  });

  test("is not repaired from a KV that may be stale", async () => {
    const { readsKV, missed, run, runUntil, answersFromHalo } = await backfilled();
    await runUntil("repair", REPAIR);
    await missed(() => readsKV.delete("a"));
    expect([await run(REPAIR), await answersFromHalo()]).toEqual([{ skipped: 1 }, false]);
  });

  test("race: is not repaired while KV may still hide a write that followed it closely", async () => {
    const { kv, readsKV, onlyHalo, missed, idle, run, step } = await backfilled();
    await missed(() => readsKV.put("a", "missed"));
    await step(REPAIR);
    pass(30);
    kv.freezeReads();
    await readsKV.put("a", "newest");
    await idle();
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ skipped: 1 }, "newest"]);
  });

  test("is repaired in one run although many records name its key", async () => {
    const { readsKV, onlyHalo, missed, run } = await backfilled();
    for (const value of "12345678") await missed(() => readsKV.put("a", value));
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 8 }, "8"]);
  });

  test("is repaired although its key is written all the time", async () => {
    const { readsKV, onlyHalo, missed, run, runUntil } = await backfilled();
    await missed(() => readsKV.delete("a"));
    await runUntil("repair", REPAIR);
    await readsKV.put("a", "newest");
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, "newest"]);
  });

  test.each([
    ["a later write that KV has missed", "newest"],
    ["a later delete that KV has missed", null],
  ])("does not undo %s", async (_, value) => {
    const { kv, readsKV, readsHalo, onlyHalo, missed, idle, run, answersFromHalo } = await backfilled();
    await answersFromHalo();
    await missed(() => readsKV.put("a", "new"));
    kv.isDown = true;
    await (value === null ? readsHalo.delete("a") : readsHalo.put("a", value));
    await idle();
    kv.isDown = false;
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, value]);
  });

  test("is not replaced by a later write that neither store has taken", async () => {
    const { kv, readsKV, readsHalo, onlyHalo, faults, missed, idle, run, answersFromHalo } = await backfilled();
    pass(60);
    await answersFromHalo();
    await missed(() => readsKV.delete("a"));
    faults.unavailable({ key: "a", times: 1 });
    kv.isDown = true;
    await expect(readsHalo.put("a", "new")).rejects.toThrow("503");
    await idle();
    kv.isDown = false;
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, null]);
  });

  test("that never reached KV does not undo an earlier write that KV has missed", async () => {
    const { kv, readsKV, readsHalo, onlyHalo, idle, run } = await backfilled();
    kv.isDown = true;
    await readsHalo.delete("a");
    await idle();
    await expect(readsKV.put("a", "new")).rejects.toThrow("500");
    kv.isDown = false;
    expect([await run(REPAIR), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, null]);
  });

  test("is not overwritten on the way back, and the status leads there", async () => {
    const { halo, kv, readsKV, readsHalo, optionsOf, missed, idle, run } = await backfilled();
    const back = async () => reportOf("A", await kvMigrationStatus(halo, optionsOf("kv"))).back;
    await readsHalo.put("a", "signed in");
    await idle();
    pass(60);
    await missed(() => readsKV.delete("a"));
    await expect(run(RECONCILE)).rejects.toThrow("kv repair");
    expect(await back()).toContain("kv repair A");
    await run(REPAIR);
    expect(await back()).toContain("kv reconcile A");
    await run(RECONCILE);
    expect([kv.rows.size, await back()]).toEqual([0, expect.stringContaining("plain KV binding")]);
  });
});

describe("while a missed write waits for its repair", () => {
  /** Phase 3 has written `a`, and KV has refused that. Then Halo has missed a write of `b`. */
  async function afterRefusedMirror(value: string | null) {
    const world = await backfilled();
    world.kv.isDown = true;
    await (value === null ? world.readsHalo.delete("a") : world.readsHalo.put("a", value));
    await world.idle();
    world.kv.isDown = false;
    await world.missed(() => world.readsKV.put("b", "missed"));
    pass(3_600);
    expect(await world.answersFromHalo()).toBe(false);
    return world;
  }

  test.each([null, "new"])("no kind of read undoes a write of %j that KV has refused", async (value) => {
    const { readsHalo } = await afterRefusedMirror(value);
    expect([await readsHalo.get("a"), (await readsHalo.getWithMetadata("a")).value]).toEqual([value, value]);
    expect([...(await readsHalo.get(["b", "a", "c"]))]).toEqual(Object.entries({ b: "missed", a: value, c: null }));
    const first = await readsHalo.list({ limit: 1 });
    const rest = await readsHalo.list({ cursor: first.list_complete ? null : first.cursor });
    expect([...first.keys, ...rest.keys].map(({ name }) => name)).toEqual(value === null ? ["b"] : ["a", "b"]);
  });

  test("a read fails with Halo instead of trusting KV", async () => {
    const { readsHalo, faults } = await afterRefusedMirror(null);
    faults.unavailable();
    await expect(readsHalo.get("a")).rejects.toThrow("KV GET failed: 503");
  });

  test.each([null, "newest"])("KV answers for a marked key whose later write of %j Halo has missed", async (value) => {
    const { readsKV, readsHalo, missed } = await afterRefusedMirror("signed in");
    await missed(() => (value === null ? readsKV.delete("a") : readsKV.put("a", value)));
    expect(await readsHalo.get("a")).toBe(value);
  });

  test.each([
    ["small", 1],
    ["large", INLINE_BYTES_MAX + 1],
  ])("KV answers for a marked key if Halo has missed only new metadata of its %s value", async (_, length) => {
    const value = "x".repeat(length);
    const { readsKV, readsHalo, missed } = await afterRefusedMirror(value);
    await missed(() => readsKV.put("a", value, { metadata: "new" }));
    expect((await readsHalo.getWithMetadata("a")).metadata).toBe("new");
  });

  test("the record of a write that never reached KV does not bring a deleted key back", async () => {
    const { kv, readsKV, readsHalo } = await afterRefusedMirror(null);
    kv.isDown = true;
    await expect(readsKV.put("a", "new")).rejects.toThrow("500");
    pass(3_600);
    expect(await readsHalo.get("a")).toBeNull();
  });

  test("a write replaces the missed one only if it succeeds", async () => {
    const { kv, readsKV, readsHalo, faults, missed, idle } = await afterRefusedMirror("signed in");
    await missed(() => readsKV.delete("a"));
    pass(1);
    faults.unavailable({ key: "a", times: 1 });
    await expect(readsHalo.put("a", "failed")).rejects.toThrow("503");
    await idle();
    expect([await readsHalo.get("a"), kv.text("a")]).toEqual([null, undefined]);
    await readsHalo.put("a", "newest");
    await idle();
    pass(3_600);
    expect([await readsHalo.get("a"), kv.text("a")]).toEqual(["newest", "newest"]);
  });

  test("overlapping writes of a busy key leave no further records, so a repair ends in phase 3", async () => {
    const { kv, readsKV, readsHalo, hooks, idle, run, runUntil, answersFromHalo } = await backfilled();
    const overlap = async (isolate: typeof readsKV, value: string) => {
      pass(1);
      hooks.once("after KV put a", () => {
        pass(1);
        return isolate.put("a", value);
      });
      await isolate.put("a", "overtaken");
      await idle();
      pass(GATE_CHECK_MS / 1_000);
    };
    await overlap(readsKV, "1");
    expect(await answersFromHalo()).toBe(false);
    await runUntil("repair", REPAIR);
    await overlap(readsHalo, "2");
    expect(await run(REPAIR)).toEqual({ repaired: 1 });
    await overlap(readsHalo, "3");
    expect([await answersFromHalo(), await readsHalo.get("a"), kv.text("a")]).toEqual([true, "3", "3"]);
  });
});

test("all isolates share one listing of KV, and an outage of KV does not end the reads from Halo", async () => {
  const { halo, optionsOf } = await backfilled();
  const list = vi.fn(optionsOf("halo").kv.list);
  const readInNewIsolate = () => {
    const options = optionsOf("halo");
    options.kv.list = list as never;
    return haloKV(halo, options).getWithVersion("a");
  };
  await readInNewIsolate();
  await readInNewIsolate();
  expect(list).toHaveBeenCalledOnce();
  pass(KV_CHECK_MS / 1_000);
  list.mockRejectedValue(new Error("KV GET failed: 500"));
  expect([(await readInNewIsolate()).value, list.mock.calls.length]).toEqual(["old", 2]);
});

test.each([
  ["kv-only", 0, "kv", "init --replace-kv A", null],
  [{ read: "kv" }, 1, "kv", "kv backfill A", "plain KV binding"],
  [{ read: "halo" }, 1, "kv", "kv backfill A", '"read" to "kv"'],
  [{ read: "kv", isBackfilled: true }, 2, "kv", '"read" to "halo"', "kv reconcile A"],
  [{ read: "kv", isBackfilled: true, hasMissedWrites: true }, 2, "kv", '"read" to "halo"', "kv repair A"],
  [{ read: "halo", isBackfilled: true, hasMissedWrites: true }, 2, "kv", "kv repair A", "kv repair A"],
  [{ read: "halo", isBackfilled: true }, 3, "halo", 'remove "read"', "kv reconcile A"],
  ["markers-left", 4, "halo", "kv finish A", "new, empty KV namespace"],
  ["halo-only", 4, "halo", "Halo's Worker still binds the old KV namespace, remove", "new, empty KV namespace"],
] as const)("the status of %j is phase %i", (given, phase, reads, forwards, back) => {
  const defaults = { isBackfilled: false, hasMissedWrites: false, hasUnconfirmedWrites: false };
  expect(reportOf("A", typeof given === "string" ? given : { ...defaults, ...given })).toMatchObject({
    phase,
    reads,
    forwards: expect.stringContaining(forwards),
    back: back && expect.stringContaining(back),
  });
});

test("a finished binding in HALO_KV is asked to leave it, because its stale KV namespace is still bound", () => {
  expect(reportOf("A", "halo-only", {}, { namespace: "kv.a", home: "enam" }).forwards).toMatch(
    /haloKV .* kv\.a and the home enam; then remove the KV binding A and its entry in HALO_KV together/,
  );
});

test("the commands in a status act on the same deployment as the status", () => {
  const selection = { env: "staging", local: true };
  expect(reportOf("A", "markers-left", selection).back).toMatch(/kv finish A --env staging --local`; then bind/);
  expect(reportOf("A", "markers-left", selection).forwards).toContain("kv finish A --env staging --local`");
  expect(reportOf("A", "kv-only", selection).forwards).toContain("init --replace-kv A --env staging`");
  expect(reportOf("A", "markers-left", { env: "", remote: true }).forwards).toContain('finish A --env "" --remote`');
  expect(reportOf("A", "kv-only", { remote: true }).forwards).toContain("init --replace-kv A`");
});
