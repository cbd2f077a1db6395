// Sessions that are large, that Halo refuses to store, or that several requests write at once.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import unstorage from "../../../client/adapters/unstorage.ts";
import { Halo, HaloFullError } from "../../../client/index.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { authOn } from "../../support/better-auth.ts";
import { passUntil } from "../../support/fake-time.ts";

const LARGE = "x".repeat(1_200_000);
const DAY_MS = 86_400_000;

let halo: Halo;
/** The problem with which Halo refuses every PUT. */
let refusal: { readonly status: number; readonly type: string } | undefined;
const FULL = { status: 507, type: "/problems/storage-full" };
const TOO_LARGE = { status: 413, type: "/problems/value-too-large" };

beforeEach(() => {
  const { binding } = createTestHalo();
  refusal = undefined;
  async function request(sent: HaloRequest) {
    // A tombstone has one byte, and is never too large.
    const fits = refusal === TOO_LARGE && sent.body instanceof Uint8Array && sent.body.length === 1;
    if (refusal === undefined || sent.method !== "PUT" || fits) return await binding.request(sent);
    const body = new TextEncoder().encode(JSON.stringify(refusal));
    return { status: refusal.status, headers: { "content-type": "application/problem+json" }, body };
  }
  halo = new Halo({ binding: { request }, onError() {} });
});

afterEach(() => void vi.useRealTimers());

describe("Better Auth", () => {
  async function withTwoAdmins(auth: ReturnType<typeof authOn>, more?: object) {
    const [chef, cook] = [await auth.signUp("chef"), await auth.signUp("cook", more)];
    const userId = (await auth.userOf(cook))?.id;
    const demote = async () =>
      expect((await auth.send("/admin/set-role", chef, { userId, role: "user" })).status).toBe(200);
    return { chef, cook, demote };
  }

  test("a user with a large picture loses a role, and the sessions take no space for the picture", async () => {
    const auth = authOn(haloStorage(halo), { refreshes: true });
    const { cook, demote } = await withTwoAdmins(auth, { image: LARGE });
    await demote();
    const user = await auth.userOf(cook);
    expect([user?.role, user?.image?.length]).toEqual(["user", LARGE.length]);
    const { items } = await halo.namespace("kv.better-auth").scanPage();
    expect(Math.max(...items.map(({ size }) => size))).toBeLessThan(1_000);
  });

  test("a session with large fields of its own is stored", async () => {
    const [storage, value] = [haloStorage(halo), JSON.stringify({ session: { token: "t", LARGE }, user: {} })];
    await storage.set("t", value, 60);
    expect((await storage.get("t")) === value).toBe(true);
  });

  test.each([FULL, TOO_LARGE])("a new role that is refused with $status ends the session", async (problem) => {
    const auth = authOn(haloStorage(halo));
    const { chef, cook, demote } = await withTwoAdmins(auth);
    refusal = problem;
    await demote();
    expect([await auth.userOf(cook), (await auth.userOf(chef))?.name]).toEqual([undefined, "chef"]);
  });

  test("race: a sign-out whose tombstone fails is not acknowledged, because a refresh could undo a plain delete", async () => {
    const storage = haloStorage(halo);
    await storage.set("t", JSON.stringify({ session: { token: "t", userId: "ada" }, user: {} }), 60);
    refusal = { status: 503, type: "/problems/unavailable" };
    await expect(storage.delete("t")).rejects.toThrow("unavailable");
  });

  test("a write of the session list that loses every attempt rejects with transaction-conflict", async () => {
    refusal = { status: 412, type: "/problems/precondition-failed" };
    const list = JSON.stringify([{ token: "t", expiresAt: Date.now() + 60_000 }]);
    await expect(haloStorage(halo).set("active-sessions-ada", list, 60)).rejects.toMatchObject({
      name: "HaloConflictError",
      slug: "transaction-conflict",
    });
  });

  test("a full database leaves sessions usable although they cannot be extended, and they can be revoked", async () => {
    const auth = authOn(haloStorage(halo), { refreshes: true });
    const [laptop, phone] = [await auth.signUp("ada"), await auth.signIn("ada")];
    refusal = FULL;
    for (let request = 0; request < 2; request++) expect((await auth.userOf(phone))?.name).toBe("ada");
    expect((await auth.send("/revoke-other-sessions", laptop, {})).status).toBe(200);
    expect([await auth.userOf(phone), (await auth.userOf(laptop))?.name]).toEqual([undefined, "ada"]);
    expect((await auth.send("/revoke-sessions", laptop, {})).status).toBe(200);
    expect(await auth.userOf(laptop)).toBeUndefined();
  });

  test("an extension that fails does not end the session", async () => {
    const storage = haloStorage(halo);
    const until = (expiresAt: string) =>
      JSON.stringify({ session: { token: "t", userId: "ada", expiresAt }, user: {} });
    await storage.set("t", until("2100-01-01"), 60);
    // Halo would still accept a tombstone with this refusal.
    refusal = TOO_LARGE;
    await expect(storage.set("t", until("2100-01-02"), 120)).rejects.toMatchObject({ status: 413 });
    expect(await storage.get("t")).toBe(until("2100-01-01"));
  });

  test("a refresh that raced setRole does not restore the old role", async () => {
    const storage = haloStorage(halo);
    let beforeNextWrite: (() => Promise<void>) | undefined;
    const set: typeof storage.set = async (...written) => {
      const run = beforeNextWrite;
      beforeNextWrite = undefined;
      await run?.();
      await storage.set(...written);
    };
    const auth = authOn({ ...storage, set }, { refreshes: true });
    const { cook, demote } = await withTwoAdmins(auth);
    const signedUpAt = Date.now();
    await passUntil(() => Date.now() > signedUpAt);
    beforeNextWrite = demote;
    await auth.userOf(cook);
    expect((await auth.userOf(cook))?.role).toBe("user");
  });

  test("a sign-in that raced setRole does not keep the old role", async () => {
    const storage = haloStorage(halo);
    let beforeNextSession: (() => Promise<void>) | undefined;
    const set: typeof storage.set = async (name, ...rest) => {
      const run = name.startsWith("active-sessions-") ? undefined : beforeNextSession;
      if (run !== undefined) beforeNextSession = undefined;
      await run?.();
      await storage.set(name, ...rest);
    };
    const auth = authOn({ ...storage, set });
    beforeNextSession = (await withTwoAdmins(auth)).demote;
    expect((await auth.userOf(await auth.signIn("cook")))?.role).toBe("user");
  });

  test("simultaneous sign-ins are all listed, and can all be revoked", async () => {
    const auth = authOn(haloStorage(halo));
    const own = await auth.signUp("ada");
    const others = await Promise.all(Array.from({ length: 10 }, () => auth.signIn("ada")));
    const valid = async () => (await Promise.all([own, ...others].map(auth.userOf))).filter(Boolean).length;
    expect(await valid()).toBe(11);
    await auth.send("/revoke-other-sessions", own, {});
    expect([await valid(), (await auth.userOf(own))?.name]).toEqual([1, "ada"]);
  });

  test("a sign-in during the sign-out of the only session stays listed, and the list ends with its last session", async () => {
    const storage = haloStorage(halo);
    let phone = "";
    const remove = async (name: string) => {
      if (name.startsWith("active-sessions-") && phone === "") phone = await auth.signIn("ada");
      await storage.delete(name);
    };
    const auth = authOn({ ...storage, delete: remove });
    await auth.send("/sign-out", await auth.signUp("ada"), {});
    const list = `active-sessions-${(await auth.userOf(phone))?.id}`;
    expect(JSON.parse((await storage.get(list)) ?? "[]")).toHaveLength(1);
    await auth.send("/sign-out", phone, {});
    expect(await storage.get(list)).toBeNull();
  });

  test("the session list lives as long as its longest session, so setRole reaches it after a newer one has expired", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const auth = authOn(haloStorage(createTestHalo()));
    const { cook, demote } = await withTwoAdmins(auth);
    // This session lasts one day, and the first one lasts a week.
    const short = await auth.signIn("cook", { rememberMe: false });
    vi.setSystemTime(Date.now() + 2 * DAY_MS);
    expect(await auth.userOf(short)).toBeUndefined();
    await demote();
    expect((await auth.userOf(cook))?.role).toBe("user");
  });

  test("refuses a verification value of more than 64 KiB", async () => {
    const set = (size: number) => haloStorage(halo).set("verification:state", "x".repeat(size), 60);
    await set(65_536);
    await expect(set(65_537)).rejects.toMatchObject({ slug: "value-too-large" });
  });
});

describe("Astro", () => {
  test("a large session is stored, but not after a logout", async () => {
    const driver = haloSessionDriver({ halo })();
    await driver.setItem("id", LARGE);
    expect((await driver.getItem("id"))?.length).toBe(LARGE.length);
    for (let logout = 0; logout < 2; logout++) await driver.removeItem("id");
    await driver.setItem("id", LARGE);
    expect(await driver.getItem("id")).toBeNull();
  });

  test("the last write wins, although an earlier one came from a clock that is ahead", async () => {
    const driver = haloSessionDriver({ halo })();
    await driver.setItem("id", "[1]");
    const [item] = (await halo.scanPage()).items;
    await halo.set(item?.key ?? "", [2], { sourceVersion: Date.now() + 60_000 });
    await driver.setItem("id", "[3]");
    expect(await driver.getItem("id")).toBe("[3]");
  });

  test("a write that loses 100 attempts in a row rejects", async () => {
    const halo = createTestHalo();
    const { binding } = halo;
    await haloSessionDriver({ halo })().setItem("id", "[1]");
    const key = (await halo.scanPage()).items[0]?.key ?? "";
    const aheadMs = Date.now() + 60_000;
    let attempts = 0;
    async function request(sent: HaloRequest) {
      // The other writer stops at some point, so that a write without a limit fails this test and does not hang.
      if (sent.method === "PUT" && ++attempts < 200)
        await halo.set(key, [2], { sourceVersion: aheadMs + 2 * attempts });
      return await binding.request(sent);
    }
    const driver = haloSessionDriver({ halo: new Halo({ binding: { request } }) })();
    await expect(driver.setItem("id", "[3]")).rejects.toMatchObject({ status: 412 });
    expect(attempts).toBe(100);
  });

  test("a refused update and a logout end their sessions while the database is full", async () => {
    const driver = haloSessionDriver({ halo })();
    for (const id of ["a", "b"]) await driver.setItem(id, "[1]");
    refusal = FULL;
    await expect(driver.setItem("a", "[2]")).rejects.toThrow(HaloFullError);
    await driver.removeItem("b");
    expect([await driver.getItem("a"), await driver.getItem("b")]).toEqual([null, null]);
  });
});

describe.each([FULL, TOO_LARGE])("an update that is refused with $status", (problem) => {
  test("ends a session of React Router", async () => {
    const create = (strategy: SessionStrategy<null>) => ({ ...strategy, getSession: async () => ({ data: {} }) });
    const storage = haloSessionStorage(create, { halo, cookie: null });
    const id = await storage.createData({ role: "admin", LARGE });
    refusal = problem;
    await expect(storage.updateData(id, { role: "user" })).rejects.toMatchObject({ status: problem.status });
    expect(await storage.readData(id)).toBeNull();
  });

  test("removes the old value from a cache, but not from a store", async () => {
    const [cache, store] = [new KeyvHalo(halo), unstorage({ halo })];
    await cache.set("cached", "old");
    await store.setItem?.("stored", "old", {});
    refusal = problem;
    await Promise.allSettled([cache.set("cached", "new"), store.setItem?.("stored", "new", {})]);
    expect((await halo.scanPage()).items.map(({ key }) => key)).toEqual(["stored"]);
  });
});
