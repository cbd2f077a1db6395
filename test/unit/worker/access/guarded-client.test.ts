// Rights to keys: only keys that the principal may use ever reach a shard.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { RESPONSE_PREFIX } from "../../../../common/http/response-keys.ts";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import type { KeyMutation, PurgeScope, TransactionMutation } from "../../../../durable/store/command.ts";
import type { TransactionOperation } from "../../../../durable/wire/commands.ts";
import { NO_NAMESPACES } from "../../../../settings/namespace-settings.ts";
import { type Principal, principalOfKey, principalWith, type Scope } from "../../../../settings/principal.ts";
import { guardedClient, keyRefusal, purgeRefusal } from "../../../../worker/auth/guarded-client.ts";
import { targetIn } from "../../../../worker/http/key-target.ts";
import type { ShardClient } from "../../../../worker/shards/operations.ts";
import { scaled } from "../../../support/effort.ts";
import { inBothOrders } from "./tokens.ts";

/** Records the keys of the requests that it gets. Its answers have no content. */
function recorder() {
  const asked: string[] = [];
  const done = { status: "unavailable", reason: "a recorder", term: 0 } as const;
  const note = (...keys: string[]) => {
    asked.push(...keys);
    return done;
  };
  const keysOf = (mutation: KeyMutation): string[] =>
    mutation.kind === "transaction"
      ? [...mutation.compare, ...mutation.onSuccess, ...mutation.onFailure].map(({ key }) => key)
      : [mutation.key];
  const client: ShardClient = {
    breakers: () => [],
    raiseVersions: async () => [],
    liftBarrier: async () => [],
    read: async ({ key }) => note(key),
    write: async (mutation) => note(...keysOf(mutation)),
    batch: async (operations) => {
      note(...operations.map(({ key }) => key));
      return { items: operations.map(() => done), from: [], level: undefined, clockMs: 0 };
    },
    fill: async ({ key }) => note(key),
    scan: async ({ namespace, prefix }) => note(`${namespace}:${prefix}*`),
    count: async ({ namespace, prefix }) => note(`${namespace}:${prefix}*`),
    part: async (_slot, key) => note(key),
    leader: async () => done,
    purge: async (scopes) => {
      note(...scopes.map(({ namespace }) => `${namespace}:purge`));
      return [];
    },
  };
  return { asked, client };
}

const of = (scopes: readonly Scope[], prefixes?: readonly string[], namespaces?: readonly string[]) =>
  principalWith({ id: "token:t", kind: "token", scopes, prefixes, namespaces }, NO_NAMESPACES);
const NOTHING = new Uint8Array(0);
const put = (key: string, namespace = "") =>
  ({ kind: "put", ...targetIn(namespace, key), value: NOTHING, contentType: "" }) as const;
const get = (key: string, namespace = "") => ({ kind: "get", ...targetIn(namespace, key) }) as const;
const transaction = (parts: Partial<TransactionMutation>): TransactionMutation => ({
  kind: "transaction",
  ...targetIn("", "a/x"),
  compare: [],
  onSuccess: [],
  onFailure: [],
  ...parts,
});
const STRONG = { level: "strong" } as const;
const READ_WRITE: readonly Scope[] = ["read", "write"];

describe("a token with a prefix", () => {
  const principal = of([...READ_WRITE, "purge"], ["a/"]);
  const inside = targetIn("", "a/1");
  const outside = targetIn("", "b/1");

  test("reads, writes, fills, streams and scans only keys within it", async () => {
    const { asked, client } = recorder();
    const guarded = guardedClient(client, principal);
    const fill = { leaseMs: 1, waitMs: 1, isEarly: false, holder: "h" };
    const scan = { ...STRONG, namespace: "", limit: 1, withValues: false };
    for (const target of [inside, outside]) {
      const results = await Promise.all([
        guarded.read({ ...target, level: "strong" }),
        guarded.write({ kind: "delete", ...target }),
        guarded.write({ kind: "touch", ...target }),
        guarded.write({ kind: "increment", ...target, by: "1" }),
        guarded.write({ kind: "append", ...target, value: NOTHING, contentType: "" }),
        guarded.write({ kind: "stage", ...target, upload: "u", part: 0, value: NOTHING }),
        guarded.write({ kind: "release_fill", ...target, token: 1 }),
        guarded.fill({ ...target, ...fill }),
        guarded.part(target.slot, target.key, "u", 0),
        guarded.scan({ ...scan, prefix: target.key }),
        guarded.count({ ...STRONG, namespace: "", prefix: target.key }),
      ]);
      const statuses = new Set(
        results.map((result) => (typeof result === "object" && "status" in result ? result.status : result)),
      );
      expect([...statuses]).toEqual([target === inside ? "unavailable" : "forbidden"]);
    }
    expect(asked).toHaveLength(11);
    expect(asked.every((key) => key.includes("a/1"))).toBe(true);
  });

  test("cannot scan or count by a shorter prefix than its own", async () => {
    const { asked, client } = recorder();
    const guarded = guardedClient(client, principal);
    for (const prefix of ["", "a"]) {
      expect(await guarded.count({ ...STRONG, namespace: "", prefix })).toMatchObject({ status: "forbidden" });
    }
    expect(asked).toEqual([]);
  });

  test("uses only locks and limits with names within it", async () => {
    const { client } = recorder();
    const guarded = guardedClient(client, principal);
    for (const kind of ["lock", "limit"] as const) {
      const within = { ...put("x"), key: systemKey(kind, "", "a/1") };
      const without = { ...put("x"), key: systemKey(kind, "", "b/1") };
      expect(await guarded.write(within)).toMatchObject({ status: "unavailable" });
      expect(await guarded.write(without)).toMatchObject({ status: "forbidden" });
    }
  });

  test("purges keys and prefixes within it, but tags and namespaces only with permissions for the whole namespace", () => {
    const prefix = (text: string) => [{ kind: "prefix", namespace: "", prefix: text }] as const;
    const tag = [{ kind: "tag", namespace: "", tag: "t" }] as const;
    expect(purgeRefusal(principal, prefix("a/1"))).toBeUndefined();
    expect(keyRefusal(principal, "purge", targetIn("", "a/1").key)).toBeUndefined();
    for (const scopes of [prefix("a"), prefix(""), tag]) {
      expect(purgeRefusal(principal, scopes)).toMatchObject({ status: "forbidden" });
    }
    const ofNamespace = of(["purge"], undefined, ["", "s"]);
    expect(purgeRefusal(ofNamespace, [...prefix(""), ...tag])).toBeUndefined();
    expect(purgeRefusal(ofNamespace, [{ kind: "tag", namespace: "other", tag: "t" }])).toMatchObject({
      status: "forbidden",
    });
  });

  test("purges locks and rate limits only with the scope admin", () => {
    const locks = [{ kind: "locks", namespace: "" }] as const;
    expect(purgeRefusal(of(["read", "write", "purge"]), locks)).toMatchObject({ status: "forbidden" });
    expect(purgeRefusal(of(["purge", "admin"]), locks)).toBeUndefined();
  });

  test("cannot purge by skipping the check of the route", async () => {
    const { asked, client } = recorder();
    const purge = guardedClient(client, principal, "purge").purge([{ kind: "tag", namespace: "", tag: "t" }], false);
    await expect(purge).rejects.toThrow("a purge is authorized");
    expect(asked).toEqual([]);
  });
});

describe("a list with one allowed and one forbidden member", () => {
  const [prefixed, reader, writer] = [of([...READ_WRITE, "purge"], ["a/"]), of(["read"]), of(["write"])];
  const namespaced = of([...READ_WRITE, "purge"], undefined, ["mine"]);
  const lock = (namespace: string) => ({ ...put("x"), key: systemKey("lock", namespace, "a/1") });
  const touch = (key: string) => ({ kind: "touch", ...targetIn("", key) }) as const;
  const statusOf = (item: object) => ("status" in item ? item.status : undefined);

  describe.each<[string, Principal, allowed: TransactionOperation, forbidden: TransactionOperation]>([
    ["a read outside the prefix", prefixed, get("a/1"), get("b/1")],
    ["a write outside the prefix", prefixed, put("a/1"), put("b/1")],
    ["a read in another namespace", namespaced, get("k", "mine"), get("k", "other")],
    ["a write in another namespace", namespaced, put("k", "mine"), put("k", "other")],
    ["a lock in a namespace that the token does not name", prefixed, lock(""), lock("other")],
    ["a write without the scope write", reader, get("1"), put("2")],
    ["a touch without the scope write", reader, { ...touch("1"), isAccess: true }, touch("2")],
    ["a read without the scope read", writer, put("1"), get("2")],
    ["a write that returns a value without the scope read", writer, put("1"), { ...put("2"), returnPrevious: true }],
    ["a write of a response without the scope responses", writer, put("1"), put(`${RESPONSE_PREFIX}2`)],
  ])("with %s", (_what, principal, allowed, forbidden) => {
    test.each(inBothOrders(allowed, forbidden))("as its %s loses only that one in a batch", async (_place, list) => {
      const { asked, client } = recorder();
      const { items } = await guardedClient(client, principal).batch(list, STRONG);
      expect(items.map(statusOf)).toEqual(list.map((one) => (one === allowed ? "unavailable" : "forbidden")));
      expect(asked).toEqual([allowed.key]);
    });

    test.each(inBothOrders(allowed, forbidden))("as its %s is refused whole in a transaction", async (_place, list) => {
      const guarded = guardedClient(recorder().client, principal);
      const run = async (parts: Partial<TransactionMutation>) => (await guarded.write(transaction(parts))).status;
      const split = { onSuccess: list.slice(0, 1), onFailure: list.slice(1) };
      const statuses = await Promise.all([{ onSuccess: list }, { onFailure: list }, split].map(run));
      expect(statuses).toEqual(Array(3).fill("forbidden"));
      expect(await run({ onSuccess: [allowed], onFailure: [allowed] })).toBe("unavailable");
    });
  });

  const prefix = (text: string, namespace = "") => ({ kind: "prefix", namespace, prefix: text }) as const;
  const tag = (namespace: string) => ({ kind: "tag", namespace, tag: "t" }) as const;

  describe.each<[string, Principal, allowed: PurgeScope, forbidden: PurgeScope]>([
    ["another prefix", prefixed, prefix("a/"), prefix("b/")],
    ["a tag, which needs the whole namespace,", prefixed, prefix("a/"), tag("")],
    ["a prefix in another namespace", namespaced, prefix("a/", "mine"), prefix("a/", "other")],
    ["a tag in another namespace", namespaced, tag("mine"), tag("other")],
    ["the locks, which need the scope admin,", namespaced, tag("mine"), { kind: "locks", namespace: "mine" }],
  ])("with %s", (_what, principal, allowed, forbidden) => {
    test.each(inBothOrders(allowed, forbidden))("as its %s is refused whole in a purge", (_place, list) => {
      expect(purgeRefusal(principal, [allowed])).toBeUndefined();
      expect(purgeRefusal(principal, list)).toMatchObject({ status: "forbidden" });
    });
  });
});

test("is sent as the owner of its changes, for its share of the shards' tables, unless it is an administrator", async () => {
  const owners = async (scopes: readonly Scope[]) => {
    const seen: unknown[] = [];
    const note = (asked: object) => seen.push("owner" in asked ? asked.owner : undefined);
    const { client } = recorder();
    const guarded = guardedClient(
      {
        ...client,
        write: (mutation) => client.write(mutation, {}).finally(() => note(mutation)),
        batch: (operations, wanted) => client.batch(operations, wanted).finally(() => operations.forEach(note)),
        fill: (wish) => client.fill(wish).finally(() => note(wish)),
        purge: (purged, isSoft, options) => client.purge(purged, isSoft).finally(() => note(options ?? {})),
      },
      of(scopes),
    );
    await guarded.write(put("k"));
    await guarded.batch([put("k"), get("k")], STRONG);
    await guarded.fill({ ...targetIn("", "k"), leaseMs: 1, waitMs: 0, isEarly: false, holder: "h" });
    await guarded.purge([{ kind: "tag", namespace: "", tag: "t" }], false);
    return seen;
  };
  const limited = "token:t";
  expect(await owners(["read", "write", "purge"])).toEqual([limited, limited, undefined, limited, limited]);
  expect(await owners(["read", "write", "purge", "admin"])).toEqual(Array(5).fill(undefined));
});

describe("a token with a namespace", () => {
  test("reaches no key of another namespace, even if the key contains that name", async () => {
    const { asked, client } = recorder();
    const guarded = guardedClient(client, of(READ_WRITE, undefined, ["mine"]));
    for (const target of [
      targetIn("", "\u0001mine\u0001x"),
      targetIn("", "mine/x"),
      targetIn("other", "\u0001mine\u0001x"),
      targetIn("", "x"),
    ]) {
      expect(await guarded.read({ ...target, level: "strong" })).toMatchObject({ status: "forbidden" });
    }
    expect(asked).toEqual([]);
    await guarded.read({ ...targetIn("mine", "\u0001other\u0001x"), level: "strong" });
    expect(asked).toEqual([targetIn("mine", "\u0001other\u0001x").key]);
  });

  test("of the default namespace reaches no other", () => {
    const principal = of(READ_WRITE, undefined, [""]);
    expect(keyRefusal(principal, "read", targetIn("", "\u0001other\u0001x").key)).toBeUndefined();
    expect(keyRefusal(principal, "read", targetIn("other", "x").key)).toMatchObject({ status: "forbidden" });
  });
});

describe("scopes", () => {
  const outcome = async (scopes: readonly Scope[], ask: (client: ShardClient) => Promise<unknown>) =>
    ask(guardedClient(recorder().client, of(scopes)));

  test("`write` alone reads nothing: neither the replaced value nor a compared one", async () => {
    for (const mutation of [
      { ...put("k"), returnPrevious: true },
      { kind: "delete", ...targetIn("", "k"), returnPrevious: true } as const,
      transaction({ onSuccess: [get("k")] }),
      transaction({ compare: [targetIn("", "k")], onSuccess: [put("k")] }),
    ]) {
      expect(await outcome(["write"], (client) => client.write(mutation))).toMatchObject({
        status: "forbidden",
        reason: "the token lacks the scope read",
      });
    }
    expect(await outcome(["write"], (client) => client.write(put("k")))).toMatchObject({ status: "unavailable" });
  });

  test("`read` alone writes nothing, and cannot start a fill that keeps others waiting", async () => {
    const fill = { ...targetIn("", "k"), leaseMs: 1, waitMs: 1, isEarly: false, holder: "h" };
    expect(await outcome(["read"], (client) => client.fill(fill))).toMatchObject({ status: "forbidden" });
    expect(await outcome(["read"], (client) => client.write(put("k")))).toMatchObject({ status: "forbidden" });
  });

  test("a reader's access to a value with a sliding lifetime is recorded all the same", async () => {
    const touch = { kind: "touch", ...targetIn("", "k") } as const;
    const access = { ...touch, isAccess: true };
    expect(await outcome(["read"], (client) => client.write(access))).toMatchObject({ status: "unavailable" });
    expect(await outcome(["read"], (client) => client.write(touch))).toMatchObject({ status: "forbidden" });
  });
});

test.each(["lock", "limit"] as const)("a token with only a prefix has a %s in no namespace of its choice", (kind) => {
  const statusOf = (namespace: string, prefixes?: string[], namespaces?: string[]) =>
    keyRefusal(of(["write"], prefixes, namespaces), "write", systemKey(kind, namespace, "a/1"))?.status;
  expect(statusOf("any", ["a/"])).toBe("forbidden");
  expect([statusOf("", ["a/"]), statusOf("any", ["a/"], ["any"]), statusOf("any")]).toEqual(Array(3).fill(undefined));
  expect(keyRefusal(of(["write"], ["a/"]), "write", targetIn("any", "a/1").key)?.status).toBe("forbidden");
});

test("a value's key never names a lock or a rate limit", () => {
  for (const key of [systemKey("lock", "", "x"), systemKey("limit", "", "x")]) {
    expect(targetIn("", key).key.startsWith("\u0002")).toBe(false);
    expect(targetIn("ns", key).key.startsWith("\u0002")).toBe(false);
  }
});

test("a signed URL's principal has one key, and no prefix", () => {
  const principal = principalOfKey("signed-url", "read", "ns", "k");
  expect(keyRefusal(principal, "read", targetIn("ns", "k").key)).toBeUndefined();
  for (const target of [targetIn("", "k"), targetIn("ns", "k2"), targetIn("ns", "")]) {
    expect(keyRefusal(principal, "read", target.key)).toMatchObject({ status: "forbidden" });
  }
  expect(keyRefusal(principal, "write", targetIn("ns", "k").key)).toMatchObject({ status: "forbidden" });
  expect(principal.allowsPrefix("ns", "k")).toBe(false);
  expect(keyRefusal(principal, "read", systemKey("lock", "ns", "k"))).toMatchObject({ status: "forbidden" });
});

test("no request for several keys reaches a key outside of the token's permissions", async () => {
  const text = fc.string({ unit: fc.constantFrom("a", "b", "/", "\u0001", "\u0002"), minLength: 1, maxLength: 5 });
  const namespace = fc.constantFrom("", "a", "b");
  // A random key rarely starts with a longer prefix.
  const somePrefix = fc.oneof(
    text,
    text.map((long) => long.slice(0, 1)),
  );
  const rights = fc.record({
    prefixes: fc.option(fc.array(somePrefix, { minLength: 1, maxLength: 2 }), { nil: undefined }),
    namespaces: fc.option(fc.uniqueArray(namespace, { minLength: 1 }), { nil: undefined }),
  });
  const keys = fc.array(fc.tuple(namespace, text), { minLength: 1, maxLength: 6 });
  const cases = new Set<string>();
  await fc.assert(
    fc.asyncProperty(rights, keys, async ({ prefixes, namespaces }, asked) => {
      const { asked: reached, client } = recorder();
      const guarded = guardedClient(client, of(READ_WRITE, prefixes, namespaces));
      await guarded.batch(
        asked.map(([ns, key]) => put(key, ns)),
        STRONG,
      );
      const mayTouch = asked.filter(([ns, key]) => {
        const hasNamespace = namespaces?.includes(ns) ?? (prefixes === undefined || ns === "");
        const hasPrefix = prefixes?.some((prefix) => key.startsWith(prefix)) ?? true;
        if (hasPrefix && !hasNamespace) cases.add("refused for its namespace");
        if (hasNamespace && prefixes !== undefined) cases.add(`${hasPrefix ? "allowed" : "refused"} for its prefix`);
        return hasNamespace && hasPrefix;
      });
      expect(reached).toEqual(mayTouch.map(([ns, key]) => targetIn(ns, key).key));
    }),
    { numRuns: scaled(300, 300) },
  );
  expect(cases).toEqual(new Set(["refused for its namespace", "refused for its prefix", "allowed for its prefix"]));
});
