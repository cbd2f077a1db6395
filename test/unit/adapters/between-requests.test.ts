// Calls of adapters that send several dependent requests. In each test, another client writes between two of them, or
// one fails. session-conditions.test.ts has the races of Better Auth's session list.

import { describe, expect, test } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { SESSION_LIST } from "../../../client/adapters/better-auth-sessions.ts";
import { hitCounter } from "../../../client/adapters/hit-counter.ts";
import { KeyValueStore } from "../../../client/adapters/key-value-store.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import { type Halo, HaloUnavailableError, text } from "../../../client/index.ts";
import { twoClients } from "../client/two-clients.ts";

describe("Better Auth", () => {
  const LIST = `${SESSION_LIST}ada`;
  const listed = () => JSON.stringify([{ token: "t", expiresAt: Date.now() + 60_000 }]);
  const sessionOf = (role: string, updatedAt: string) =>
    JSON.stringify({ session: { token: "t", userId: "ada" }, user: { role, updatedAt } });
  const ADMIN = sessionOf("admin", "2026-01-01");
  const DEMOTED = sessionOf("user", "2026-01-02");

  function twoRequests() {
    const { halo, other, script } = twoClients();
    return { storage: haloStorage(halo), other: haloStorage(other), script };
  }

  test("race: an update of a session does not undo a sign-out that follows its read", async () => {
    const { storage, other, script } = twoRequests();
    await other.set("t", ADMIN, 60);
    script.before("PUT", () => other.delete("t"));
    await storage.set("t", ADMIN, 60);
    expect(await other.get("t")).toBeNull();
  });

  test("race: an update of a session does not restore a role that is removed after its read", async () => {
    const { storage, other, script } = twoRequests();
    await other.set("t", ADMIN, 60);
    script.before("PUT", () => other.set("t", DEMOTED, 60));
    await storage.set("t", ADMIN, 60);
    expect(JSON.parse((await other.get("t")) ?? "")).toEqual({ session: { token: "t", userId: "ada" } });
  });

  test("an update whose read fails ends the session, because it may have removed a role", async () => {
    const { storage, other, script } = twoRequests();
    await other.set("t", ADMIN, 60);
    script.refuse("GET");
    await expect(storage.set("t", DEMOTED, 60)).rejects.toThrow(HaloUnavailableError);
    expect(await other.get("t")).toBeNull();
  });

  test("a sign-in whose reservation fails rejects, and does not list its session", async () => {
    const { storage, other, script } = twoRequests();
    script.refuse("PUT");
    await expect(storage.set(LIST, listed(), 60)).rejects.toThrow(HaloUnavailableError);
    expect(await other.get(LIST)).toBeNull();
  });

  test("a read that cannot mark a reserved session rejects, because the sign-in could store an outdated role", async () => {
    const { storage, other, script } = twoRequests();
    await other.set(LIST, listed(), 60);
    script.refuse("PUT");
    await expect(storage.get("t")).rejects.toThrow(HaloUnavailableError);
  });

  test("a sign-out succeeds although the session cannot be removed from its list", async () => {
    const { storage, other, script } = twoRequests();
    await other.set(LIST, listed(), 60);
    await other.set("t", ADMIN, 60);
    script.refuse("DELETE");
    await storage.delete("t");
    expect(await other.get("t")).toBeNull();
  });

  test("a sign-out on a full database rejects if its delete fails too", async () => {
    const { storage, other, script } = twoRequests();
    await other.set("t", ADMIN, 60);
    script.refuse("PUT", "storage-full").refuse("DELETE");
    await expect(storage.delete("t")).rejects.toThrow(HaloUnavailableError);
  });
});

describe("Astro", () => {
  function twoRequests() {
    const { halo, other, script } = twoClients();
    return {
      driver: haloSessionDriver({ halo })(),
      other: haloSessionDriver({ halo: other })(),
      script,
      direct: other,
    };
  }

  test("race: the second attempt of a write does not undo a logout that follows the first", async () => {
    const { driver, other, script, direct } = twoRequests();
    await other.setItem("id", "[1]");
    // A writer whose clock is ahead makes the first attempt fail.
    const [item] = (await direct.scanPage()).items;
    await direct.set(item?.key ?? "", [2], { sourceVersion: Date.now() + 60_000 });
    script.allow("PUT").before("PUT", () => other.removeItem("id"));
    await driver.setItem("id", "[3]");
    expect(await other.getItem("id")).toBeNull();
  });

  test("race: a write that follows a refused update does not keep the session alive", async () => {
    const { driver, other, script } = twoRequests();
    script.refuse("PUT", "value-too-large").before("PUT", () => other.setItem("id", '["admin"]'));
    await expect(driver.setItem("id", '["user"]')).rejects.toMatchObject({ slug: "value-too-large" });
    expect(await other.getItem("id")).toBeNull();
  });

  test("a logout on a full database rejects if its delete fails too", async () => {
    const { driver, script } = twoRequests();
    script.refuse("PUT", "storage-full").refuse("DELETE");
    await expect(driver.removeItem("id")).rejects.toThrow(HaloUnavailableError);
  });
});

describe("React Router", () => {
  async function refusedUpdate() {
    const { halo, other, script } = twoClients();
    const create = (strategy: SessionStrategy<null>) => ({ ...strategy, getSession: async () => ({ data: {} }) });
    const storage = haloSessionStorage(create, { halo, cookie: null });
    const second = haloSessionStorage(create, { halo: other, cookie: null });
    const id = await second.createData({ role: "admin" });
    script.refuse("PUT", "value-too-large");
    return { second, id, script, update: () => storage.updateData(id, { role: "user" }) };
  }

  test("race: a write that follows a refused update does not keep the session alive", async () => {
    const { second, id, script, update } = await refusedUpdate();
    script.before("DELETE", () => second.updateData(id, { role: "admin", visits: 2 }));
    await expect(update()).rejects.toMatchObject({ slug: "value-too-large" });
    expect(await second.readData(id)).toBeNull();
  });

  test("a refused update that cannot end its session rejects with the error of the delete", async () => {
    const { script, update } = await refusedUpdate();
    script.refuse("DELETE");
    await expect(update()).rejects.toThrow(HaloUnavailableError);
  });
});

describe("the store of Keyv, BentoCache and unstorage", () => {
  /** A name with this prefix has a hashed key, and no purge can select the prefix. */
  const LONG = "n".repeat(1_100);

  function twoStores(role: "cache" | "store") {
    const { halo, other, script } = twoClients();
    return { halo, store: new KeyValueStore(halo, role), other: new KeyValueStore(other, "store"), script };
  }

  async function entriesOf(halo: Halo): Promise<[string, string][]> {
    const entries = [];
    for await (const entry of new KeyvHalo(halo).iterator()) entries.push(entry);
    return entries;
  }

  test("a refused write of a cache returns false if the delete of the old value fails", async () => {
    const { store, script } = twoStores("cache");
    script.refuse("PUT", "value-too-large").refuse("DELETE");
    expect(await store.set("k", "new", text, {})).toBe(false);
  });

  test.for([
    ["its name", "GET /v1/kv/"],
    ["its value", "POST /v1/batch"],
  ] as const)("race: a listing leaves out a key that is deleted before the read of %s", async ([, request]) => {
    const { halo, other, script } = twoStores("cache");
    for (const name of ["kept", LONG]) await other.set(name, "1", text, {});
    script.before(request, () => other.delete(LONG));
    expect(await entriesOf(halo)).toEqual([["kept", "1"]]);
  });

  test.for([
    ["a name", "GET /v1/kv/"],
    ["the values", "POST /v1/batch"],
  ] as const)("a listing rejects if the read of %s fails, even in a cache", async ([, request]) => {
    const { halo, other, script } = twoStores("cache");
    await other.set(LONG, "1", text, {});
    script.refuse(request);
    await expect(entriesOf(halo)).rejects.toThrow(HaloUnavailableError);
  });

  test("a clear of a long prefix rejects if its deletes fail", async () => {
    const { store, other, script } = twoStores("cache");
    await other.set(LONG, "1", text, {});
    script.refuse("POST /v1/batch");
    await expect(store.clear(LONG)).rejects.toThrow(HaloUnavailableError);
  });

  test("a read of many rejects if the separate read of a large value fails, instead of reporting a miss", async () => {
    const { store, other, script } = twoStores("store");
    await other.set("large", "x".repeat(1_048_577), text, {});
    script.refuse("GET /v1/kv/large");
    await expect(store.getTexts(["large"])).rejects.toThrow(HaloUnavailableError);
  });
});

describe("a limiter without space for another rate limit", () => {
  const RULE = { limit: 5, windowMs: 60_000 };

  test("race: adds its request to one that another isolate has just counted in the fallback counter", async () => {
    const { halo, script } = twoClients();
    const count = () => hitCounter(halo, RULE).add("ada", 1);
    script.refuse("POST /v1/limits/", "storage-full").before("POST /v1/counters/", count);
    script.refuse("POST /v1/limits/", "storage-full");
    expect((await count()).count).toBe(2);
  });

  test("rejects if the fallback counter fails, instead of allowing the request", async () => {
    const { halo, script } = twoClients();
    script.refuse("POST /v1/limits/", "storage-full").refuse("POST /v1/counters/");
    await expect(hitCounter(halo, RULE).add("ada", 1)).rejects.toThrow(HaloUnavailableError);
  });
});
