// Pure. Reads and changes wrangler.jsonc. `modify` of jsonc-parser would move comments and reformat lines, so this file
// uses only its syntax tree.

import {
  findNodeAtLocation,
  getNodeValue,
  type Node,
  type ParseError,
  parseTree,
  printParseErrorCode,
  visit,
} from "jsonc-parser";
import type { Change, Config, Json } from "./change.ts";
import { endOfLine, indentAt, indentUnit, withItem } from "./list-text.ts";
import { type Parsed, parsedBy, syntaxError } from "./parsed.ts";

export function readJsonc(text: string): Parsed {
  return parsedBy(() => getNodeValue(treeOf(text)));
}

export function parseJsonc(text: string): Config | undefined {
  return readJsonc(text).config;
}

function treeOf(text: string): Node {
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { allowTrailingComma: true });
  const [first] = errors;
  if (first === undefined && root !== undefined) return root;
  throw syntaxError(text, first?.offset ?? 0, first === undefined ? "value expected" : reasonOf(first));
}

/** Returns the first mistake in a text that must be plain JSON, or undefined if it has none. The reason quotes nothing. */
export function firstJsonError(text: string): { readonly offset: number; readonly reason: string } | undefined {
  let first: ParseError | undefined;
  const onError = (error: ParseError["error"], offset: number, length: number) => {
    first = { error, offset, length };
    // Stops the parser, which would read the rest of a long text.
    throw new SyntaxError();
  };
  try {
    visit(text, { onError }, { disallowComments: true });
  } catch (error) {
    if (first === undefined) throw error;
  }
  return first && { offset: first.offset, reason: reasonOf(first) };
}

/** Turns the parser's name of an error, such as `CommaExpected`, into words. */
function reasonOf({ error }: ParseError): string {
  return printParseErrorCode(error)
    .replaceAll(/\B(?=[A-Z])/g, " ")
    .toLowerCase();
}

/** Makes the change in the text. Returns the text unchanged if the change is impossible. */
export function changeJsonc(text: string, change: Change): string {
  if (parseJsonc(text) === undefined) return text;
  const root = treeOf(text);
  const { path } = change;
  const found = findNodeAtLocation(root, [...path]);
  if (found !== undefined) {
    if ("item" in change) return found.type === "array" ? added(text, found, change.item) : text;
    const value = printJson(change.value, indentAt(text, found.offset), text);
    return `${text.slice(0, found.offset)}${value}${text.slice(found.offset + found.length)}`;
  }
  const value = "item" in change ? [change.item] : change.value;
  for (let depth = path.length - 1; depth >= 0; depth--) {
    const parent = depth === 0 ? root : findNodeAtLocation(root, path.slice(0, depth));
    if (parent === undefined) continue;
    const nested = path.slice(depth + 1).reduceRight<Json>((inner, key) => ({ [key]: inner }), value);
    return parent.type === "object" ? added(text, parent, nested, String(path[depth])) : text;
  }
  return text;
}

function added(text: string, node: Node, value: Json, key?: string): string {
  const items = (node.children ?? []).map(({ offset, length }) => ({ start: offset, end: offset + length }));
  const list = { start: node.offset + 1, end: node.offset + node.length - 1, items };
  const name = key === undefined ? "" : `${JSON.stringify(key)}: `;
  return withItem(text, list, (indent) => `${name}${printJson(value, indent, text)}`, node.type === "object");
}

/** Formats a value as JSON. Objects and lists without nested ones take one line. */
function printJson(value: Json, indent: string, text: string): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const isList = Array.isArray(value);
  const [open, close] = isList ? "[]" : "{}";
  const inner = `${indent}${indentUnit(text)}`;
  const parts = Object.entries(value).map(
    ([key, part]: [string, Json]) => `${isList ? "" : `${JSON.stringify(key)}: `}${printJson(part, inner, text)}`,
  );
  const isFlat = Object.values(value).every((part) => typeof part !== "object" || part === null);
  if (isFlat) return isList || parts.length === 0 ? `${open}${parts.join(", ")}${close}` : `{ ${parts.join(", ")} }`;
  const line = endOfLine(text);
  return `${open}${line}${parts.map((part) => `${inner}${part}`).join(`,${line}`)}${line}${indent}${close}`;
}
