// Pure. Reads wrangler.toml, and changes it at positions from its syntax tree, so that the rest of the file stays as it
// is.

import { type AST, getStaticTOMLValue, ParseError, parseTOML } from "toml-eslint-parser";
import { type Change, type Config, isObject, type Json, type Path } from "./change.ts";
import { endOfLine, withItem } from "./list-text.ts";
import { type Parsed, parsedBy, syntaxError } from "./parsed.ts";

type Table = AST.TOMLTopLevelTable | AST.TOMLTable;
type Container = AST.TOMLArray | AST.TOMLInlineTable;

export function readToml(text: string): Parsed {
  return parsedBy(() => getStaticTOMLValue(treeOf(text)));
}

export function parseToml(text: string): Config | undefined {
  return readToml(text).config;
}

function treeOf(text: string): AST.TOMLProgram {
  try {
    return parseTOML(text);
  } catch (error) {
    throw error instanceof ParseError ? syntaxError(text, error.index, error.message) : error;
  }
}

/** Makes the change in the text. Returns the text unchanged if the change is impossible. */
export function changeToml(text: string, change: Change): string {
  if (parseToml(text) === undefined) return text;
  const [top] = treeOf(text).body;
  const { path } = change;
  const found = valueAt(top, path);
  if (found !== undefined) return changedValue(text, found, change);
  // Finds the nearest existing value above the field. If that is an inline table, the field must go inside it, because
  // TOML allows no header for a table within an inline table.
  const depth = path.findLastIndex((_, at) => at > 0 && valueAt(top, path.slice(0, at)) !== undefined);
  const above = depth === -1 ? undefined : valueAt(top, path.slice(0, depth));
  const value = "item" in change ? [change.item] : change.value;
  if (above?.type === "TOMLInlineTable") {
    const nested = path.slice(depth + 1).reduceRight<Json>((inner, key) => ({ [key]: inner }), value);
    return added(text, above, assignment(path[depth], nested));
  }
  const isTables = "item" in change && isObject(change.item);
  if (isTables) return withTable(text, `[[${nameOf(path)}]]`, change.item);
  if (isObject(value)) return withTable(text, `[${nameOf(path)}]`, value);
  return withAssignment(text, top, path, value);
}

function changedValue(text: string, found: AST.TOMLContentNode, change: Change): string {
  if ("item" in change) return found.type === "TOMLArray" ? added(text, found, printToml(change.item)) : text;
  return `${text.slice(0, found.range[0])}${printToml(change.value)}${text.slice(found.range[1])}`;
}

/** Adds the field at the end of its table. */
function withAssignment(text: string, top: AST.TOMLTopLevelTable, path: Path, value: Json): string {
  const above = path.slice(0, -1);
  const dotted = withDottedKeys(top, above);
  const line = `${nameOf(path.slice(dotted === undefined ? -1 : headerOf(dotted).length))} = ${printToml(value)}`;
  const table = dotted ?? tablesOf(top).find((each) => each.kind === "standard" && isSamePath(each.resolvedKey, above));
  if (above.length > 0 && table === undefined)
    return withTable(text, `[${nameOf(above)}]`, { [path.at(-1) ?? ""]: value });
  const last = assignmentsOf(table ?? top).at(-1);
  const end = last?.range[1] ?? (table?.type === "TOMLTable" ? table.key.range[1] : undefined);
  const newLine = endOfLine(text);
  if (end === undefined) return `${line}${newLine}${text}`;
  const lineEnd = text.indexOf("\n", end);
  if (lineEnd === -1) return `${text}${newLine}${line}${newLine}`;
  return `${text.slice(0, lineEnd + 1)}${line}${newLine}${text.slice(lineEnd + 1)}`;
}

/**
 * Returns the table whose dotted keys define the table at `path`. TOML allows no header for a table defined that way.
 */
function withDottedKeys(top: AST.TOMLTopLevelTable, path: Path): Table | undefined {
  return [top, ...tablesOf(top)].find(
    (table) =>
      headerOf(table).length < path.length &&
      assignmentsOf(table).some((each) => isSamePath([...headerOf(table), ...keysOf(each)].slice(0, -1), path)),
  );
}

function headerOf(table: Table): Path {
  return table.type === "TOMLTable" ? table.resolvedKey : [];
}

function keysOf({ key }: AST.TOMLKeyValue): readonly string[] {
  return key.keys.map((part) => (part.type === "TOMLBare" ? part.name : part.value));
}

/** Adds a table at the end of the file. */
function withTable(text: string, header: string, fields: Config): string {
  const lines = [header, ...Object.entries(fields).map(([key, value]) => assignment(key, value as Json))];
  const newLine = endOfLine(text);
  const gap = text.trim() === "" ? "" : newLine;
  return `${text.trimEnd()}${gap === "" ? "" : newLine}${gap}${lines.join(newLine)}${newLine}`;
}

function added(text: string, { type, range, ...node }: Container, item: string): string {
  const nodes: readonly AST.TOMLNode[] = "elements" in node ? node.elements : (node as AST.TOMLInlineTable).body;
  const items = nodes.map((each) => ({ start: each.range[0], end: each.range[1] }));
  const list = { start: range[0] + 1, end: range[1] - 1, items };
  return withItem(text, list, () => item, type === "TOMLInlineTable");
}

/** Returns the value of the field at `path`, or undefined if it is missing or is a table with its own header. */
function valueAt(top: AST.TOMLTopLevelTable, path: Path): AST.TOMLContentNode | undefined {
  for (const table of [top, ...tablesOf(top)]) {
    const prefix = headerOf(table);
    if (!isSamePath(prefix, path.slice(0, prefix.length))) continue;
    const found = valueIn(assignmentsOf(table), path.slice(prefix.length));
    if (found !== undefined) return found;
  }
  return undefined;
}

function valueIn(assignments: readonly AST.TOMLKeyValue[], path: Path): AST.TOMLContentNode | undefined {
  for (const each of assignments) {
    const [keys, { value }] = [keysOf(each), each];
    if (!isSamePath(keys, path.slice(0, keys.length))) continue;
    return valueBelow(value, path.slice(keys.length));
  }
  return undefined;
}

function valueBelow(value: AST.TOMLContentNode | undefined, path: Path): AST.TOMLContentNode | undefined {
  const [key, ...rest] = path;
  if (key === undefined) return value;
  if (value?.type === "TOMLArray" && typeof key === "number") return valueBelow(value.elements[key], rest);
  return value?.type === "TOMLInlineTable" ? valueIn(value.body, path) : undefined;
}

function tablesOf({ body }: AST.TOMLTopLevelTable): readonly AST.TOMLTable[] {
  return body.filter((node) => node.type === "TOMLTable");
}

function assignmentsOf({ body }: Table): readonly AST.TOMLKeyValue[] {
  return (body as readonly AST.TOMLNode[]).filter((node) => node.type === "TOMLKeyValue");
}

function isSamePath(one: Path, other: Path): boolean {
  return one.length === other.length && one.every((key, at) => key === other[at]);
}

function assignment(key: string | number = "", value: Json): string {
  return `${nameOf([key])} = ${printToml(value)}`;
}

function nameOf(path: Path): string {
  return path
    .map(String)
    .map((key) => (/^[\w-]+$/.test(key) ? key : JSON.stringify(key)))
    .join(".");
}

/** Formats a value as TOML. Strings, numbers and booleans look the same as in JSON. */
function printToml(value: Json): string {
  if (Array.isArray(value)) return `[${value.map(printToml).join(", ")}]`;
  if (!isObject(value)) return JSON.stringify(value);
  return `{ ${Object.entries(value)
    .map(([key, part]) => assignment(key, part as Json))
    .join(", ")} }`;
}
