// The client has no dependencies, and needs no Node.

import path from "node:path";
import { build } from "esbuild";
import { beforeAll, expect, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";

let inputs: readonly string[];
let code: string;

beforeAll(async () => {
  const { metafile, outputFiles } = await build({
    entryPoints: [path.join(projectRoot, "client/index.ts")],
    absWorkingDir: projectRoot,
    bundle: true,
    minify: true,
    write: false,
    format: "esm",
    target: "es2022",
    platform: "neutral",
    metafile: true,
    logLevel: "silent",
  });
  inputs = Object.keys(metafile.inputs);
  code = outputFiles[0]?.text ?? "";
});

test("the client imports only files of client/ and common/", () => {
  expect(inputs.filter((input) => !/^(client|common)\//.test(input))).toEqual([]);
  // The client asks for this one module at run time, and works without it.
  const required = code.replace('.process?.getBuiltinModule?.("node:async_hooks")', "");
  expect(required).not.toMatch(/\bimport\b|\brequire\(|node:|\bprocess\.|\bBuffer\b/);
});

test("the client contains no part of the HTTP cache", () => {
  expect(inputs.filter((input) => input.startsWith("client/responses/"))).toEqual([]);
});
