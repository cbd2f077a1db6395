// `import` and `export` with the JSON of `wrangler kv bulk put`.

import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { haloKV } from "../../../client/kv/index.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { NOT_TEXT } from "../../../common/file-text.ts";
import { createTestHalo } from "../../../testing/test-halo.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { halo as command } from "../../support/cli.ts";
import { NOT_UTF8 } from "../../support/saved-files.ts";

const ORIGIN = "https://halo.example";
const now = () => Math.floor(Date.now() / 1_000);

async function setUp() {
  const halo = createTestHalo();
  const directory = await mkdtemp(path.join(tmpdir(), "halo-bulk-"));
  vi.stubGlobal("fetch", async (url: string, { method, headers, body }: RequestInit) => {
    const sent = body instanceof Blob ? new Uint8Array(await body.arrayBuffer()) : body;
    const reply = await halo.binding.request({
      method,
      headers,
      body: sent,
      path: url.slice(ORIGIN.length),
    } as HaloRequest);
    return new Response(reply.body, reply);
  });
  onTestFinished(async () => {
    vi.unstubAllGlobals();
    await rm(directory, { recursive: true });
  });
  const file = path.join(directory, "sessions.json");
  const environment = { HALO_URL: ORIGIN, HALO_TOKEN: "token-of-the-tests", XDG_CONFIG_HOME: directory };
  const run = (...args: readonly string[]) => command(args, undefined, environment);
  const load = async (items: unknown, ...args: readonly string[]) => {
    await writeFile(file, typeof items === "string" ? items : JSON.stringify(items, undefined, 1));
    return await run("import", file, ...args);
  };
  return { halo, directory, file, run, load, kv: haloKV(halo) };
}

test("the commands of the guide export what was imported, and import that again", async () => {
  const { halo, directory, file, run, load } = await setUp();
  const items = [
    { key: "a/../b", value: "\ufeffZoë", expiration: now() + 3_600, metadata: { by: "Ada" } },
    { key: "binary", value: "/wA=", base64: true },
    ...Array.from({ length: 600 }, (_, at) => ({ key: `k${1_000 + at}`, value: "" })),
    { key: "large", value: "x".repeat(1_100_000), expiration: now() + 900 },
  ];
  expect((await load(items, "-n", "sessions")).stdout).toBe(
    "603 stored, 0 skipped, 0 expired in the namespace kv.sessions\n",
  );
  await rm(file);
  const guide = await readFile(path.join(projectRoot, "docs/reference/kv.md"), "utf8");
  for (const [, line = ""] of guide.matchAll(/^npx halo-cache ((?:export|import) .*)$/gm))
    expect(await run(...line.split(" ").map((word) => (word === "sessions.json" ? file : word)))).toMatchObject({
      status: 0,
    });
  expect(JSON.parse(await readFile(file, "utf8"))).toEqual(items);
  expect(await readdir(directory)).toEqual(["sessions.json"]);
  const [original, copy] = ["sessions", "copy"].map((name) => haloKV(halo.namespace(name)).list());
  expect(await copy).toEqual(await original);
});

test("an import names --mode overwrite only after it has skipped keys", async () => {
  const { kv, load } = await setUp();
  expect((await load([{ key: "price", value: "old" }])).stderr).not.toContain("--mode");
  const items = [{ key: "price", value: "new" }];
  expect([(await load(items)).stderr, await kv.get("price")]).toEqual([
    expect.stringContaining("--mode overwrite"),
    "old",
  ]);
  expect((await load(items, "--mode", "overwrite")).stderr).not.toContain("--mode");
  expect(await kv.get("price")).toBe("new");
});

test.each(NOT_UTF8)("a file in %s is refused by name, wherever its first accented letter is", async (_name, save) => {
  const { file, run, kv } = await setUp();
  for (const value of ["", "x".repeat(300_000)]) {
    await writeFile(
      file,
      save(JSON.stringify([{ key: "first", value }, ...["Bär", "Bür"].map((key) => ({ key, value }))])),
    );
    expect((await run("import", file)).stderr).toContain(`${file} ${NOT_TEXT}`);
  }
  expect((await kv.list()).keys).toEqual([]);
});

test("metadata that is nested too deeply is refused, with the number of its item", async () => {
  const { load } = await setUp();
  const metadata = `${"[".repeat(50_000)}${"]".repeat(50_000)}`;
  const { stderr } = await load(`[{"key":"a","value":""},{"key":"b","value":"","metadata":${metadata}}]`);
  expect(stderr).toContain("item 1: it is nested more than 1000 levels deep; nothing was sent");
});

test("an import takes a byte order mark, as Wrangler does, and the expiry of an export after 2038", async () => {
  const { kv, load } = await setUp();
  await load(`\ufeff${JSON.stringify([{ key: "a", value: "", expiration: 2 ** 31 }])}`);
  expect((await kv.list()).keys).toEqual([{ name: "a", expiration: 2 ** 31 }]);
});

test("an import takes what Wrangler takes, and names the fields that it ignores", async () => {
  const { kv, load } = await setUp();
  const expiration = now() + 600;
  const items: { key: string; [field: string]: unknown }[] = [
    { key: "further", value: "~~~?", name: "further", ttl: 60, metadata: null },
    { key: "fraction", value: "~~~?", expiration: expiration + 0.5 },
    { key: "ttl", value: "~~~?", expiration_ttl: 600.5, expiration: 1, base64: false },
    ...["fn5+Pw", "fn5-Pw==", "fn5+\r\nPw==\n"].map((value, at) => ({ key: `base64-${at}`, value, base64: true })),
  ];
  const { status, stderr } = await load(" ".repeat(100_000) + JSON.stringify(items));
  expect([status, stderr]).toEqual([0, expect.stringContaining("ignoring the fields name, ttl:")]);
  expect([...(await kv.get(items.map(({ key }) => key))).values()]).toEqual(items.map(() => "~~~?"));
  expect((await kv.list({ prefix: "f" })).keys).toEqual([{ name: "fraction", expiration }, { name: "further" }]);
});

test("an export warns of metadata that Wrangler refuses", async () => {
  const { kv, file, run } = await setUp();
  await Promise.all([kv.put("a", "", { metadata: "text" }), kv.put("b", "", { metadata: [1] }), kv.put("c", "")]);
  expect((await run("export", file, "--format", "wrangler")).stderr).toContain(
    "the metadata of 1 key is not an object",
  );
});

test("an import keeps existing keys unless it overwrites, and leaves out expired ones", async () => {
  const { kv, load } = await setUp();
  await kv.put("a", "kept");
  const items = [
    { key: "a", value: "first" },
    { key: "a", value: "last", expiration_ttl: 30 },
    { key: "expired", value: "", expiration: now() - 1 },
  ];
  expect([(await load(items)).stdout, await kv.get("a")]).toEqual([
    expect.stringContaining("0 stored, 1 skipped, 1 expired"),
    "kept",
  ]);
  await load(items, "--mode", "overwrite");
  expect([await kv.get("a"), (await kv.list()).keys]).toEqual([
    "last",
    [{ name: "a", expiration: expect.any(Number) }],
  ]);
});

test.each([
  ["in a batch", 10],
  ["alone", 10_000],
  ["as a stream", 1_100_000],
])("a value that is sent %s obeys the mode, and keeps its expiry and metadata", async (_, length) => {
  const { kv, load } = await setUp();
  await kv.put("a", "kept");
  const rest = { expiration: now() + 600, metadata: { by: "Ada" } };
  const items = ["a", "b"].map((key) => ({ key, value: "x".repeat(length), ...rest }));
  const lengths = () => Promise.all(items.map(async ({ key }) => (await kv.get(key))?.length));
  expect((await load(items)).stdout).toContain("1 stored, 1 skipped");
  expect(await lengths()).toEqual(["kept".length, length]);
  expect((await load(items, "--mode", "overwrite")).stdout).toContain("2 stored, 0 skipped");
  expect(await lengths()).toEqual([length, length]);
  expect((await kv.list()).keys).toEqual(items.map(({ key }) => ({ name: key, ...rest })));
});

test.each([
  [[{ key: "b" }], "item 1: expected { key, value"],
  [[{ key: "b", value: "", expiration: Date.now() }], "positive times in seconds: correct its expiration"],
  [[{ key: "b", value: "?", base64: true }], "item 1: expected a value in base64"],
  [[{ key: "", value: "" }], "item 1: Key name cannot be empty"],
  [[{ key: "b", value: "", metadata: "m".repeat(1_024) }], "item 1: KV PUT failed: 413"],
  ['[{"key": "a", "value": "secret"}, secret', "sessions.json, line 1, column 35: invalid symbol"],
])("an invalid file changes nothing: %#", async (rest, message) => {
  const { kv, load } = await setUp();
  const { status, stderr } = await load(typeof rest === "string" ? rest : [{ key: "a", value: "" }, ...rest]);
  expect([status, stderr, (await kv.list()).keys]).toEqual([1, expect.stringContaining(message), []]);
  expect(stderr).not.toContain("secret");
});

test("an export leaves out keys that KV would refuse, and replaces a file only if forced and complete", async () => {
  const { kv, directory, file, run } = await setUp();
  await kv.put("soon", "1", { expirationTtl: 60 });
  await writeFile(file, "old");
  const args = ["export", file, "--format", "wrangler"];
  expect((await run(...args)).status).toBe(6);
  const fetchOfHalo = fetch;
  vi.stubGlobal("fetch", async () => new Response(null, { status: 401 }));
  expect([(await run(...args, "--force")).status, await readFile(file, "utf8")]).toEqual([4, "old"]);
  vi.stubGlobal("fetch", fetchOfHalo);
  expect((await run(...args, "--force")).stderr).toContain("left out: 1 key");
  expect([JSON.parse(await readFile(file, "utf8")), await readdir(directory)]).toEqual([[], ["sessions.json"]]);
});

/** Records the method of each write, and how many are open. `refuses` gets the number of the write. */
function recordWrites(refuses: (at: number) => boolean = () => false) {
  const send = fetch;
  const seen = { writes: [] as string[], open: 0, openMax: 0 };
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
    if (init.method === "GET") return await send(url, init);
    const at = seen.writes.push(init.method ?? "") - 1;
    seen.openMax = Math.max(seen.openMax, ++seen.open);
    try {
      if (refuses(at)) return Response.json({ type: "/problems/storage-full", detail: "no space" }, { status: 507 });
      return await send(url, init);
    } finally {
      seen.open--;
    }
  });
  return seen;
}
const itemsOf = (count: number, bytes: number) =>
  Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: String(at).padEnd(bytes, "x") }));

test.each([
  [250, 10, ["POST", "POST", "POST"]],
  [26, 10_000, ["POST", "POST"]],
  [4, 65_536, ["POST", "POST"]],
  [3, 65_537, ["PUT", "PUT", "PUT"]],
])("an import of %i values of %i bytes fills its requests", async (count, bytes, writes) => {
  const { load, kv } = await setUp();
  const seen = recordWrites();
  const items = itemsOf(count, bytes);
  expect((await load(items)).stdout).toContain(`${count} stored, 0 skipped`);
  expect(seen.writes).toEqual(writes);
  expect(await Promise.all(items.map(({ key }) => kv.get(key)))).toEqual(items.map(({ value }) => value));
  expect((await load(items)).stdout).toContain(`0 stored, ${count} skipped`);
});

test.each([
  [30, 70_000, 8],
  [3, 2_200_000, 1],
])("an import of %i values of %i bytes has at most %i requests in flight", async (count, bytes, most) => {
  const { load } = await setUp();
  const seen = recordWrites();
  expect((await load(itemsOf(count, bytes))).stdout).toContain(`${count} stored`);
  expect(seen.openMax).toBeLessThanOrEqual(most);
});

test("an import stops after a refusal, and ends only when its other requests have ended", async () => {
  const { load, kv } = await setUp();
  const seen = recordWrites((at) => at === 1);
  expect((await load(itemsOf(40, 70_000))).stderr).toContain("the import is incomplete");
  expect(seen.open).toBe(0);
  expect(seen.writes.length).toBeLessThan(20);
  expect((await kv.list()).keys).toHaveLength(seen.writes.length - 1);
});

test("an import that is refused after its first keys says that it is incomplete", async () => {
  const { load, kv } = await setUp();
  const send = fetch;
  const refusal = { type: "/problems/platform-limit", detail: "the limit is reached; nothing was changed" };
  vi.stubGlobal("fetch", (url: string, init: RequestInit) =>
    init.method === "PUT" ? Response.json(refusal, { status: 507 }) : send(url, init),
  );
  const { stderr } = await load([
    { key: "small", value: "v" },
    { key: "in the same batch", value: "v" },
    { key: "large", value: "x".repeat(1_100_000) },
  ]);
  expect(await kv.get("small")).toBe("v");
  expect(stderr).toContain("platform-limit: the limit is reached; the import is incomplete");
});
