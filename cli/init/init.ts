// `halo init`: adds to the user's Wrangler configuration what Halo needs, and prints the lines that only the user can
// add. It writes nothing until all answers are valid and the user has seen the difference.

import path from "node:path";
import { CliError, EXIT, usageError } from "../exit.ts";
import { type Change, type Config, changed, fieldAt } from "../project/change.ts";
import {
  type Configuration,
  difference,
  editedText,
  findConfiguration,
  linesFor,
  writeConfiguration,
} from "../project/configuration.ts";
import { type Entry, readEntry } from "../project/entry.ts";
import { knowsExports } from "../project/wrangler.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import { chooseSize, nameProblem, Questions, type SizeOptions } from "./answers.ts";
import {
  CLASSES,
  ENTRYPOINT,
  listAt,
  missingParts,
  problemsOf,
  requiredSecret,
  SWEEP_CRON,
  TOKEN_VARIABLE,
  variablesOf,
} from "./requirements.ts";
import { writeSecrets } from "./secrets.ts";

export interface InitOptions extends SizeOptions {
  readonly config?: string;
  readonly env?: string;
  readonly beside?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
}

const SIZE = ["HALO_CLUSTER", "HALO_SHARDS", "HALO_REPLICAS"];

export async function init(session: Session, options: InitOptions): Promise<void> {
  const found = await findConfiguration(options.config);
  if (options.beside === true) {
    const { initBeside } = await import("./beside.ts");
    return initBeside(session, options, found);
  }
  if (found === undefined) {
    const advice = "`npm create cloudflare` creates a Worker, and `npx halo-cache init --beside` one for Halo alone";
    throw usageError(`this folder has no wrangler.jsonc, wrangler.json or wrangler.toml: ${advice}`);
  }
  const entry = await readEntry(found, [...CLASSES, ENTRYPOINT]);
  refuseUnfit(found, entry, options.env);
  const questions = new Questions(session);
  const { isResized, ...wanted } = await wantedChanges(questions, found, entry, options);
  const isOpen = options.http ?? (entry.isHalo || (await asksForHttp(questions, found, options.env)));
  const changes = [...wanted.changes, ...(isOpen ? requiredSecret(found.config, options.env) : [])];
  const written = await applyChanges(session, questions, found, changes, options.dryRun === true);
  if (options.dryRun === true) return;
  const directory = path.dirname(found.file);
  const secrets = isOpen ? await writeSecrets(directory, options.env, options.force === true) : undefined;
  const files = [...written, ...(secrets?.written ?? [])];
  const after = changed(found.config ?? {}, changes);
  const next = nextCommands({ ...found, config: after }, options, entry.basePath ?? BASE_PATH, secrets?.deployed);
  const lines = [...entryLines(entry, found.config), ...(isOpen && entry.basePath === undefined ? MOUNT_LINES : [])];
  if (session.out.isJson) return session.out.json({ written: files, next, entry: lines });
  report(session, files, lines, entry.main, next);
  if (isResized) {
    session.out.note(
      "\nThese variables describe a new cluster. If this one is deployed, take the change back and use `npx halo-cache replica count` and `npx halo-cache shard add`.",
    );
  }
}

/** Throws if this Worker cannot have Halo yet. The error says what the user must do first. */
function refuseUnfit({ file, config }: Configuration, entry: Entry, environment: string | undefined): void {
  if (config === undefined) return;
  if (entry.isGenerated) {
    const what =
      entry.main === "" ? "this Worker has no entry file" : `a framework writes the entry file ${entry.main}`;
    throw usageError(
      `${what}, so it cannot export Halo's classes: run \`npx halo-cache init --beside\` for a Worker of its own`,
    );
  }
  if (entry.ownClass !== undefined)
    throw usageError(`${entry.main} has a class ${entry.ownClass} of its own: rename it, because Halo's has that name`);
  const [problem] = problemsOf(config, environment);
  if (problem === undefined) return;
  const line = linesFor(file, [problem.remedy]).replaceAll(/\s+/g, " ").trim();
  throw usageError(`${path.basename(file)}: ${problem.text}: change it to ${line}`);
}

async function wantedChanges(
  questions: Questions,
  { file, config = {} }: Configuration,
  entry: Entry,
  options: InitOptions,
): Promise<{ changes: readonly Change[]; isResized: boolean }> {
  const current = textsOf(variablesOf(config, options.env));
  const name = await chosenName(questions, config, entry, options);
  const isNew = current.HALO_REPLICAS === undefined || (entry.isHalo && questions.canAsk);
  const variables = await chooseSize(questions, options, current, isNew);
  const wanted = { environment: options.env, variables, knowsExports: knowsExports(file) };
  const isResized = SIZE.some((each) => current[each] !== undefined && current[each] !== variables[each]);
  return { changes: [...name, ...missingParts(config, wanted)], isResized };
}

/**
 * Returns the change of the Worker's name, if there is one. Asks for a name only if the Worker is only Halo. Otherwise,
 * the Worker keeps its name unless the user passes `--name`.
 */
async function chosenName(
  questions: Questions,
  config: Config,
  entry: Entry,
  options: InitOptions,
): Promise<readonly Change[]> {
  const current = String(fieldAt(config, ["name"]) ?? "");
  if (options.name === undefined && !entry.isHalo) return [];
  const name = await questions.answer(options.name, "Name of the Worker", current, nameProblem);
  const place = options.env === undefined ? ["name"] : ["env", options.env, "name"];
  return name === current ? [] : [{ path: place, value: name }];
}

export async function asksForHttp(
  questions: Questions,
  { config }: Configuration,
  environment?: string,
): Promise<boolean> {
  // If Halo's variables are already there, the user has answered this question in an earlier run.
  if (config !== undefined && variablesOf(config, environment).HALO_REPLICAS !== undefined) return false;
  return await questions.isYes("Use the cache over HTTP too, with a token? The console and `halo` need that.", false);
}

/** Shows the difference and writes the file. Returns the files that it has written. */
export async function applyChanges(
  session: Session,
  questions: Questions,
  found: Configuration,
  changes: readonly Change[],
  isDryRun: boolean,
): Promise<readonly string[]> {
  if (changes.length === 0) return [];
  const after = editedText(found, changes);
  const name = path.basename(found.file);
  if (after === undefined) {
    session.out.line(printable(linesFor(found.file, changes)).replaceAll("\\n", "\n"));
    throw new CliError(EXIT.failed, `${name} is not changed, because its form is not understood: add the lines above`);
  }
  const lines = difference(found, after).split("\n");
  for (const line of session.out.isJson ? [] : lines) {
    const style = line.startsWith("+") ? "green" : line.startsWith("-") ? "red" : "dim";
    session.out.line(session.out.paint(style)(line.split("\t").map(printable).join("\t")));
  }
  if (isDryRun) return [];
  if (!(await questions.isYes(`Change ${name}?`, true)))
    throw new CliError(EXIT.failed, "cancelled; nothing was changed");
  await writeConfiguration(found, after);
  return [found.file];
}

/** The proposed path of the HTTP API in the user's Worker. */
const BASE_PATH = "/cache";
const MOUNT_LINES: readonly string[] = [
  "",
  `// The HTTP API, and the console at ${BASE_PATH}/console.`,
  'import { createHandler } from "halo-cache/worker";',
  `const http = createHandler({ basePath: "${BASE_PATH}" });`,
  "// First in the handler `fetch`:",
  `if (new URL(request.url).pathname.startsWith("${BASE_PATH}/")) return http.fetch(request, env, ctx);`,
];

/** Returns the lines that the user still has to add to the entry file, for the cache and its sweep. */
function entryLines(entry: Entry, config: Config | undefined): readonly string[] {
  const lines: string[] = [];
  if (!entry.exportsClasses) lines.push(`export { ${[...CLASSES, ENTRYPOINT].join(", ")} } from "halo-cache/worker";`);
  if (entry.sweeps) return lines;
  const others = listAt(config, ["triggers", "crons"]).filter((cron) => cron !== SWEEP_CRON);
  const sweep =
    others.length === 0
      ? "scheduled: halo.scheduled,"
      : `if (controller.cron === "${SWEEP_CRON}") return halo.scheduled(controller, env, ctx);`;
  const where = others.length === 0 ? "In the default export" : "In the handler `scheduled`";
  return [
    'import halo from "halo-cache/worker";',
    ...lines,
    "",
    '// In the handler `fetch`, with `import { Halo } from "halo-cache"`:',
    `const cache = new Halo({ binding: ctx.exports.${ENTRYPOINT}, cf: request.cf });`,
    "",
    `// ${where}: replaces replicas that have failed.`,
    sweep,
  ];
}

function nextCommands(
  { file, config }: Configuration,
  { config: given, env }: InitOptions,
  basePath: string,
  secrets?: string,
): string[] {
  const options = [given === undefined ? "" : ` --config ${named(file)}`, env === undefined ? "" : ` --env ${env}`];
  const deploy = `npx wrangler deploy${options.join("")}`;
  if (secrets === undefined)
    return [...["types", "dev"].map((name) => `npx wrangler ${name}${options.join("")}`), deploy];
  const name = `${fieldAt(config, ["name"])}${env === undefined ? "" : `-${env}`}`;
  return [
    `${deploy} --secrets-file ${named(secrets)}`,
    `npx halo-cache profile add ${name} --url https://${name}.<your subdomain>.workers.dev${basePath} --token-from ${named(secrets)}`,
    `npx halo-cache doctor${options.join("")}`,
  ];
}

export function report(
  { out }: Session,
  written: readonly string[],
  lines: readonly string[],
  entry: string,
  next: readonly string[],
): void {
  out.line();
  for (const file of written) out.line(`wrote ${named(file)}`);
  if (written.length === 0) out.line("nothing to change: the configuration is complete");
  const secret = written.find((file) => /\.(dev\.vars|env)/.test(file));
  if (secret !== undefined) {
    out.line(`keep ${named(secret)} out of git: it has ${TOKEN_VARIABLE}`);
    out.line(`if \`wrangler dev\` is running, start it again: it reads ${named(secret)} only then`);
  }
  if (lines.length > 0) {
    out.line(`\nAdd to ${printable(entry)}:\n`);
    for (const line of lines[0] === "" ? lines.slice(1) : lines) out.line(`  ${line}`.trimEnd());
  }
  out.line("\nNext:\n");
  for (const command of next) out.line(`  ${command}`);
}

/** Returns Halo's variables as strings, because users may write them as numbers. */
export function textsOf(vars: Config): Readonly<Record<string, string>> {
  const own = Object.entries(vars).filter(([name]) => name.startsWith("HALO_"));
  return Object.fromEntries(own.map(([name, value]) => [name, String(value)]));
}

/** Returns the path relative to the working directory, or the whole path if the file is outside it. */
export function named(file: string): string {
  const relative = path.relative(process.cwd(), file);
  return relative === "" || relative.startsWith("..") ? file : relative;
}
