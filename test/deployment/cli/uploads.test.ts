// The CLI gives an upload the time that its size needs, and still notices a silent cluster soon if the value is small.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { sleep } from "../../../client/requests/retry.ts";
import { defined } from "../../../client/wire/given.ts";
import type { Fetch } from "../../../client/wire/transport.ts";
import { runCli } from "../../support/platform/cli.ts";
import { deployForEachTest } from "../../support/platform/http-api.ts";

const { deployed } = deployForEachTest();
const directory = mkdtempSync(path.join(tmpdir(), "halo-test-"));
afterAll(() => rmSync(directory, { recursive: true }));

function fileWith(name: string, content: string): string {
  writeFileSync(path.join(directory, name), content);
  return path.join(directory, name);
}

/** Runs a command on a link that uploads this many megabits a second. */
function runAt(megabits: number, args: readonly string[]) {
  const fetch: Fetch = async (url, init) => {
    const { size } = await new Response(init.body).blob();
    await sleep((size * 8) / (megabits * 1_000), init.signal ?? undefined);
    return await deployed().deployment.fetch(url, init);
  };
  return runCli({ deployment: { fetch } }, args);
}

const storedSizes = async (namespace?: string) =>
  (await deployed().deployment.client(defined({ namespace })).scanPage()).items.map(({ size }) => size);

test.each([
  [12_000_000, 5],
  [2_500_000, 1],
])("`set` stores %i bytes at %i Mbit/s", async (size, megabits) => {
  const { status, stderr } = await runAt(megabits, ["set", "large", "--file", fileWith("value", "x".repeat(size))]);
  expect([status, stderr, await storedSizes()]).toEqual([EXIT.ok, "", [size]]);
});

test("`import` stores a large value at 1 Mbit/s, from Wrangler's format and from an export", async () => {
  const bulk = fileWith("bulk.json", JSON.stringify([{ key: "large", value: "x".repeat(2_500_000) }]));
  expect([(await runAt(1, ["import", bulk])).status, await storedSizes("kv")]).toEqual([EXIT.ok, [2_500_000]]);
  const exported = path.join(directory, "export");
  await runCli(deployed(), ["export", exported]);
  await deployed().halo.namespace("kv").delete("large");
  expect([(await runAt(1, ["import", exported])).status, await storedSizes("kv")]).toEqual([EXIT.ok, [2_500_000]]);
});

test("`set` of a small value gives up on a silent cluster after 15 s", async () => {
  const startMs = performance.now();
  const { status } = await runCli({ deployment: { fetch: () => new Promise(() => undefined) } }, ["set", "a", "b"]);
  expect([status, Math.round((performance.now() - startMs) / 1_000)]).toEqual([EXIT.unknownOutcome, 15]);
});
