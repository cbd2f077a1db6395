// A library that compiles with `declaration: true` must be able to name each type that it infers from Halo. Otherwise
// the compiler fails with an error such as TS4023.

import { SyntaxKind } from "typescript/unstable/ast";
import { type PublicName, readPublicApi } from "../../tools/scripts/public-api.ts";
import type { UserProject } from "./project.ts";

/** The conditional types are written out, because the compiler would print an alias without resolving it. */
const HELPERS = `
declare function resultOf<T>(value: T):
  T extends (...args: infer _) => infer R ? Awaited<R> : T extends new (...args: infer _) => infer I ? I : T;
declare function resultsOfMembers<T>(value: T):
  { [K in keyof T]: T[K] extends (...args: infer _) => infer R ? Awaited<R> : T[K] };
`;

const VALUES = new Set([SyntaxKind.FunctionDeclaration, SyntaxKind.ClassDeclaration, SyntaxKind.VariableStatement]);

/** Exports the result of each exported function or class, and the results of that result's methods. */
export async function exportsEveryResult(project: UserProject): Promise<void> {
  const values = readPublicApi().filter(
    ({ entryPoint, declarations }) => entryPoint !== undefined && declarations.some(({ kind }) => VALUES.has(kind)),
  );
  // Each value gets its own file, because an import of another entry point can give a missing type a name.
  for (const [at, value] of values.entries())
    await project.write(`src/${value.entryPoint}/${value.name}-${at}.ts`, moduleOf(value));
  // Other tests check the declarations of the packages.
  await project.checkTypes(["@cloudflare/workers-types"], ["src"], { declaration: true, skipLibCheck: true });
}

function moduleOf({ entryPoint, name }: PublicName): string {
  return `import type { ${name} as imported } from "${entryPoint}";
declare const value: typeof imported;
${HELPERS}
export const result = resultOf(value);
export const members = resultsOfMembers(result);
`;
}
