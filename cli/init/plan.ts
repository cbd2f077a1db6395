// The two phases of `init`. It first plans and checks every edit, and then writes all of them. So a refusal, or a "no"
// of the user, changes nothing.

import { mkdir } from "node:fs/promises";
import path from "node:path";
import type { Home } from "../../routing/regions/homes.ts";
import { readSettings, type Variables } from "../../settings/read.ts";
import { CliError, EXIT } from "../exit.ts";
import { writePrivately, writeText } from "../files/partial-file.ts";
import { CF_NAME, isCf } from "../project/cf-lines.ts";
import type { Change } from "../project/change.ts";
import { type Configuration, editedText, linesFor } from "../project/configuration.ts";
import { difference, type Edit, named, textOf } from "../project/files.ts";
import { withPackageManager } from "../project/package-manager.ts";
import { newRefusal } from "../project/wrangler.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import type { Questions } from "./answers.ts";

export interface Plan {
  /** The edits of files, in the order in which they are written. */
  readonly edits: readonly Edit[];
  /** The changes of the application's configuration. `edits` includes them, unless the file is cloudflare.config.ts. */
  readonly changes: readonly Change[];
  /** The lines that the user adds to cloudflare.config.ts. Default: none. */
  readonly declaration?: readonly string[];
  /** Lines that only the user can add, and the file or place that they belong to. */
  readonly advice: { readonly place: string; readonly lines: readonly string[] };
  /** Consequences that the user must know, one sentence each. */
  readonly notes: readonly string[];
  /** The commands to run next. */
  readonly next: readonly string[];
}

/**
 * Returns the edit that makes the changes; none if there are no changes. Throws a `CliError` if the file's form is not
 * understood, or if Wrangler would refuse an environment that it accepts now.
 */
export async function planConfiguration(
  { out }: Session,
  found: Configuration,
  changes: readonly Change[],
): Promise<readonly Edit[]> {
  if (changes.length === 0 || isCf(found.file)) return [];
  const after = editedText(found, changes);
  const name = path.basename(found.file);
  if (after === undefined) {
    out.line(printable(linesFor(found.file, changes)).replaceAll("\\n", "\n"));
    throw new CliError(EXIT.failed, `${name} could not be edited automatically: add the lines above`);
  }
  if (found.isNew === true) return [{ file: found.file, before: undefined, after }];
  const refusal = await newRefusal(found, after);
  if (refusal !== undefined) throw new CliError(EXIT.failed, `nothing was changed, because ${refusal}`);
  return [{ file: found.file, before: found.text, after }];
}

/**
 * Returns the command that opens the console, which `init` suggests last. `options` are the options that select the
 * configuration, each after a space.
 */
export function consoleCommand(options: string, tool = "wrangler"): string {
  return `npx halo-cache console${options}   # with --local for \`${tool} dev\`, like every command`;
}

/** Returns a warning if the variables change the jurisdiction or the main home of a cluster that may be deployed. */
export function relocationNotes(before: Variables, after: Variables): readonly string[] {
  if (before.HALO_JURISDICTION !== after.HALO_JURISDICTION) return [JURISDICTION_NOTE];
  const [home, next] = [before, after].map(mainHomeOf);
  if (home === undefined || home === next) return [];
  return [
    `If this cluster is deployed, revert the change of HALO_HOME: its main home must remain ${home}, and the edit ` +
      "moves nothing. To change its region, run `npx halo-cache home move`.",
  ];
}

const JURISDICTION_NOTE =
  "With another HALO_JURISDICTION, the next deployment starts an empty cluster, and the old data stays where it is. " +
  "Export and purge it first, and import it afterwards.";

/** Returns the main home, or undefined if HALO_HOME is invalid. No cluster can have started with an invalid value. */
function mainHomeOf({ HALO_HOME }: Variables): Home | undefined {
  const read = readSettings({ HALO_HOME });
  return read.ok ? read.settings.HALO_HOME[0].home : undefined;
}

/** Returns the plan with the commands of the project's package manager. `config`: the file in --config. */
export function forPackageManager(plan: Plan, config: string | undefined): Plan {
  const translate = (texts: readonly string[]) => texts.map((text) => withPackageManager(text, config));
  const advice = { ...plan.advice, lines: translate(plan.advice.lines) };
  return { ...plan, advice, notes: translate(plan.notes), next: translate(plan.next) };
}

/** Shows the edits, writes them if the user agrees, and says what to do next. */
export async function applyPlan(session: Session, questions: Questions, plan: Plan, isDryRun: boolean): Promise<void> {
  const { edits, declaration, advice, notes, next } = plan;
  if (!session.out.isJson) for (const edit of edits) show(session, edit);
  if (isDryRun) return session.out.isJson ? undefined : showLines(session, CF_NAME, declaration);
  if (edits.length > 0 && !(await questions.isYes("Make these changes?", true)))
    throw new CliError(EXIT.failed, "cancelled; nothing was changed");
  await write(edits);
  if (!session.out.isJson) return report(session, plan);
  session.out.json({ written: edits.map(({ file }) => file), declaration, lines: advice.lines, notes, next });
}

function show({ out }: Session, edit: Edit): void {
  out.line(`${printable(named(edit.file))}${edit.isSecret === true ? ": a new token" : ""}`);
  for (const line of edit.isSecret === true ? [] : difference(edit).split("\n")) {
    const style = line.startsWith("+") ? "green" : line.startsWith("-") ? "red" : "dim";
    out.line(out.paint(style)(line.split("\t").map(printable).join("\t")));
  }
}

async function write(edits: readonly Edit[]): Promise<void> {
  // Checks that no file has changed, because the user may have saved one in an editor while a question was open.
  for (const { file, before } of edits) {
    if ((await textOf(file)) === before) continue;
    throw new CliError(EXIT.conflict, `${named(file)} was modified in the meantime, so nothing was written: try again`);
  }
  for (const { file, after, isSecret } of edits) {
    await mkdir(path.dirname(file), { recursive: true });
    await (isSecret === true ? writePrivately(file, after) : writeText(file, after));
  }
}

function showLines({ out }: Session, place: string, lines: readonly string[] = []): void {
  if (lines.length > 0) out.line(`\nAdd to ${printable(place)}:\n`);
  for (const line of lines) out.line(`  ${printable(line)}`.trimEnd());
}

function report(session: Session, { edits, declaration = [], advice, notes, next }: Plan): void {
  const { out } = session;
  out.line();
  for (const { file } of edits) out.line(`wrote ${printable(named(file))}`);
  if (edits.length + declaration.length === 0) out.line("nothing to change: the configuration is complete");
  for (const note of notes) out.line(`\n${printable(note)}`);
  showLines(session, CF_NAME, declaration);
  showLines(session, advice.place, advice.lines);
  out.line("\nNext:\n");
  for (const command of next) out.line(`  ${printable(command)}`);
}
