// Finds what the docstrings of the public API lack. Editors and the site's reference show them.

import { type Node, SyntaxKind } from "typescript/unstable/ast";
import { childrenOf, type PublicName, textOf } from "../../tools/scripts/public-api.ts";

/** Applications do not call these: the platform, the client or the library of an adapter does. They need only a description. */
const CALLED_BY_OTHERS =
  /^(?:(?:HaloAdmin|HaloAuthStorage|HaloDriver|HandlerContext|KVBinding|Operation|ServiceBinding|SessionReader|SessionStrategy)\.|(?:HaloStore|KeyvHalo)\.(?!constructor))/;

/** These throw nothing. Every other function must say what it throws. */
const NEVER_FAIL = [
  ...["addressKey", "Halo.namespace", "HaloError.constructor", "LoadContext.skip"],
  ...["op.get", "op.getEntry", "TransactionContext.abort", "TestClock.now", "TestFaults.clear", "TestHalo.clear"],
];

const CALLABLE = new Set([
  SyntaxKind.FunctionDeclaration,
  SyntaxKind.MethodDeclaration,
  SyntaxKind.MethodSignature,
  SyntaxKind.Constructor,
]);
const PROPERTIES = new Set([SyntaxKind.PropertyDeclaration, SyntaxKind.PropertySignature, SyntaxKind.GetAccessor]);

export interface Documented {
  readonly name: string;
  readonly isCallable: boolean;
  /** Empty: there is none. */
  readonly docstring: string;
}

/** Returns each export, and each member of an exported class, interface or object. Each overload counts by itself. */
export function documentedOf(names: readonly PublicName[]): readonly Documented[] {
  const exported = names.filter(({ entryPoint, sameAs }) => entryPoint !== undefined && sameAs === undefined);
  return exported.flatMap(({ name, declarations }) => {
    // A value and the type of the same name share a docstring.
    const statements = declarations.filter((node, at) => at === 0 || CALLABLE.has(node.kind));
    const members = name === "default" ? [] : declarations.flatMap(membersOf);
    return [
      ...statements.map((node) => documented(name, node)),
      ...members.map((node) => documented(`${name}.${nameOf(node)}`, node)),
    ].filter((found) => !/Error\.name$|#private/.test(found.name));
  });
}

function membersOf(statement: Node): readonly Node[] {
  const isMember = ({ kind }: Node) => CALLABLE.has(kind) || PROPERTIES.has(kind);
  if (statement.kind !== SyntaxKind.VariableStatement) return childrenOf(statement).filter(isMember);
  // The members of `const op: { … }` are below the list of variables, the variable and its type.
  return childrenOf(statement).flatMap(childrenOf).flatMap(childrenOf).flatMap(childrenOf).filter(isMember);
}

function nameOf(member: Node): string {
  const { name } = member as { readonly name?: { readonly text: string } };
  return name?.text ?? "constructor";
}

function documented(name: string, node: Node): Documented {
  const comments = node.getSourceFile().text.slice(node.pos, node.getStart());
  // The functions that a loader receives are properties, so that it can destructure them.
  const isCallable = CALLABLE.has(node.kind) || (name.startsWith("LoadContext.") && textOf(node).includes(") => "));
  return { name, isCallable, docstring: /\/\*\*[\s\S]*\*\//.exec(comments)?.[0] ?? "" };
}

/** Returns what is wrong with one docstring. `exported`: all public names. */
export function gapsOf({ name, isCallable, docstring }: Documented, exported: ReadonlySet<string>): readonly string[] {
  const isCalled = isCallable && !CALLED_BY_OTHERS.test(name);
  const errors = Array.from(docstring.matchAll(/@throws \{(Halo\w+)\}/g), ([, error = ""]) => error);
  const gaps = [
    docstring === "" && "has no docstring",
    isCalled && !/@example\s+\* ```ts\n/.test(docstring) && "has no @example with a ts block",
    isCalled && !NEVER_FAIL.includes(name) && !docstring.includes("@throws") && "has no @throws",
    ...errors.map((error) => !exported.has(error) && `throws ${error}, which is not exported`),
  ];
  return gaps.flatMap((gap) => (gap === false ? [] : [`${name} ${gap}`]));
}
