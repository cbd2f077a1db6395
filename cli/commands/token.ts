// `halo-cache token`: creates tokens on this machine, and sends nothing. The deployment stores only the hash of a
// limited token. So this command prints the token once, and nothing can recover it later.

import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import path from "node:path";
import { type Command, Option } from "commander";
import { SCOPES } from "../../settings/principal.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { isStream } from "../files/output.ts";
import { writePrivately } from "../files/partial-file.ts";
import { selectedEnvironment } from "../project/environments.ts";
import { endOfLine } from "../project/list-text.ts";
import type { Start } from "../run.ts";
import { newSecret } from "../secret.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import { collected, parseInteger, parseSeconds, plural } from "../terminal/units.ts";

const RATE_MAX = 100_000;

export function addTokenCommands(program: Command, start: Start): void {
  const token = program.command("token").description("generate tokens locally");

  token
    .command("root")
    .description("generate a value for HALO_TOKEN")
    .action(
      start(async ({ out }) => {
        const made = newSecret();
        if (out.isJson) out.json({ token: made });
        else out.line(made);
      }),
    );

  token
    .command("new <id>")
    .description("generate a scoped token and its HALO_TOKENS entry")
    .addOption(
      new Option("-s, --scope <scope>", "scope to grant; may be repeated").choices(SCOPES).argParser(collected),
    )
    .option("--for-namespace <name>", "allow only this namespace; may be repeated", collected)
    .option("--for-home <home>", "allow only this home; may be repeated", collected)
    .option("--prefix <prefix>", "allow only keys with this prefix; may be repeated", collected)
    .option("--expires <time>", "expire after 90d or 12h, or at 2027-01-31T00:00:00Z", parseExpiry)
    .option("--rate <per second>", "requests allowed per second", (text) =>
      parseInteger(text, { min: 1, max: RATE_MAX }),
    )
    .option("--list <file>", "add the entry to this file; create the file if it is missing")
    .action(start(newToken));
}

interface NewOptions {
  readonly scope?: readonly string[];
  readonly forNamespace?: readonly string[];
  readonly forHome?: readonly string[];
  readonly prefix?: readonly string[];
  readonly expires?: string;
  readonly rate?: number;
  readonly list?: string;
}

async function newToken(session: Session, id: string, options: NewOptions): Promise<void> {
  const { out } = session;
  const { forNamespace: namespaces, prefix: prefixes, expires, rate, list } = options;
  const scopes = options.scope?.flatMap(parseScopes);
  if (scopes === undefined) throw usageError(`expected --scope, one or more of ${SCOPES.join(", ")}`);
  // With a list, this command prints how to deploy it, which must name the Worker that Vite builds.
  if (list !== undefined) (await import("../project/vite-environment.ts")).refuseViteEnvironment(session.options);
  const token = `halo_${id}_${newSecret()}`;
  const sha256 = createHash("sha256").update(token).digest("hex");
  const entry = {
    id,
    sha256,
    scopes,
    homes: options.forHome,
    namespaces,
    prefixes,
    expiresAt: expires,
    ratePerSecond: rate,
  };
  const before = list === undefined ? "" : await listText(list);
  const entries: readonly unknown[] = [...JSON.parse(before.trim() || "[]"), entry];
  const text = JSON.stringify(entries);
  const { readSetting } = await import("../../settings/read.ts");
  // Checks the list with the Worker's own parser. So this command fails before it prints a token that the deployment
  // would refuse.
  const read = readSetting("HALO_TOKENS", text);
  if (!read.ok) throw usageError(read.problem);
  if (list !== undefined) {
    await mkdir(path.dirname(list), { recursive: true });
    await writePrivately(list, `${text}${endOfLine(before)}`);
  }
  if (out.isJson) return out.json({ token, entry });
  out.line(token);
  out.note("");
  const environment = selectedEnvironment(session.options.env || undefined, session.surroundings.environment);
  if (list === undefined)
    return out.note(
      `Add this entry to HALO_TOKENS${inEnvironment(environment)}:\n\n  ${printable(JSON.stringify(entry))}`,
    );
  const next = await nextStep(list, environment);
  out.note(`${printable(list)} has ${plural(entries.length, "entry", "entries")} now. ${next}`);
}

function inEnvironment(environment: string | undefined): string {
  return environment === undefined ? "" : ` in the environment ${printable(environment)}`;
}

async function nextStep(list: string, environment: string | undefined): Promise<string> {
  const { BESIDE_CONFIGURATION, cfWorkerIn } = await import("../project/configuration.ts");
  const { findHaloConfiguration } = await import("../wrangler/halo-project.ts");
  const withoutCommand = `Next, store its content as the secret HALO_TOKENS of the Worker that runs Halo${inEnvironment(environment)}.`;
  // Leaves out the command in a `cf` project. Finding it would run the configuration, which is a program whose output
  // would follow the token on stdout.
  if ((await cfWorkerIn(".")) !== undefined) return withoutCommand;
  // The command must target the Worker that runs Halo. In a Worker that only binds to Halo, the secret has no effect,
  // so a removed token would stay valid.
  const found = await findHaloConfiguration(undefined, environment).catch(() => undefined);
  if (found === undefined) return withoutCommand;
  const file = path.resolve(found.file) === path.resolve(BESIDE_CONFIGURATION) ? ` -c ${BESIDE_CONFIGURATION}` : "";
  const flags = environment === undefined ? file : `${file} --env ${printable(environment)}`;
  return `Next:\n\n  npx wrangler secret put HALO_TOKENS${flags} < ${printable(list)}`;
}

/** Returns the checked text of a list of tokens, which is empty if the file does not exist. */
async function listText(file: string): Promise<string> {
  if (await isStream(file)) throw usageError(`--list is ${file}: expected a file, which is read and replaced`);
  const { textOf } = await import("../project/files.ts");
  const text = (await textOf(file)) ?? "";
  const { readSetting } = await import("../../settings/read.ts");
  const read = readSetting("HALO_TOKENS", text);
  if (!read.ok) throw new CliError(EXIT.failed, `${path.basename(file)}: ${read.problem}`);
  return text;
}

function parseScopes(text: string): readonly string[] {
  const unknown = text.split(",").find((scope) => !SCOPES.some((known) => known === scope));
  if (unknown !== undefined) throw usageError(`"${unknown}" is not a scope: expected ${SCOPES.join(", ")}`);
  return text.split(",");
}

function parseExpiry(text: string): string {
  const isTime = /^\d{4}-/.test(text);
  const date = isTime ? new Date(text) : new Date(Date.now() + parseSeconds(text) * 1_000);
  if (Number.isNaN(date.getTime())) throw usageError(`"${text}" is not a time: expected 90d, or 2027-01-31T00:00:00Z`);
  if (date.getTime() <= Date.now()) throw usageError(`"${text}" is not in the future, so the token would never work`);
  return date.toISOString();
}
