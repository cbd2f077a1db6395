// Named clusters with their tokens, in `profiles.json` in the user's configuration directory (XDG Base Directory). Only
// the owner of the file can read it. Each write replaces the whole file, so a killed command leaves either the old file
// or the new one.

import { randomBytes } from "node:crypto";
import { mkdir, open, readFile, rename, rm, stat } from "node:fs/promises";
import path from "node:path";
import { userDirectory } from "../tools/local/project.ts";
import { CliError, EXIT, usageError } from "./exit.ts";
import type { Profile, Profiles } from "./profiles-schema.ts";
import { TOKEN_PATTERN } from "./token-pattern.ts";

const NAME = /^[a-z0-9][a-z0-9._-]{0,31}$/i;

export type { Profile, Profiles };
export type Environment = Readonly<Record<string, string | undefined>>;

const NONE: Profiles = { version: 1, profiles: {} };
const GROUP_AND_OTHER_BITS = 0o077;

export function profilesPath(environment: Environment): string {
  return path.join(userDirectory(environment), "profiles.json");
}

export async function readProfiles(file: string): Promise<Profiles> {
  let text: string;
  try {
    const { mode } = await stat(file);
    if (process.platform !== "win32" && (mode & GROUP_AND_OTHER_BITS) !== 0) {
      throw new CliError(EXIT.failed, `${file} holds tokens, but other users can read it: run chmod 600 ${file}`);
    }
    text = await readFile(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return NONE;
    throw error;
  }
  const { profilesSchema } = await import("./profiles-schema.ts");
  const read = profilesSchema.safeParse(parsedJson(text));
  if (!read.success) throw new CliError(EXIT.failed, `${file} is not a valid profiles file: correct or remove it`);
  return read.data;
}

export async function writeProfiles(file: string, profiles: Profiles): Promise<void> {
  await mkdir(path.dirname(file), { recursive: true, mode: 0o700 });
  await writePrivately(file, `${JSON.stringify(profiles, null, 2)}\n`);
}

/** Writes a file that only its owner can read, whatever the umask or the mode of an existing file. */
export async function writePrivately(file: string, text: string): Promise<void> {
  const partial = `${file}.${randomBytes(6).toString("hex")}.partial`;
  try {
    const handle = await open(partial, "wx", 0o600);
    try {
      await handle.writeFile(text);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(partial, file);
  } finally {
    await rm(partial, { force: true });
  }
}

export function checkedProfileName(name: string): string {
  if (NAME.test(name)) return name;
  throw usageError(
    `"${name}" is not a valid profile name: expected 1 to 32 letters, digits, dots, hyphens or underscores`,
  );
}

/**
 * Returns the token. Throws a usage error if a header cannot carry it. The message of that error leaves the token out.
 */
export function checkedToken(token: string): string {
  const trimmed = token.trim();
  if (TOKEN_PATTERN.test(trimmed)) return trimmed;
  throw usageError("invalid token: expected 1 to 4,096 visible ASCII characters");
}

export function checkedUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) {
    throw usageError(`"${text}" is not the URL of a cluster: expected, for example, https://halo.example.workers.dev`);
  }
  if (url.username !== "" || url.password !== "" || url.search !== "" || url.hash !== "") {
    throw usageError("the URL of a cluster must not have a user name, a query or a fragment");
  }
  return `${url.origin}${url.pathname.replace(/\/+$/, "")}`;
}

/** Whether the connection stays on this machine, where no other machine can read it. */
export function isLoopback(url: string): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname);
}

function parsedJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
