// The rule for public times (docs/reference/times.md, "Units"): durations end in `Ms`, and instants in `At`.

import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { coreOf } from "../../../client/adapters/roles.ts";
import { type HaloRequest, type Lifetime, op } from "../../../client/index.ts";
import { readWirePage } from "../../../client/methods/many.ts";
import { namespaceSettings } from "../../../settings/namespaces.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { openApiDocument } from "../../../worker/admin/routes/openapi.ts";
import { parseExactLifetime } from "../../../worker/http/lifetime.ts";
import { asTouch } from "../../support/touch.ts";

const ROOT = path.join(import.meta.dirname, "../../..");
/** Every public duration. A name cannot show that it is not an instant, so a new one is added here by hand. */
const DURATIONS = new Set(
  `ageMs attemptMs backoffMs behindMs boundedMs deadlineMs durationMs fallbackAfterMs forMs leaseMs leaseRemainingMs leftMs lifetimeMs
  maxStaleMs planIntervalMs retryAfterMs slidingMs staleIfErrorMs staleWhileRevalidateMs tookMs ttlMs waitMs
  windowMs`.split(/\s+/),
);
const OTHER_UNIT = /[a-z](?:Seconds|Secs?|Minutes|Hours|Days|Millis|Time)$/;
const NO_UNIT = /^(?:ms|seconds|ttl|age|time|timeout|expires|expiry|lifetime|deadline|window|since|until|retryAfter)$/;

const breaksRule = (name: string) =>
  name.endsWith("Ms") ? !DURATIONS.has(name) : OTHER_UNIT.test(name) || NO_UNIT.test(name);

/** The exported interfaces, types and classes of an entry point, as source text without comments and private members. */
function declarationsOf(file: string, only?: readonly string[]): string[] {
  const source = readFileSync(file, "utf8").replaceAll(/\/\*[\s\S]*?\*\/|^\s*\/\/.*|^.*readonly #.*/gm, "");
  const own = [
    ...source.matchAll(
      /^export (?:interface|type|class) (\w+)[\s\S]*?(?=^(?:export|const|function|interface|type|class) |$(?![\s\S]))/gm,
    ),
  ];
  const others = [...source.matchAll(/^export (?:type )?(?:\*|\{([^}]*)\}) from "(.*)"/gm)];
  return [
    ...own.filter(([, name = ""]) => only?.includes(name) ?? true).map(([text]) => text),
    ...others.flatMap(([, names, from = ""]) =>
      declarationsOf(path.resolve(file, "..", from), names?.match(/\w+/g) ?? only),
    ),
  ];
}

describe("names", () => {
  test("the declarations of every entry point follow the rule, except where a library defines them", () => {
    const build = readFileSync(path.join(ROOT, "tools/scripts/entry-points.ts"), "utf8");
    const files = [...build.matchAll(/[\w"]: "((?:client|testing|cli\/vitest)[\w/-]*\.ts)"/g)].map(([, file]) =>
      path.join(ROOT, file ?? ""),
    );
    expect(files.filter(existsSync).length).toBeGreaterThan(15);
    const fields = files.flatMap((file) =>
      declarationsOf(file).flatMap((text) =>
        [...text.matchAll(/(?:readonly|get) (\w+)(?:\??:|\(\))([^;\n]*)/g)].map(([, name = "", type = ""]) => ({
          entry: path.basename(file, ".ts"),
          name,
          type,
        })),
      ),
    );
    expect(fields.map(({ name }) => name)).toEqual(expect.arrayContaining(["ttlMs", "resetAt", "startedAt", "ageMs"]));
    const wrong = fields.filter(
      ({ name, type }) => breaksRule(name) || (/\bDate\b/.test(type) && !name.endsWith("At")),
    );
    expect([...new Set(wrong.map(({ entry, name }) => `${entry}: ${name}`))].join(", ")).toBe(
      "unstorage: ttl, cachified: ttl",
    );
  });

  test("the fields of the OpenAPI document follow the rule, except in the diagnostics of /v1/status", () => {
    const names = new Set<string>();
    JSON.stringify(openApiDocument(), (key, value) => {
      if (key === "healthCheck") return undefined;
      if (key === "properties") for (const name of Object.keys(value)) names.add(name);
      return value;
    });
    expect([...names]).toEqual(expect.arrayContaining(["ttlMs", "expiresAt", "recordedAt"]));
    expect([...names].filter(breaksRule)).toEqual([]);
  });

  test("a setting in seconds is refused with the right name and unit", () => {
    expect(namespaceSettings.read('{"a": {"ttlSeconds": 60}}')).toMatchObject({
      problem: expect.stringContaining("use ttlMs, in milliseconds"),
    });
  });
});

describe("a lifetime that is not a whole number of seconds", () => {
  const halo = createTestHalo();
  const touched = async (key: string, lifetime: Lifetime) => {
    await halo.set(key, 1);
    await halo.touch(key, asTouch(lifetime));
  };
  const WRITERS: Record<string, (key: string, lifetime: Lifetime) => Promise<unknown>> = {
    set: (key, lifetime) => halo.set(key, 1, lifetime),
    setMany: (key, lifetime) => halo.setMany([[key, 1]], lifetime),
    getOrSet: (key, lifetime) => halo.getOrSet(key, () => 1, lifetime),
    increment: (key, lifetime) => halo.increment(key, 1, lifetime),
    append: (key, lifetime) => halo.append(key, "1", lifetime),
    transaction: (key, lifetime) => halo.transaction({ onSuccess: [op.set(key, 1, lifetime)] }),
    touch: touched,
  };
  const stored = async (prefix: string) => (await halo.scanPage({ prefix })).items[0];

  test.for(Object.entries(WRITERS))("is exact in %s", async ([name, write]) => {
    const expiresAt = Math.floor(halo.clock.now() / 1_000) * 1_000 + 60_123;
    await write(`at ${name}:`, { expiresAt });
    expect((await stored(`at ${name}:`))?.expiresAt).toBe(expiresAt);
    if (write === touched) return;
    await write(`for ${name}:`, { ttlMs: 60_250 });
    expect((await halo.head(`for ${name}:`))?.lifetimeMs).toBe(60_250);
  });

  test("has exact stale windows", async () => {
    await halo.set("window", 1, { ttlMs: 60_000, staleIfErrorMs: 250 });
    const [item] = (await readWirePage(coreOf(halo), { prefix: "window" })).items;
    expect(Number(item?.expiresAt) - Number(item?.modifiedAt)).toBe(60_250);
  });

  test.each([
    "",
    "ttl=5",
    "ttlMs=0",
    "ttlMs=1.5",
    "ttlMs=1, ttlMs=2",
    "staleIfErrorMs=5",
    "slidingMs=5, ttlMs=5",
    "expiresAt=1798290000",
    "expiresAt=3600",
  ])("Halo-Lifetime: %s is refused", (header) =>
    expect(parseExactLifetime(header)).toMatchObject({ problem: { slug: "malformed-ttl" } }),
  );
});

describe("an instant over HTTP", () => {
  const halo = createTestHalo();
  const post = (path: string, body: object): HaloRequest => ({
    method: "POST",
    path,
    headers: { "Content-Type": "application/json" },
    body: new TextEncoder().encode(JSON.stringify(body)),
  });
  const statusesOf = async (expiresAt: number, detail: string) => {
    const operations = [
      { op: "set", key: "k", value: { text: "1" }, expiresAt },
      { op: "append", key: "k", value: { text: "1" }, expiresAt },
      { op: "increment", key: "k", expiresAt },
      { op: "touch", key: "k", expiresAt },
    ];
    const headers = { "Halo-Lifetime": `expiresAt=${expiresAt}` };
    const requests: HaloRequest[] = [
      ...operations.map((operation) => post("/v1/batch", { operations: [operation] })),
      // biome-ignore lint/suspicious/noThenProperty: the API's name for the branch
      ...operations.map((operation) => post("/v1/transactions", { then: [operation] })),
      { method: "PUT", path: "/v1/kv/k", headers, body: new Uint8Array(1) },
      ...["touch", "counters", "append"].map((route) => ({ method: "POST" as const, path: `/v1/${route}/k`, headers })),
    ];
    const statuses = new Set<number>();
    for (const request of requests) {
      const reply = await halo.binding.request(request);
      expect(await new Response(reply.body).text(), request.path).toContain(detail);
      statuses.add(reply.status);
    }
    return statuses;
  };

  test.each([
    [1, "a duration"],
    [3_600, "a duration"],
    [1_798_290_000, "seconds"],
    [31_536_000_000, "a duration"],
    [315_360_000_000, "a duration"],
  ])("%i is refused as %s by every route, and by the client", async (expiresAt, mistake) => {
    expect(await statusesOf(expiresAt, mistake)).toEqual(new Set([400]));
    for (const given of [expiresAt, new Date(expiresAt)])
      await expect(halo.set("k", 1, { expiresAt: given })).rejects.toThrow(`not ${mistake}`);
  });

  test.each([0, 315_360_000_001, 1_700_000_000_000])("%i is accepted, although it has passed", async (expiresAt) => {
    expect(await statusesOf(expiresAt, "")).not.toContain(400);
  });
});
