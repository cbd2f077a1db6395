// Follows docs/use/migrate-from-kv.md and its further pages with the packed package, and compares their output. A restart of
// `wrangler dev` stands for a deployment. Miniflare's KV is never stale and never refuses a write, so
// test/unit/kv/migration.test.ts has those cases.

import { readFileSync, rmSync } from "node:fs";
import path from "node:path";
import { expect } from "vitest";
import { SeededRandom } from "../../tools/load/seeded-random.ts";
import { homeIn } from "../support/home.ts";
import { type Block, blocksOf } from "../support/procedure.ts";
import type { Served, UserProject } from "./project.ts";

const PAGES = ["migrate-from-kv", "kv/go-back"];
const GUIDE = PAGES.flatMap((page) => blocksOf(`docs/use/${page}.md`));
const LIBRARY = blocksOf("docs/use/kv.md")[0]?.code ?? "";
const INIT = "1. Add Halo to the configuration";
const BACKFILL = "4. Run the backfill";
const SECOND_ENTRY = "With Hono or tests in Node";
const SERVICE_BINDING = "Migrate with a service binding";
/** What the guide tells a rehearsal to add to each `kv` command. `--yes` stands for the answer to a question. */
const REHEARSAL: Readonly<Record<string, string>> = { status: "--local", finish: "--local --yes" };

function blockOf(heading: string, at = 0): Block {
  const block = GUIDE.filter((each) => each.heading === heading)[at];
  if (block === undefined) throw new Error(`the guide has no block ${at} under "${heading}"`);
  return block;
}

/** Counts depend on the writes that run meanwhile, and so does a note on skipped keys. */
const linesOf = (output: string) =>
  output
    .replaceAll(/\d[\d,]* (?=copied|repaired|equal|skipped|exported|keys)/g, "N ")
    .split("\n")
    .map((line) => line.trimEnd());

/** Hands out the blocks of the guide, and knows which of them no step has used. */
class Reader {
  readonly unused = new Set(GUIDE);
  readonly #project: UserProject;

  constructor(project: UserProject) {
    this.#project = project;
  }

  code(heading: string, at = 0): string {
    this.unused.delete(blockOf(heading, at));
    return blockOf(heading, at).code;
  }

  /** Runs a command, and returns its output. That must have every line that the guide shows. */
  async run(heading: string, at = 0): Promise<string> {
    const command = this.code(heading, at);
    const [, name] = / kv (\w+)/.exec(command) ?? [];
    const options = name === undefined ? "" : (REHEARSAL[name] ?? "--local --wait 0");
    const output = await paste(this.#project, `${command} ${options}`);
    const shown = linesOf(blockOf(heading, at).output ?? "");
    expect.soft(linesOf(output), heading).toEqual(expect.arrayContaining(shown));
    return output;
  }
}

/** More than one step of the backfill. */
const KEYS = 130;
const TYPES = ["./worker-configuration.d.ts"];

interface Entry {
  readonly value: string;
  readonly expiration?: number;
  readonly metadata?: unknown;
}

/** The running application, and what it must contain after the writes that it has acknowledged. */
class Application {
  readonly entries = new Map<string, Entry>();
  readonly #project: UserProject;
  readonly #random = new SeededRandom(1);
  #served: Served | undefined;
  #writes = 0;

  constructor(project: UserProject) {
    this.#project = project;
  }

  /** Stops the application, makes the changes and starts it. */
  async deploy(change: () => Promise<unknown>, ...args: readonly string[]): Promise<void> {
    await this.#served?.stop();
    // A killed `wrangler dev` stays in the home folder's dev registry for a while, where the commands would find it.
    rmSync(homeIn(this.#project.directory).HOME, { recursive: true, force: true });
    await change();
    this.#served = await this.#project.serve(...args);
  }

  async request(query: string, init?: RequestInit): Promise<unknown> {
    const response = await fetch(`${this.#served?.url}/${query}`, init);
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text);
  }

  async write(number = this.#random.below(KEYS), deletes = this.#random.below(4) === 0): Promise<void> {
    const [key, count] = [`user/../${number}`, ++this.#writes];
    const expiration = Math.floor(Date.now() / 1_000) + 3_600;
    const entry = { value: `${count}`, ...(count % 2 === 0 && { expiration, metadata: { count } }) };
    const init = deletes ? { method: "DELETE" } : { method: "PUT", body: JSON.stringify(entry) };
    expect(await this.request(`?key=${encodeURIComponent(key)}`, init)).toBe(deletes ? null : count);
    if (deletes) this.entries.delete(key);
    else this.entries.set(key, entry);
  }

  /** Writes one key after another until a command has ended. `keys`: how many take turns. */
  async writeDuring(command: Promise<string>, keys: number): Promise<string> {
    let isRunning = true;
    const output = command.finally(() => {
      isRunning = false;
    });
    const writes = async () => {
      while (isRunning) await this.write(this.#random.below(keys));
    };
    return (await Promise.all([output, writes()]))[0];
  }

  async expectEntries(): Promise<void> {
    expect(await this.request("")).toEqual(Object.fromEntries(this.entries));
  }
}

const paste = (project: UserProject, block: string) => project.run("sh", "-ec", block);
const read = (project: UserProject, name: string) => readFileSync(path.join(project.directory, name), "utf8");

async function edit(project: UserProject, name: string, from: string | RegExp, to: string): Promise<void> {
  const before = read(project, name);
  expect(before).toMatch(from);
  await project.write(name, before.replace(from, to));
}

async function addHalo(project: UserProject, guide: Reader): Promise<void> {
  const printed = await guide.run(INIT);
  expect(JSON.parse(read(project, "wrangler.jsonc"))).toMatchObject(JSON.parse(`{${guide.code(INIT, 1)}}`));
  const entry = guide.code("2. Export Halo from your Worker");
  const unwrapped = entry.replace(/^export \{[^}]*\}/m, (list) => list.replace(",\n}", " }").replaceAll(/\s+/g, " "));
  for (const line of unwrapped.split("\n").filter((each) => each.includes("halo")))
    expect(printed).toContain(line.trim());
  await edit(project, "src/index.ts", "export default {\n", entry.replace(/};$/, ""));
  await project.write("src/library.ts", LIBRARY);
  await project.run("wrangler", "types");
  await project.checkTypes(TYPES);
}

async function removeBinding(project: UserProject, guide: Reader): Promise<void> {
  const code = read(project, "src/index.ts").replaceAll("env.SESSIONS", "sessions()");
  await project.write("src/index.ts", `${guide.code("8. Remove the KV binding")}\n${code}`);
  const { kv_namespaces: _, vars, ...config } = JSON.parse(read(project, "wrangler.jsonc"));
  await project.write("wrangler.jsonc", JSON.stringify({ ...config, vars: { ...vars, HALO_KV: undefined } }));
}

export async function migrateInside(project: UserProject): Promise<void> {
  const [app, guide] = [new Application(project), new Reader(project)];
  const configure = (from: string | RegExp, to: string) => () => edit(project, "wrangler.jsonc", from, to);
  await app.deploy(() => project.run("wrangler", "types"));
  await Promise.all(Array.from({ length: KEYS }, (_, number) => app.write(number, false)));

  await app.deploy(() => addHalo(project, guide));
  await guide.run("3. Deploy");
  // Half of the keys stay as the old code left them. A write that meets a cold Halo may count as repaired.
  const [, copied] = /(\d+) copied, .* 0 different/.exec(await app.writeDuring(guide.run(BACKFILL), KEYS / 2)) ?? [];
  expect(Number(copied)).toBeGreaterThanOrEqual(KEYS / 2);
  // A write that has met a cold Halo leaves a record, which the status would report.
  await guide.run("Repair missed writes");
  await guide.run(BACKFILL, 1);

  await app.deploy(configure('"read": "kv"', '"read": "halo"'));
  await guide.run("5. Switch the reads");
  await app.expectEntries();
  for (let count = 0; count < 15; count++) await app.write();
  expect(await guide.run("2. Copy the latest writes to KV")).toMatch(/[1-9]\d* exported, .* 0 different/);
  for (let count = 0; count < 15; count++) await app.write();

  await app.deploy(configure('"read": "halo"', '"read": "kv"'));
  expect(await guide.run("4. Copy the remaining writes")).toMatch(/[1-9]\d* exported, .* 0 different/);
  await guide.run("5. Remove the records of missed writes");
  await app.expectEntries();
  await app.write();

  await app.deploy(configure(/,\s*"read": "kv"/, ""));
  await guide.run("6. Stop writing to KV");
  await guide.run("7. Delete the markers");
  await guide.run("7. Delete the markers", 1);
  await app.expectEntries();

  await app.deploy(() => removeBinding(project, guide));
  await app.expectEntries();
  await app.write();
  expect([...guide.unused]).toEqual([blockOf(SECOND_ENTRY), blockOf(SECOND_ENTRY, 1), blockOf(SERVICE_BINDING)]);

  await app.deploy(async () => undefined, "src/library.ts");
  const stored = (await app.request("", { method: "POST", body: "Hello" })) as { readonly path: string };
  expect(await app.request(stored.path.slice(1))).toEqual({ note: "Hello" });
}

/** A test as Hono's own guide writes it, which runs in Node. */
const HONO_TEST = `import app from "./src/index.ts";
const response = await app.request("/", {}, { SESSIONS: { get: async () => "from the stand-in" } });
console.log(await response.text());`;

export async function migrateHono(project: UserProject): Promise<void> {
  await project.write("src/index.ts", blockOf(SECOND_ENTRY).code);
  await project.write("app.test.mjs", HONO_TEST);
  await project.run("wrangler", "kv", "key", "put", "user", "7", "--binding", "SESSIONS", "--local");
  expect(await paste(project, blockOf(INIT).code)).toContain("migrate-from-kv.md#with-hono-or-tests-in-node");
  const app = new Application(project);
  await app.deploy(async () => {
    await project.write("src/worker.ts", blockOf(SECOND_ENTRY, 1).code);
    await edit(project, "wrangler.jsonc", "src/index.ts", "src/worker.ts");
  });
  expect(await paste(project, blockOf(INIT).code)).not.toContain("Add to");
  expect(await paste(project, `${blockOf(BACKFILL).code} --local --wait 0`)).toContain("1 copied");
  // Only Halo has the new value, so the reply shows that the binding is replaced.
  await app.deploy(() => edit(project, "wrangler.jsonc", /,\s*"read": "kv"/, ""));
  await paste(project, "npx halo-cache kv put SESSIONS user 8 --local");
  expect(await app.request("")).toBe(8);
  expect(await paste(project, "node app.test.mjs")).toContain("from the stand-in");
}

export async function migrateBeside(project: UserProject): Promise<void> {
  const app = new Application(project);
  const both = ["-c", "wrangler.jsonc", "-c", "halo/wrangler.jsonc"];
  await project.run("wrangler", "kv", "key", "put", "old", "1", "--binding", "SESSIONS", "--local");
  app.entries.set("old", { value: "1" });
  await app.deploy(() => paste(project, `${blockOf(INIT).code} --beside`), ...both);
  const { kv_namespaces, services } = JSON.parse(`{${blockOf(SERVICE_BINDING).code}}`);
  expect(JSON.parse(read(project, "wrangler.jsonc"))).toMatchObject({
    kv_namespaces,
    services: expect.arrayContaining(services),
  });
  await app.write(1, false);
  await app.expectEntries();
  expect(await paste(project, `${blockOf(BACKFILL).code} --local --wait 0`)).toMatch(
    /1 copied, [01] repaired, 2 equal/,
  );
}
