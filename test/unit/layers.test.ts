import { describe, expect, it } from "vitest";
import { type Layers, layerProblems } from "../../tools/scripts/layers.ts";

const LAYERS: Layers = {
  order: { "./": ["t/low/", "a/", "t/high/"], "a/": ["low/", "high/", "*", "main.ts"], "a/high/": ["x/", "y/"] },
  forbidden: [{ from: "t/high/", to: ["a/"], except: ["a/f.ts"], reason: "it sees only a/f.ts" }],
};
const FILES = ["a/low/f.ts", "a/high/x/f.ts", "a/high/y/f.ts", "a/f.ts", "a/main.ts", "t/low/f.ts", "t/high/f.ts"];

function problems(file: string, source: string): string[] {
  return layerProblems(LAYERS, new Map([...FILES.map((name) => [name, ""] as const), [file, source]]));
}

describe("the order of folders", () => {
  it.each([
    ["a/high/x/f.ts", "../../low/f.ts"],
    ["a/high/y/f.ts", "../x/f.ts"],
    ["a/f.ts", "./high/y/f.ts"],
    ["a/low/f.ts", "./g.ts"],
    ["a/main.ts", "./f.ts"],
    ["a/f.ts", "../t/low/f.ts"],
    ["t/high/f.ts", "../../a/f.ts"],
  ])("lets %s import %s", (file, specifier) => {
    expect(problems(file, `import { f } from "${specifier}";`)).toEqual([]);
  });

  it.each([
    'import { f } from "../high/x/f.ts";',
    'import type {\n  F,\n} from "../high/x/f.ts";',
    'export * from "../high/x/f.ts";',
    'import "../high/x/f.ts";',
    'type F = import("../high/x/f.ts").F;',
    'await import(\n  "../../a/high/x/f.ts"\n);',
  ])("refuses the upward import %j", (source) => {
    expect(problems("a/low/f.ts", source)).toEqual([
      "a/low/f.ts imports a/high/x/f.ts, but high/ is above low/ in a/.",
    ]);
  });

  it.each([
    ["a/high/x/f.ts", "../y/f.ts", "y/ is above x/ in a/high/"],
    ["a/low/f.ts", "../f.ts", "* is above low/ in a/"],
    ["a/high/x/f.ts", "../g.ts", "* has no place in the order of a/high/"],
    ["a/new/f.ts", "../low/f.ts", "new/ has no place in the order of a/"],
    ["a/low/p/f.ts", "../q/f.ts", "p/ has no place in the order of a/low/"],
    ["a/f.ts", "./main.ts", "main.ts is above * in a/"],
    ["a/f.ts", "../t/high/f.ts", "t/high/ is above a/ in ./"],
    ["t/low/f.ts", "../high/f.ts", "t/high/ is above t/low/ in ./"],
    ["a/f.ts", "../test/f.ts", "test/ has no place in the order of ./"],
    ["t/high/f.ts", "../../a/low/f.ts", "it sees only a/f.ts"],
  ])("refuses that %s imports %s", (file, specifier, reason) => {
    expect(problems(file, `import { f } from "${specifier}";`)).toEqual([expect.stringContaining(reason)]);
  });

  it("refuses a listed folder that is gone", () => {
    const sources = new Map(FILES.slice(1).map((name) => [name, ""]));
    expect(layerProblems(LAYERS, sources)).toEqual(["a/low/ is listed, but does not exist."]);
  });
});
