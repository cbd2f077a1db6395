// `halo profile`: gives names to clusters. The command never takes a token as an argument, because other users of the
// machine can see arguments, and the shell stores them in its history.

import { readFile } from "node:fs/promises";
import type { Command } from "commander";
import { CliError, EXIT, usageError } from "../exit.ts";
import {
  checkedProfileName,
  checkedToken,
  checkedUrl,
  isLoopback,
  type Profile,
  readProfiles,
  writeProfiles,
} from "../profiles.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";

export function addProfileCommands(program: Command, start: Start): void {
  const profile = program.command("profile").description("manage saved cluster URLs and tokens");
  profile
    .command("add <name>")
    .description("save a cluster, reading its token from a prompt or stdin")
    .option("--token-from <file>", "read the token from a text file or a JSON secrets file, such as .halo/secrets.json")
    .option("--use", "make it the default profile; the first one becomes the default automatically")
    .action(start(add));
  profile.command("use <name>").description("set the default profile").action(start(use));
  profile.command("list").description("list profiles").action(start(list));
  profile.command("remove <name>").description("remove a profile").action(start(remove));
}

interface AddOptions {
  readonly use?: boolean;
  readonly tokenFrom?: string;
}

async function add(session: Session, name: string, { use, tokenFrom }: AddOptions): Promise<void> {
  checkedProfileName(name);
  const { url, namespace, home } = session.options;
  if (home !== undefined) throw usageError("a profile has no home: pass --home to each command");
  if (url === undefined) throw usageError("expected --url with the address of the cluster");
  const token = tokenFrom === undefined ? await givenToken(session) : checkedToken(await tokenIn(tokenFrom));
  const profile: Profile = { url: checkedUrl(url), token, namespace };
  const { profilesFile: file, out } = session;
  const { current, profiles, ...rest } = await readProfiles(file);
  const inUse = use === true || current === undefined ? name : current;
  await writeProfiles(file, { ...rest, current: inUse, profiles: { ...profiles, [name]: profile } });
  if (out.isJson) return out.json({ name, url: profile.url, current: inUse });
  out.line(`saved profile ${name}: ${profile.url}${inUse === name ? " (default)" : ""}`);
  if (/^http:/.test(profile.url) && !isLoopback(profile.url)) {
    out.note("this URL is unencrypted and exposes the token on the network: use https");
  }
}

async function givenToken({ surroundings }: Session): Promise<string> {
  const { environment, stdin, stderr } = surroundings;
  if (environment.HALO_TOKEN) return checkedToken(environment.HALO_TOKEN);
  if (stdin.isTTY && stderr.isTTY) {
    const { askSecret } = await import("../terminal/ask.ts");
    return checkedToken(await askSecret(surroundings, "Token: "));
  }
  let text = "";
  for await (const chunk of stdin) {
    text += chunk;
    if (text.length > TOKEN_TEXT_MAX) throw usageError("standard input is too long for a token");
  }
  return checkedToken(text);
}

async function tokenIn(file: string): Promise<string> {
  const text = await readFile(file, "utf8").catch((error: NodeJS.ErrnoException) => {
    throw new CliError(EXIT.failed, `${file} cannot be read: ${error.code}`);
  });
  try {
    const { HALO_TOKEN: token }: { HALO_TOKEN?: unknown } = JSON.parse(text);
    if (typeof token === "string") return token;
  } catch {
    return text;
  }
  throw usageError(`${file} has no HALO_TOKEN`);
}

/** The most characters that are read as a token. Every valid token is shorter. */
const TOKEN_TEXT_MAX = 16_384;

async function use(session: Session, name: string): Promise<void> {
  const { profilesFile: file, out } = session;
  const { profiles, ...rest } = await readProfiles(file);
  const profile = Object.hasOwn(profiles, name) ? profiles[name] : undefined;
  if (profile === undefined)
    throw usageError(`there is no profile "${name}": \`npx halo-cache profile list\` shows them`);
  await writeProfiles(file, { ...rest, current: name, profiles });
  if (out.isJson) return out.json({ name, url: profile.url, current: name });
  out.line(`default profile is now ${name}: ${profile.url}`);
}

async function list({ profilesFile, out }: Session): Promise<void> {
  const { current, profiles } = await readProfiles(profilesFile);
  const rows = Object.entries(profiles).map(([name, { url, namespace }]) => ({ name, url, namespace }));
  if (out.isJson) return out.json({ current: current ?? null, profiles: rows });
  if (rows.length === 0) return out.note("no profiles yet: `npx halo-cache profile add <name> --url <url>`");
  out.table(
    [{ title: "" }, { title: "NAME" }, { title: "URL" }, { title: "NAMESPACE" }],
    rows.map(({ name, url, namespace = "" }) => [name === current ? "*" : "", name, url, namespace]),
  );
}

async function remove(session: Session, name: string): Promise<void> {
  const { profilesFile: file, out } = session;
  const { current, profiles, ...rest } = await readProfiles(file);
  if (!Object.hasOwn(profiles, name)) {
    session.exitCode = EXIT.notFound;
    return out.note(`there is no profile "${name}"`);
  }
  const { [name]: _removed, ...kept } = profiles;
  await writeProfiles(file, { ...rest, ...(current === name ? {} : { current }), profiles: kept });
  if (out.isJson) return out.json({ removed: name });
  out.line(`removed profile ${name}`);
}
