// Which rule of HALO_NAMESPACES a namespace gets, and that the readers at the edge agree.

import { describe, expect, test } from "vitest";
import { FIXED_NAMESPACES } from "../../../common/keys/reserved-namespaces.ts";
import { evictionOf, isListed, type Namespaces, ruleOf } from "../../../settings/namespace-settings.ts";
import { principalWith } from "../../../settings/principal.ts";
import { readSetting, type Settings } from "../../../settings/read.ts";
import { evictRulesIn, evictRulesOf, namespacesWith } from "../../../worker/admin/backup/evict-rules.ts";
import { balancingOf } from "../../../worker/shards/group/replica-order.ts";

function rulesOf(document: object): Namespaces {
  const read = readSetting("HALO_NAMESPACES", JSON.stringify(document));
  if (!read.ok) throw new Error(JSON.stringify(read));
  return read.value as Namespaces;
}

const isMatched = (pattern: string, namespace: string) => ruleOf(rulesOf({ [pattern]: {} }), namespace) !== undefined;

test.for(["*", "t*", "tenant-*", "kv.*", `${"a".repeat(62)}-*`, `${"a".repeat(64)}*`])("%s is a pattern", (name) => {
  expect([...rulesOf({ [name]: {} }).keys()]).toEqual([name]);
});

test.for(["**", "*-a", "a*b", "a**", "-*", "Tenant-*", "a *", `${"a".repeat(63)}-*`])("%s is refused", (name) => {
  expect(() => rulesOf({ [name]: {} })).toThrow(/is not a valid name.*one final star/);
});

test("a problem of the whole variable names no place in it", () => {
  const problemOf = (text: string) => Object(readSetting("HALO_NAMESPACES", text)).problem;
  expect(problemOf('{"*-a": {}}')).toMatch(/^HALO_NAMESPACES: "\*-a" is not a valid name/);
  expect(problemOf('{"a-*": {"ttlMs": 0}}')).toMatch(/^HALO_NAMESPACES: a-\*\.ttlMs: /);
});

test("an exact name wins, and then the longest pattern, in any order, and the winner applies whole", () => {
  const rules = { "*": { evict: true }, "t-*": { ttlMs: 1 }, "t-big-*": { maxValueBytes: 2 }, "t-big-1": {} };
  for (const entries of [Object.entries(rules), Object.entries(rules).toReversed()]) {
    const parsed = rulesOf(Object.fromEntries(entries));
    const found = ["t", "t-1", "t-big-10", "t-big-1"].map((name) => ruleOf(parsed, name));
    expect(found).toEqual(Object.values(rules));
  }
});

test("a name wins over the pattern that has it as its prefix, which would match it too", () => {
  expect(ruleOf(rulesOf({ "shop*": { ttlMs: 1 }, shop: { ttlMs: 2 } }), "shop")).toEqual({ ttlMs: 2 });
  expect([isMatched("shop*", "shop"), isMatched("shop*", "my-shop")]).toEqual([true, false]);
});

test.for(["", "proxy", "kv-migration", "kv", "anon", "selftest-0123abcd", "selftest-0123abcd-c-1"])(
  "no pattern matches %j, but its name does",
  (namespace) => {
    for (let chars = 0; chars <= namespace.length; chars++)
      expect(isMatched(`${namespace.slice(0, chars)}*`, namespace)).toBe(false);
    expect(isMatched(namespace, namespace)).toBe(true);
  },
);

test.for(["kv.notes", "anon.visits", ...[...FIXED_NAMESPACES].filter((name) => name.includes("."))])(
  "%s matches only a pattern that includes the dot",
  (namespace) => {
    for (let chars = 0; chars <= namespace.length; chars++)
      expect(isMatched(`${namespace.slice(0, chars)}*`, namespace)).toBe(chars > namespace.indexOf("."));
  },
);

test.for(["proxy-2", "kv-migration-2", "kvs", "anonymous", "selftest-1"])("%s is an ordinary name", (namespace) => {
  expect(isMatched("*", namespace)).toBe(true);
});

test("a pattern lists no namespace", () => {
  const rules = rulesOf({ "t*": {}, sessions: {} });
  expect(["t", "t1", "sessions"].map((name) => isListed(rules, name))).toEqual([false, false, true]);
});

test("a pattern does not close the default namespace to a token with prefixes", () => {
  const permissions = { id: "user", kind: "token", scopes: ["read"], prefixes: ["u:"] } as const;
  expect(principalWith(permissions, rulesOf({ "*": { evict: false } })).allowsNamespace("")).toBe(true);
});

test("a pattern chooses the balance policy, unless a rule without one wins", () => {
  const settings = { HALO_BALANCE: "nearest", HALO_NAMESPACES: rulesOf({ "t-*": { balance: "nearest" }, "t-1": {} }) };
  const { policies } = balancingOf(settings as Settings, () => "weur");
  expect(["t-2", "t-1"].map((name) => policies?.ofNamespace.get(name))).toEqual(["nearest", undefined]);
});

describe("the evict rules of an export", () => {
  const document = { "t-*": { evict: false }, "t-free-*": {}, "t-1": {}, "t-free-1": { evict: true }, "u-*": {} };
  const rules = rulesOf(document);
  const NAMES = ["t-1", "t-2", "t-free-1", "t-free-2", "u-1", "kv.t-2", ""];
  const evictions = (given: Namespaces) => NAMES.map((name) => evictionOf(given, name, "budget"));

  test("decide as the cluster's own rules do", () => {
    const exported = evictRulesOf(rules);
    expect(exported).toEqual({ "t-*": false, "t-free-*": null, "t-1": null, "t-free-1": true });
    expect(evictions(namespacesWith(exported))).toEqual(evictions(rules));
    expect(evictRulesIn({ HALO_NAMESPACES: JSON.stringify(document) })).toEqual(exported);
  });

  test("of one namespace name only that one", () => {
    expect([evictRulesOf(rules, "t-2"), evictRulesOf(rules, "t-1")]).toEqual([{ "t-2": false }, {}]);
  });
});
