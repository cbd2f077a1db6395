// Runs a TypeScript block of the documentation in this process. code-blocks.test.ts checks its types.

import { transform } from "esbuild";

export type Names = Readonly<Record<string, unknown>>;

/**
 * Runs the code as the body of a function, and returns its default export. `modules`: what it can import, by specifier.
 * `names`: what it can use without declaring it.
 */
export async function runBlock(
  code: string,
  modules: Readonly<Record<string, object>>,
  names: Names,
): Promise<unknown> {
  const body = code
    .replaceAll(/^import type .*$/gm, "")
    .replaceAll(/^import (\w+|\{[^}]*\}) from ("[^"]+");/gm, (_, imported: string, specifier: string) => {
      const pattern = imported.startsWith("{") ? imported.replaceAll(/\btype \w+,?/g, "") : `{ default: ${imported} }`;
      return `const ${pattern.replaceAll(" as ", ": ")} = importModule(${specifier});`;
    })
    .replaceAll(/^export \{[^}]*\} from "[^"]+";/gm, "")
    .replace(/^export default /m, "return ")
    .replaceAll(/^export /gm, "");
  const importModule = (specifier: string) => {
    if (modules[specifier] === undefined) throw new Error(`the block imports ${specifier}, which this test lacks`);
    return modules[specifier];
  };
  const script = await transform(`async function block() {\n${body}\n}`, { loader: "ts" });
  const given = { ...names, importModule };
  return await new Function(...Object.keys(given), `${script.code}\nreturn block();`)(...Object.values(given));
}
