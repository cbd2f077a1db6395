// Where a container's settings come from.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { NOT_TEXT } from "../../../common/file-text.ts";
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

test("settings come from the environment, and secrets also from files", () => {
  // Kubernetes sets the last variable for a service with the name `halo`.
  const others = { PATH: "/bin", HALO_SHARDS_FILE: file, HALO_PORT: "tcp://10.0.0.1:8787" };
  const given = { HALO_SHARDS: "2", HALO_TOKEN_FILE: file, ...others };
  expect(variablesOf(given)).toEqual({ HALO_SHARDS: "2", HALO_TOKEN: TOKEN });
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

test("a secret that is missing, empty or given twice is refused, and never quoted", () => {
  expect(() => variablesOf({ HALO_TOKEN: "" })).toThrow(/^HALO_TOKEN is empty: set it/);
  expect(() => variablesOf({ HALO_TOKEN_FILE: empty })).toThrow(/^HALO_TOKEN_FILE: .*empty is empty: write/);
  expect(() => variablesOf({ HALO_SIGNING_KEY_FILE: "/none" })).toThrow(/^HALO_SIGNING_KEY_FILE: cannot read \/none/);
  expect(() => variablesOf({ HALO_TOKEN: TOKEN, HALO_TOKEN_FILE: file })).toThrow(
    /^HALO_TOKEN and HALO_TOKEN_FILE are both set: remove one of them$/,
  );
});

test("a secret's file may have a byte order mark and CRLF, but no other encoding", async () => {
  const saved = path.join(directory, "saved");
  await writeFile(saved, `\uFEFF${TOKEN}\r\n`);
  expect(variablesOf({ HALO_TOKEN_FILE: saved })).toEqual({ HALO_TOKEN: TOKEN });
  await writeFile(saved, `\uFEFF${TOKEN}\r\n`, "utf16le");
  expect(() => variablesOf({ HALO_TOKEN_FILE: saved })).toThrow(`HALO_TOKEN_FILE: ${saved} ${NOT_TEXT}`);
});
