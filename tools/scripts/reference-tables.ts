// The tables in docs/ that are generated from code: routes, headers and problems of the API, commands of the CLI,
// metrics and log events. Each table is between two markers in its page. `npm run generate` (generate.ts) writes them.

import type { Command } from "commander";
import { createProgram } from "../../cli/program.ts";
import { ROUTES } from "../../worker/admin/routes/all-routes.ts";
import { openApiDocument } from "../../worker/admin/routes/openapi.ts";
import { type Operation, operationsOf } from "../../worker/router/route.ts";
import { HEADERS, type HeaderName } from "../../worker/router/route-headers.ts";
import { METRICS } from "../../worker/telemetry/catalogue.ts";
import { clientErrorEntries, eventEntries, problemEntries } from "./explanations.ts";
import { markdownTable } from "./markdown-table.ts";

const OPERATIONS = ROUTES.flatMap(operationsOf);

/** The functions that write the tables, by page, then by the name in the table's markers. */
export const TABLES: Readonly<Record<string, Readonly<Record<string, () => string>>>> = {
  "docs/reference/routes.md": { routes },
  "docs/reference/headers.md": { headers },
  "docs/reference/error-codes.md": { problems: problemEntries, "client errors": clientErrorEntries },
  "docs/reference/cli.md": { commands },
  "docs/reference/log-events.md": { events: eventEntries },
  "docs/reference/metrics.md": {
    "edge metrics": () => metrics("halo_edge_"),
    "replica metrics": () => metrics("halo_replica_", ["shard", "replica"]),
  },
};

/** Returns the page's text with its tables regenerated. */
export function withTables(page: string, text: string): string {
  return Object.entries(TABLES[page] ?? {}).reduce((before, [name, table]) => {
    const [begin, end] = [`<!-- ${name}: written by npm run generate -->`, `<!-- ${name}: end -->`];
    const [head, rest] = before.split(begin);
    const tail = rest?.split(end)[1];
    if (head === undefined || tail === undefined) throw new Error(`${page} has no place for the table "${name}"`);
    return `${head}${begin}\n\n${table()}\n\n${end}${tail}`;
  }, text);
}

function routes(): string {
  const rows = OPERATIONS.map(({ method, path, scope, summary }) => [
    `\`${method} ${path}\``,
    [scope].flat().join(", "),
    summary,
  ]);
  return markdownTable(["request", "scope", "does"], rows);
}

function headers(): string {
  const contract = JSON.stringify(openApiDocument());
  const isInReplies = (name: string) => contract.includes(`"#/components/headers/${name}"`);
  const rows = Object.entries(HEADERS).map(([name, meaning]) => [
    `\`${name}\``,
    [...Map.groupBy(OPERATIONS, ({ path }) => path)].flatMap((route) => takersOf(route, name as HeaderName)).join(", "),
    isInReplies(name) ? "yes" : "",
    meaning,
  ]);
  return markdownTable(["header", "in requests to", "in replies", "meaning"], rows);
}

/**
 * Returns the route and its methods that read the header, such as `kv (GET, HEAD)`, or only `kv` if all its methods do.
 */
function takersOf([path, all]: [string, Operation[]], header: HeaderName): string[] {
  const taking = all.filter(({ headers }) => headers?.includes(header)).map(({ method }) => method);
  const name = path.replace(/^\/|v1\/|\/\{\w+\}$/g, "");
  if (taking.length === 0) return [];
  return [taking.length === all.length ? name : `${name} (${taking.join(", ")})`];
}

/** Commands that the table leaves out. The completion library adds `complete`, which users never type. */
const HIDDEN = ["complete"];

function commands(): string {
  const { stdin, stdout, stderr } = process;
  const { signal } = new AbortController();
  const program = createProgram({ stdin, stdout, stderr, environment: {}, signal });
  const listed = program.commands.filter((command) => !HIDDEN.includes(command.name()));
  return markdownTable(
    ["Command", "Description"],
    listed.flatMap((command) => commandRows(command, "")),
  );
}

function commandRows(command: Command, before: string): string[][] {
  const name = `${before}${command.name()}`;
  if (command.commands.length > 0) return command.commands.flatMap((each) => commandRows(each, `${name} `));
  const taken = command.registeredArguments.map((argument) => {
    const words = `${argument.name()}${argument.variadic ? "..." : ""}`;
    return argument.required ? ` <${words}>` : ` [${words}]`;
  });
  return [[`\`${name}${taken.join("")}\``, command.description()]];
}

/** Omits `prefix` and `commonLabels`, which the page states once for the whole table. */
function metrics(prefix: string, commonLabels: readonly string[] = []): string {
  const rows = Object.entries(METRICS)
    .filter(([name]) => name.startsWith(prefix))
    .map(([name, { kind, labels, help }]) => [
      `\`${name.slice(prefix.length)}\``,
      kind,
      labels.filter((label) => !commonLabels.includes(label)).join(", "),
      help,
    ]);
  return markdownTable(["Metric", "Type", "Labels", "Description"], rows);
}
