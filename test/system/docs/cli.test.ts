// docs/reference/cli.md names every exit code, and Wrangler accepts the configuration in docs/operate/deploy.md.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { projectRoot } from "../../../tools/local/project.ts";

describe("docs/reference/cli.md", () => {
  let text: string;

  beforeAll(async () => {
    text = await readFile(path.join(projectRoot, "docs/reference/cli.md"), "utf8");
  });

  test("has every exit code", () => {
    const codes = [...text.matchAll(/^\|(\d+)\|/gm)].map(([, code]) => Number(code));
    expect(codes).toEqual(Object.values(EXIT));
  });
});

test("Wrangler knows and accepts each piece of configuration for a standalone Worker", async () => {
  const page = await readFile(path.join(projectRoot, "docs/operate/deploy.md"), "utf8");
  const [section = ""] = /^## As a standalone Worker$.*?^## /ms.exec(page) ?? [];
  const schema = path.join(projectRoot, "node_modules/wrangler/config-schema.json");
  const known = JSON.parse(await readFile(schema, "utf8")).definitions.RawConfig.properties;
  const pieces = Array.from(section.matchAll(/```jsonc\n(.*?)```/gs), ([, piece = ""]) => piece);
  expect(pieces.length).toBeGreaterThan(2);
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  try {
    const file = path.join(directory, "wrangler.json");
    for (const piece of pieces) {
      expect(Object.keys(known)).toEqual(expect.arrayContaining(Object.keys(JSON.parse(`{${piece}}`))));
      await writeFile(file, `{ "name": "halo", "compatibility_date": "2026-11-01", ${piece} }`);
      expect(await readWithWrangler(file, undefined)).toMatchObject(JSON.parse(`{${piece}}`));
    }
  } finally {
    await rm(directory, { recursive: true });
  }
});
