// Every variable of a deployment: valid values, invalid ones, and that edge and objects agree.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { STORAGE_BYTES_LIMIT, STORAGE_BYTES_MIN } from "../../../common/keys/budget.ts";
import { DEFAULT_TIMING } from "../../../common/time/replica-timing.ts";
import { replicaSettings } from "../../../durable/object/replica-settings.ts";
import { checkConfig, DEFAULT_LIMITS } from "../../../durable/raft/config.ts";
import { NAMED_NAMESPACES_MAX } from "../../../settings/namespaces.ts";
import {
  objectSettings,
  readObjectSettings,
  readSetting,
  readSettings,
  SETTING_NAMES,
  type SettingName,
  type Settings,
  type Variables,
} from "../../../settings/read.ts";
import { SETTINGS, type Setting } from "../../../settings/table.ts";
import { edgeConfigOf } from "../../../worker/router/config.ts";
import { scaled } from "../../support/effort.ts";

function settingsOf(variables: Variables): Settings {
  const read = readSettings(variables);
  if (!read.ok) throw new Error(read.problems.join("; "));
  return read.settings;
}

function problemsOf(variables: Variables): readonly string[] {
  const read = readSettings(variables);
  return read.ok ? [] : read.problems;
}

/** For each setting, at least one text that must be refused. A missing setting is a type error. */
const WRONG: Readonly<Record<SettingName, readonly unknown[]>> = {
  HALO_TOKEN: ["x", "fifteen-letters", "long enough but with spaces", "t".repeat(513), 42],
  HALO_TOKEN_PREVIOUS: ["old"],
  HALO_TOKENS: ["[", "{}", "[{}]"],
  HALO_SIGNING_KEY: ["too short", "{"],
  HALO_SIGNING_KEY_PREVIOUS: ["too short"],
  HALO_STANDBY: ["sam", "weur,enam", "on"],
  HALO_STANDBY_SECONDS: ["0", "3601", "1m"],
  HALO_INCARNATION: ["0", "2", "1:enam", "2:sam", "2:auto", "201:enam", "2:enam:weur", "2:enam:1,", "2:enam:1:2"],
  HALO_CORS_ORIGINS: [
    "app.example.com",
    "https://app.example.com/",
    "https://app.example.com/path",
    "https://*.example.com",
    "https://APP.example.com",
    "https://app.example.com:443",
    "https://a.example,*",
    "null",
    "ftp://a.example",
    Array.from({ length: 33 }, (_, at) => `https://a${at}.example`).join(","),
  ],
  HALO_CLUSTER: ["a:b", "Shop", "x".repeat(33)],
  HALO_SHARDS: ["0", "257", "-1", "4.5", "1e2", "four", "4-2", "0-4", "1-257", "1-", "1-2-3"],
  HALO_REPLICAS: ["2", "0", "7", "three"],
  HALO_JURISDICTION: ["EU", "weur"],
  HALO_HOME: ["mars", "weur,weur:enam", "weur,", "weur:mars", "weur:enam:oc"],
  HALO_PLACEMENT: ["everywhere"],
  HALO_READ_REPLICAS: ["all", "oc,mars", "auto,oc", "1"],
  HALO_DEFAULT_CONSISTENCY: ["fast", 1, "bounded"],
  HALO_DEADLINE_MS: ["soon", "10", "1e9", "30001"],
  HALO_BALANCE: ["random"],
  HALO_REGION_WEIGHTS: ["weur=fast", "atlantis=1", "weur=1,weur=2", "weur=1001", "weur=1,", "weur=1=2"],
  HALO_KV: [
    "{",
    '{"A": {"namespace": "a", "home": "nearest"}}',
    "[]",
    '{"A": "kv"}',
    '{"A": {}}',
    '{"A": {"namespace": 7}}',
    '{"A": {"namespace": "A B"}}',
    '{"A": {"namespace": "a", "raed": "kv"}}',
    '{"A": {"namespace": "a", "read": "both"}}',
  ],
  HALO_NAMESPACES: ["{", "[]", '{"Sessions": {}}', '{"a": {"ttl": 5}}', '{"a": {"reads": "everywhere"}}'],
  HALO_ORIGIN: ["a.test", "ftp://a.test", "https://a.test/path", "https://user@a.test", "https://a.test/?a"],
  HALO_ORIGIN_HOSTS: ["A.test", "a.test:80", "*.test"],
  HALO_ORIGIN_RULES: ["{}", '[{"path": "a"}]', '[{"path": "/*.js"}]', '[{"path": "/", "ttl": 5}]'],
  HALO_ORIGIN_NEAR: ["true"],
  HALO_ORIGIN_TIMEOUT_MS: ["99", "300001"],
  HALO_ORIGIN_FALLBACK_MS: ["99", "30001"],
  HALO_TRUSTED_PROXIES: ["proxy.test", "10.0.0.0/33", "10.0.0.256", "10.0.0/8", "::1/129", "1:2", "10.0.0.1/"],
  HALO_REPLICA_REQUESTS_PER_SECOND: ["-1", "many", "1e3", "100001", "0.5"],
  HALO_PLAN: ["pro", "1"],
  HALO_STORAGE_BYTES_MAX: [
    "1GB",
    "1",
    "-5",
    "1e9",
    "0",
    String(STORAGE_BYTES_MIN - 1),
    String(STORAGE_BYTES_LIMIT + 1),
  ],
  HALO_LEASE_MS: ["50", "99", "10001", "300ms"],
  HALO_QUIESCE_MS: ["1e3", "499", "0"],
  HALO_SLOW_MS: ["-1", "60001"],
  HALO_SERVER_TIMING: ["maybe", false],
  HALO_COLO_URL: ["http://cloudflare.com/", "trace", "file:///etc/passwd"],
};

describe("a wrong variable", () => {
  test.each(SETTING_NAMES.flatMap((name) => WRONG[name].map((text) => [name, text] as const)))(
    "is named by the edge, in one line that says what was expected: %s=%j",
    (name, text) => {
      const problems = problemsOf({ [name]: text });
      expect(problems).toEqual([expect.stringMatching(new RegExp(`^${name}[ :][^\\n]*$`))]);
      const { isSecret }: Setting = SETTINGS[name];
      if (isSecret === true && typeof text === "string" && text.length > 2) expect(problems[0]).not.toContain(text);
    },
  );

  test("of the objects is refused by edge and object, with the same error", () => {
    for (const name of SETTING_NAMES.filter((one) => SETTINGS[one].reader !== "edge")) {
      for (const text of WRONG[name]) {
        const read = readObjectSettings({ [name]: text });
        expect(read.ok ? [] : read.problems).toEqual(problemsOf({ [name]: text }));
      }
    }
  });

  test("is reported together with all other wrong ones", () => {
    const problems = problemsOf({ HALO_STORAGE_BYTES_MAX: "1GB", HALO_LEASE_MS: "50", HALO_TOKEN: "x" });
    expect(problems.map((problem) => problem.split(" ")[0])).toEqual([
      "HALO_TOKEN",
      "HALO_STORAGE_BYTES_MAX",
      "HALO_LEASE_MS",
    ]);
  });

  test("is reported with a command that creates a good one, if it is a root token that is too short", () => {
    expect(problemsOf({ HALO_TOKEN: "x" })).toEqual([expect.stringContaining("`openssl rand -base64 32`")]);
  });

  test("that only the edge uses does not stop the objects", () => {
    expect(readObjectSettings({ HALO_TOKEN: "x", HALO_CORS_ORIGINS: "null" }).ok).toBe(true);
  });
});

describe("settings", () => {
  test("are valid without any variable, and the same if all variables are empty", () => {
    const empty = Object.fromEntries(SETTING_NAMES.map((name) => [name, " "]));
    expect(settingsOf(empty)).toEqual(settingsOf({}));
    expect(edgeConfigOf(settingsOf({}))).toMatchObject({
      cluster: { cluster: "halo", replicas: 3, regions: ["weur", "weur", "weur"], shards: 1 },
      tokens: [],
      scopedTokens: [],
      signingKeys: [],
    });
  });

  test("that the edge accepts give every object a valid configuration", () => {
    const texts: Readonly<Record<string, fc.Arbitrary<string>>> = {
      HALO_LEASE_MS: fc.oneof(fc.nat(12_000).map(String), fc.constant("")),
      HALO_QUIESCE_MS: fc.nat(10_000).map(String),
      HALO_STORAGE_BYTES_MAX: fc.oneof(fc.maxSafeNat().map(String), fc.constant("")),
      HALO_REPLICAS: fc.constantFrom("", "1", "2", "3", "5"),
      HALO_PLACEMENT: fc.constantFrom("", "home", "spread"),
    };
    fc.assert(
      fc.property(fc.record(texts), (variables) => {
        fc.pre(readSettings(variables).ok);
        const { timing } = replicaSettings(objectSettings(variables));
        const config = { ...timing, ...DEFAULT_LIMITS, roundTripMsMax: 0, id: "a", random: () => 0 };
        expect(() => checkConfig(config)).not.toThrow();
      }),
      { numRuns: scaled(2_000) },
    );
  });

  test("keep election times and the near lease in proportion to the lease", () => {
    expect(replicaSettings(objectSettings({})).timing).toEqual(DEFAULT_TIMING);
    const { leaseMs, nearLeaseMs, electionMinMs } = replicaSettings(objectSettings({ HALO_LEASE_MS: "900" })).timing;
    expect([leaseMs, nearLeaseMs, electionMinMs]).toEqual([900, 600, 1_800]);
  });

  test.each<[string, Variables, object]>([
    ["spaces around items", { HALO_HOME: " oc , enam " }, { regions: ["oc", "oc", "oc"] }],
    ["numbers without quotes", { HALO_SHARDS: 2, HALO_REPLICAS: 3 }, { shards: 2 }],
    ["one replica, wherever it is", { HALO_REPLICAS: "1" }, { replicas: 1, regions: ["weur"] }],
    ["a home", { HALO_HOME: "enam" }, { regions: ["enam", "enam", "enam"] }],
    [
      "voters around their home",
      { HALO_REPLICAS: "5", HALO_PLACEMENT: "spread" },
      { replicas: 5, regions: ["weur", "eeur", "enam", "wnam", "apac"], leadsFromFirst: true },
    ],
    ["the most shards", { HALO_SHARDS: "256" }, { shards: 256 }],
  ])("may make a cluster of %s", (_, variables, cluster) => {
    expect(edgeConfigOf(settingsOf(variables)).cluster).toMatchObject(cluster);
  });

  test.each<[Variables, number, number]>([
    [{}, 1, 64],
    [{ HALO_SHARDS: 8 }, 8, 8],
    [{ HALO_SHARDS: "2 - 16" }, 2, 16],
    [{ HALO_PLAN: "free" }, 1, 2],
    [{ HALO_PLAN: "free", HALO_REPLICAS: "1", HALO_STANDBY: "off" }, 1, 10],
    [{ HALO_PLAN: "free", HALO_SHARDS: "4-64" }, 4, 4],
    [{ HALO_PLAN: "free", HALO_SHARDS: "1" }, 1, 1],
  ])("of %o allow %i to %i shards", (variables, min, max) => {
    expect(objectSettings(variables).HALO_SHARDS).toEqual({ min, max });
  });

  test("switch limits off with 0", () => {
    const off = { HALO_SLOW_MS: "0", HALO_REPLICA_REQUESTS_PER_SECOND: "0" };
    expect(objectSettings(off)).toMatchObject({
      HALO_SLOW_MS: Number.POSITIVE_INFINITY,
      HALO_REPLICA_REQUESTS_PER_SECOND: Number.POSITIVE_INFINITY,
    });
  });

  test("contain the levels, policies and weights of reads", () => {
    const settings = settingsOf({
      HALO_DEFAULT_CONSISTENCY: "bounded=500",
      HALO_BALANCE: "p2c",
      HALO_REGION_WEIGHTS: "weur=5, enam=0",
    });
    expect(settings).toMatchObject({
      HALO_DEFAULT_CONSISTENCY: { level: "bounded", boundMs: 500 },
      HALO_BALANCE: "p2c",
      HALO_REGION_WEIGHTS: new Map([
        ["weur", 5],
        ["enam", 0],
      ]),
    });
  });
});

describe("root tokens", () => {
  const [NEW, OLD] = ["the-new-root-token", "the-old-root-token"];

  test("are two while one is replaced, without the line end that `echo` adds", () => {
    const settings = settingsOf({ HALO_TOKEN: `${NEW}\n`, HALO_TOKEN_PREVIOUS: OLD });
    expect(edgeConfigOf(settings).tokens).toEqual([NEW, OLD]);
  });

  test("do not accept the previous token if there is no current one", () => {
    expect(edgeConfigOf(settingsOf({ HALO_TOKEN_PREVIOUS: OLD })).tokens).toEqual([]);
  });
});

describe("HALO_NAMESPACES", () => {
  test("has settings by name, the empty one being the default namespace", () => {
    const text =
      '{"sessions": {"ttlMs": 1800000, "maxValueBytes": 65536}, "": {"quotaBytesPerShard": 5, "evict": false}}';
    const { HALO_NAMESPACES: namespaces } = settingsOf({ HALO_NAMESPACES: text });
    expect(namespaces?.get("sessions")).toEqual({ ttlMs: 1_800_000, maxValueBytes: 65536 });
    expect(namespaces?.get("")).toEqual({ quotaBytesPerShard: 5, evict: false });
  });

  test("may be a table of wrangler.toml instead of text", () => {
    const { HALO_NAMESPACES: namespaces } = settingsOf({ HALO_NAMESPACES: { sessions: { ttlMs: 60_000 } } });
    expect(namespaces?.get("sessions")).toEqual({ ttlMs: 60_000 });
  });

  test.each([
    ["{", "not JSON"],
    ["[]", "expected record"],
    ['{"a": {}, "Sessions": {}}', '"Sessions" is not a valid name: expected names of 1 to 64'],
    ['{"a": {"ttl": 5}}', "Unrecognized key"],
    ['{"a": {"ttlMs": 0}}', "a.ttlMs"],
    ['{"a": {"ttlMs": 1.5}}', "a.ttlMs"],
    ['{"a": {"ttlMs": 1e12}}', "a.ttlMs"],
    ['{"a": {"maxValueBytes": 27000000}}', "a.maxValueBytes"],
    ['{"a": {"quotaBytesPerShard": -1}}', "a.quotaBytesPerShard"],
    ['{"a": {"quotaBytes": 5}}', "a.quotaBytes: expected quotaBytesPerShard: a quota applies to each shard"],
    ['{"a": {"evict": "no"}}', "a.evict"],
    ['{"a": {"balance": "random"}}', "a.balance"],
    [
      JSON.stringify(Object.fromEntries(Array.from({ length: NAMED_NAMESPACES_MAX + 1 }, (_, at) => [`n${at}`, {}]))),
      `at most ${NAMED_NAMESPACES_MAX}`,
    ],
  ])("%s is refused with a precise error", (text, expected) => {
    const read = readSetting("HALO_NAMESPACES", text);
    expect(read.ok ? "" : read.problem).toContain(expected);
  });
});
