// Other tests compare the code with these files. This one keeps the files from being regenerated to fit a change.
// .github/EXTENDING.md says how to change the format.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { FORMATS } from "../../common/format.ts";
import { projectRoot } from "../../tools/local/project.ts";

/** The SHA-256 hash of each file. */
const FROZEN = {
  "test/deployment/golden/export-1.ndjson": "a76b77602e9b0fe14cf89567a0d78c075103ab635d77c177b04098a485865b7d",
  "test/deployment/golden/export-2.ndjson": "8393b3665ed41fc7b0e5c20ffe6214eec0aa873f4bcbe80db2bc86acb78d8799",
  "test/deployment/golden/export-3.ndjson": "347f59c44f09e92688d774c10f6d0fd9de9c911be6096b3697044b66e0953586",
  "test/deployment/golden/format-4.json.br": "9bba42f62998fa107a120d6a57dd1d7c6811242861cfdeee8469673fb4578b1f",
  "test/deployment/golden/format-4.measured.json": "a5c8c9a201d794e82300938fc7387ebcd08fbc8ef7e780cba940e9ed82b992dd",
  "test/deployment/golden/format-4-compacted.export.ndjson.br":
    "50539b095bdd2b0d93f3494e8c63c0749904b23f15f9732b638e5925bfd0c48a",
  "test/deployment/golden/format-4-compacted.json.br":
    "90b8679e4b9731cae3a8513ebc517dfb20d5f6724ca49e99f6d6e48389b2131a",
  "test/deployment/golden/format-4-compacted.measured.json":
    "3d593b8852c5be6e28b9ed1c0d6200b91d236e3eac394685ce1b39ed1c13e6dd",
  "test/deployment/golden/format-5.json.br": "fcef9ee2124aaf2a6a5d0809983d07918f641d7c1887dd353d1f9ae5dc36ae65",
  "test/deployment/golden/format-5.measured.json": "2f9bb24de4d8759db7d2d1a8c37d0a801067ba6e0a295b293858fc9a7e187633",
  "test/deployment/golden/format-6.json.br": "21531b3a16491ea58487460153505bdfab42f7ba5b0b26cd1a0ad7e209ad6a4d",
  "test/deployment/golden/format-6.measured.json": "ed706956607231b121bf7ffbf70a465bb523124ce1af80b037cbfb970eeb0e83",
};

test.each(Object.entries(FROZEN))("%s is frozen", (file, hash) => {
  const bytes = readFileSync(path.join(projectRoot, file));
  expect(createHash("sha256").update(bytes).digest("hex")).toBe(hash);
});

test("format 4 stays supported, so that the golden test keeps reading its files", () => {
  expect(FORMATS.min).toBe(4);
});
