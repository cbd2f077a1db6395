// The table of docs/use/values.md says what the client does with each value. Its code spans are evaluated.

import { expect, test } from "vitest";
import { HaloInvalidRequestError } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { read } from "./code-blocks.ts";

const evaluate = (code: string): unknown => new Function(`return (${code});`)();

const [, table = ""] = /^\|Value\|Stored alone\|.*\n.*\n((?:\|.*\n)+)/m.exec(read("docs/use/values.md")) ?? [];
const cases = table
  .trim()
  .split("\n")
  .flatMap((row) => {
    const [, values = "", alone = "", inside = ""] = row.split("|");
    // A description ends with a colon, and its code spans are not values.
    const codes = Array.from(values.replace(/^An .*?: (?=`)/, "").matchAll(/`(.+?)`/g), ([, code = ""]) => code);
    if (values.includes("a circular reference")) codes.push("((list) => list.push(list) && list)([])");
    return codes.map((code) => ({ code, alone, inside: inside === "The same" ? alone : inside }));
  });

/** Returns what a read gets after a write of the value, or "Refused". */
async function afterStoring(value: unknown): Promise<unknown> {
  const halo = createTestHalo();
  const error = await halo.set("key", value).catch((thrown) => thrown);
  const found = await halo.get("key");
  return error instanceof HaloInvalidRequestError && found === undefined ? "Refused" : found;
}

test("the table is found", () => expect(cases.length).toBeGreaterThan(20));

test.for(cases)("$code", async ({ code, alone, inside }) => {
  const resultOf = (cell: string) => evaluate(cell === "Unchanged" ? code : cell.slice(1, -1));
  expect(await afterStoring(evaluate(code))).toStrictEqual(alone === "Refused" ? alone : resultOf(alone));
  const expected = inside === "Refused" ? inside : inside === "Left out" ? {} : { property: resultOf(inside) };
  expect(await afterStoring({ property: evaluate(code) })).toStrictEqual(expected);
});
