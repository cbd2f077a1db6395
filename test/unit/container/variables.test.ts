// Where a container's settings come from.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { unknownInEnvironment } from "../../../settings/unknown.ts";
import { variablesOf } from "../../../tools/container/variables.ts";

const TOKEN = "token-of-the-container";
let directory: string;
let file: string;
let empty: string;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  file = path.join(directory, "token");
  empty = path.join(directory, "empty");
  await writeFile(file, `${TOKEN}\n`);
  await writeFile(empty, "\n");
});

afterAll(async () => {
  await rm(directory, { recursive: true, force: true });
});

test("settings come from the environment, and secrets also from files", async () => {
  // Kubernetes sets the last variable for a service with the name `halo`.
  const others = { PATH: "/bin", HALO_SHARDS_FILE: file, HALO_PORT: "tcp://10.0.0.1:8787" };
  const given = { HALO_SHARDS: "2", HALO_TOKEN_FILE: file, ...others };
  expect(await variablesOf(given)).toEqual({ HALO_SHARDS: "2", HALO_TOKEN: TOKEN });
});

test("a misspelt setting is found among the variables that the container and Kubernetes use", () => {
  const known = ["PATH", "HALO_SHARDS", "HALO_TOKEN_FILE", "HALO_DATA", "HALO_URL"];
  const kubernetes = [
    "HALO_SERVICE_PORT",
    "HALO_SERVICE_HOST",
    "HALO_SERVICE_PORT_HTTP",
    "HALO_CACHE_PORT_8787_TCP_ADDR",
  ];
  const misspelt = ["HALO_SHARD", "HALO_SHARDS_FILE", "HALO_PORT"];
  const environment = Object.fromEntries([...known, ...kubernetes, ...misspelt].map((name) => [name, "9000"]));
  expect(unknownInEnvironment(environment)).toEqual(misspelt);
  expect(unknownInEnvironment({ HALO_PORT: "tcp://10.0.0.1:8787" })).toEqual([]);
});

test("a secret that is missing, empty or given twice is refused, and never quoted", async () => {
  const refusal = async (environment: Record<string, string>) =>
    await variablesOf(environment).then(String, ({ message }: Error) => message);
  expect(await refusal({ HALO_TOKEN: "" })).toMatch(/^HALO_TOKEN is empty: set it/);
  expect(await refusal({ HALO_TOKEN_FILE: empty })).toMatch(/^HALO_TOKEN_FILE: .*empty is empty: write/);
  expect(await refusal({ HALO_SIGNING_KEY_FILE: "/none" })).toMatch(/^HALO_SIGNING_KEY_FILE: cannot read \/none/);
  const twice = await refusal({ HALO_TOKEN: TOKEN, HALO_TOKEN_FILE: file });
  expect(twice).toBe("HALO_TOKEN and HALO_TOKEN_FILE are both set: remove one of them");
});
