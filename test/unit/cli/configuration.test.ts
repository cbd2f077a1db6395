// How `halo-cache init` changes a user's configuration: it adds what was asked for, and every other character stays.

import { describe, expect, test } from "vitest";
import type { Change } from "../../../cli/project/change.ts";
import { editedText, linesFor } from "../../../cli/project/configuration.ts";
import { difference } from "../../../cli/project/files.ts";
import { parseJsonc } from "../../../cli/project/jsonc.ts";
import { parseToml } from "../../../cli/project/toml.ts";

const ADD: readonly Change[] = [
  { path: ["exports", "HaloReplica"], value: { type: "durable-object", storage: "sqlite" } },
  { path: ["vars", "HALO_SHARDS"], value: "1" },
  { path: ["triggers", "crons"], item: "*/10 * * * *" },
  { path: ["services"], item: { binding: "HALO", service: "halo" } },
];

function edited(file: string, text: string, changes: readonly Change[] = ADD): string | undefined {
  const config = file.endsWith(".toml") ? parseToml(text) : parseJsonc(text);
  return editedText({ file, text, config }, changes);
}

/** Checks that `after` is `before` with lines added, and with commas behind old lines. Ignores blank lines. */
function addedLines(before: string, after = ""): readonly string[] {
  const old = before.split("\n");
  const added: string[] = [];
  for (const line of after.split("\n")) {
    const [next = ""] = old;
    if (line === next || line.replace(",", "") === next) old.shift();
    else if (line !== "") added.push(line);
  }
  expect(old).toEqual([]);
  return added;
}

describe("wrangler.jsonc", () => {
  test("keeps comments beside their lines, tabs, and commas at the end", () => {
    const before = `{
\t"name": "app", // the name
\t"vars": {
\t\t"A": "1" // about A
\t},
\t"odd": [ 1,2 ],
\t"triggers": {
\t\t"crons": [
\t\t\t"0 0 * * *", // nightly
\t\t],
\t}
\t// "assets": { "directory": "./public/" }
}
`;
    const after = edited("wrangler.jsonc", before);
    expect(addedLines(before, after)).toEqual([
      '\t\t"HALO_SHARDS": "1"',
      '\t\t\t"*/10 * * * *",',
      '\t"exports": {',
      '\t\t"HaloReplica": { "type": "durable-object", "storage": "sqlite" }',
      "\t},",
      '\t"services": [',
      '\t\t{ "binding": "HALO", "service": "halo" }',
      "\t]",
    ]);
    expect(after).toContain('"A": "1", // about A');
  });

  test("keeps lists that stand in one line", () => {
    const before = '{\r\n  "vars": { "A": "1" },\r\n  "triggers": {"crons": []}\r\n}\r\n';
    expect(edited("wrangler.json", before, ADD.slice(1, 3))).toBe(
      '{\r\n  "vars": { "A": "1", "HALO_SHARDS": "1" },\r\n  "triggers": {"crons": ["*/10 * * * *"]}\r\n}\r\n',
    );
  });

  test.each([
    ["wrangler.json", '{ "vars": { "A": "1" } }\r\n', '{ "vars": { "A": "2" } }\r\n'],
    ["wrangler.toml", 'vars.A = "1"\r\n', 'vars.A = "2"\r\n'],
  ])("%s keeps its line ends, and the difference shows no line ends", (file, before, after) => {
    expect(edited(file, before, [{ path: ["vars", "A"], value: "2" }])).toBe(after);
    expect(difference({ file, before, after })).not.toContain("\r");
  });

  test("keeps a comment in an empty list", () => {
    const before = '{ "vars": { /* none */ }, "triggers": { "crons": [ /* none */ ] } }';
    expect(edited("wrangler.json", before, ADD.slice(1, 3))).toBe(
      '{ "vars": { "HALO_SHARDS": "1" /* none */ }, "triggers": { "crons": ["*/10 * * * *" /* none */ ] } }',
    );
  });

  test("replaces a value in its place", () => {
    const before = '{ "vars": { "A": "1" /* one */ } }';
    expect(edited("wrangler.json", before, [{ path: ["vars", "A"], value: "2" }])).toBe(before.replace('"1"', '"2"'));
  });
});

describe("wrangler.toml", () => {
  test("keeps comments, quotes and order", () => {
    const before = `name = 'app' # the name
[vars]
A = '1'   # about A

# Nightly.
[triggers]
crons = [
  "0 0 * * *", # midnight
]

[env.staging]
name = "other"
`;
    expect(addedLines(before, edited("wrangler.toml", before))).toEqual([
      'HALO_SHARDS = "1"',
      '  "*/10 * * * *",',
      "[exports.HaloReplica]",
      'type = "durable-object"',
      'storage = "sqlite"',
      "[[services]]",
      'binding = "HALO"',
      'service = "halo"',
    ]);
  });

  test("finds fields in inline tables and behind dots", () => {
    const before = 'vars = { A = "1" }\ntriggers.crons = ["0 0 * * *"]\n';
    expect(edited("wrangler.toml", before, ADD.slice(1, 3))).toBe(
      'vars = { A = "1", HALO_SHARDS = "1" }\ntriggers.crons = ["0 0 * * *", "*/10 * * * *"]\n',
    );
    const quoted = 'name = "halo"\n[vars]\n"A" = """\n[vars]\n"""\n';
    expect(edited("wrangler.toml", quoted, [{ path: ["name"], value: 'x"\ny = "' }])).toBe(
      quoted.replace('"halo"', '"x\\"\\ny = \\""'),
    );
  });

  test("gets the fields of an environment and top-level fields in the right place", () => {
    const before = '# first\nname = "app"\n\n[env.staging]\nworkers_dev = true\n';
    const changes: Change[] = [
      { path: ["env", "staging", "vars", "A"], value: "1" },
      { path: ["compatibility_date"], value: "2026-11-01" },
    ];
    expect(edited("wrangler.toml", before, changes)).toBe(
      '# first\nname = "app"\ncompatibility_date = "2026-11-01"\n\n[env.staging]\nworkers_dev = true\n\n[env.staging.vars]\nA = "1"\n',
    );
  });
});

test("a TOML table of dotted keys gets one more of them", () => {
  const after = edited("wrangler.toml", 'vars.A = "dotted"\n', [{ path: ["vars", "HALO_SHARDS"], value: "1" }]);
  expect(after).toBe('vars.A = "dotted"\nvars.HALO_SHARDS = "1"\n');
});

describe("a file that cannot be changed safely", () => {
  test.each([
    ["wrangler.jsonc", "{ broken"],
    ["wrangler.toml", "= ="],
    ["wrangler.json", '{ "vars": "text" }'],
    ["wrangler.toml", 'vars = "text"\n'],
  ])("%s with %s is left alone", (file, text) => {
    expect(edited(file, text, [{ path: ["vars", "HALO_SHARDS"], value: "1" }])).toBeUndefined();
  });

  test("gets its lines printed", () => {
    expect(linesFor("wrangler.toml", ADD.slice(1, 3))).toBe(
      '[vars]\nHALO_SHARDS = "1"\n\n[triggers]\ncrons = ["*/10 * * * *"]',
    );
    expect(linesFor("wrangler.jsonc", ADD.slice(0, 1))).toBe(
      '  "exports": {\n    "HaloReplica": { "type": "durable-object", "storage": "sqlite" }\n  }',
    );
  });
});
