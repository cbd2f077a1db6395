// The directory with everything that a container keeps. `npm start -- --data DIR` can use it too, and then
// runs in one process. The container cannot use the data of a start with several processes.
//
//   data/       the databases of all replicas        format   which versions of Halo can read them
//   token       the root token, if none was given    lock     held while a Halo uses the directory
//   .halo-tmp/  removed at each start                shape    the settings that created the cluster

import { existsSync } from "node:fs";
import { access, constants, mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import type { Settings } from "../../settings/read.ts";
import { ConfigError } from "../local/config-error.ts";
import { tryLock } from "../local/lock.ts";
import { REGIONS_FILE } from "../local/machines.ts";

/** The version of the directory's layout. Each database in it has a format version of its own (common/format.ts). */
export const DATA_FORMAT = 1;

/**
 * The folder for temporary files, which each start removes. It is not named `tmp`, because the user may have a folder
 * of that name on the volume.
 */
const TEMPORARY = ".halo-tmp";

/** A start needs this much free space. With less, the first writes would fail. */
const FREE_BYTES_MIN = 16 * 1024 * 1024;

/** The settings that are part of each object's name. With other values, the data would not be found. */
const SHAPE = ["HALO_CLUSTER"] as const;
type Shape = Pick<Settings, (typeof SHAPE)[number]>;

export interface DataDirectory {
  /** Directory of the databases. */
  readonly databases: string;
  /** An empty directory for temporary files. */
  readonly temporary: string;
  /** Lets another Halo use the directory. The end of the process does the same. */
  release(): void;
}

/**
 * Locks the directory for this process. Throws a `ConfigError` that says what to do if the directory cannot be used; its
 * data is then unchanged.
 */
export async function openDataDirectory(directory: string, shape: Shape): Promise<DataDirectory> {
  let release: (() => void) | undefined;
  try {
    await mkdir(directory, { recursive: true });
    await checkAccess(directory, ["", "lock"]);
    release = lock(directory);
    await checkFormat(directory);
    checkProcesses(directory);
    const shapeText = await checkShape(directory, shape);
    const [databases, temporary] = [path.join(directory, "data/do"), path.join(directory, TEMPORARY)];
    await rm(temporary, { recursive: true, force: true });
    for (const each of [temporary, databases]) await mkdir(each, { recursive: true, mode: 0o700 });
    // Checks every file, because the files of a backup that root has restored may belong to root.
    await checkAccess(databases, ["", ...(await readdir(databases, { recursive: true }))]);
    await checkSpace(temporary);
    // Records the current format, so that a Halo that reads only older formats refuses the directory.
    await replaceFile(path.join(directory, "format"), `${DATA_FORMAT}\n`);
    await replaceFile(path.join(directory, "shape"), `${shapeText}\n`);
    return { databases, temporary, release };
  } catch (error) {
    release?.();
    throw error instanceof ConfigError ? error : new ConfigError(problemOf(directory, error as NodeJS.ErrnoException));
  }
}

async function checkAccess(directory: string, names: readonly string[]): Promise<void> {
  for (const name of names)
    await access(path.join(directory, name), constants.R_OK | constants.W_OK).catch(ignoreMissing);
}

/** Checks for free space by writing a file of FREE_BYTES_MIN and removing it. A real write also detects a quota. */
async function checkSpace(temporary: string): Promise<void> {
  const probe = path.join(temporary, "probe");
  await writeFile(probe, new Uint8Array(FREE_BYTES_MIN)).finally(() => rm(probe, { force: true }));
}

function problemOf(directory: string, { code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case "ENOSPC":
    case "EDQUOT":
      return `${directory} is full: free at least ${FREE_BYTES_MIN / 1024 / 1024} MiB, or enlarge the volume`;
    case "EACCES":
    case "EPERM":
      return `${directory} is not writable by user ${process.getuid?.()}: make that user its owner with chown -R`;
    case "EROFS":
      return `${directory} is read-only: mount a writable volume there`;
    default:
      return `${directory} cannot be used: ${message}`;
  }
}

function lock(directory: string): () => void {
  const release = tryLock(directory);
  if (release !== undefined) return release;
  throw new ConfigError(`${directory} is in use by another Halo instance: stop it first, or use a separate volume`);
}

/**
 * Throws if a cluster of several processes has written the data. Each of those processes has a folder of its own, where
 * the container's single process would not find the databases.
 */
function checkProcesses(directory: string): void {
  if (!existsSync(path.join(directory, "data", REGIONS_FILE))) return;
  throw new ConfigError(
    `${directory} has the data of several local processes: export it there, and import it into a separate volume`,
  );
}

async function checkFormat(directory: string): Promise<void> {
  const file = path.join(directory, "format");
  const text = await readFile(file, "utf8").catch(ignoreMissing);
  if (text === undefined) return;
  const format = /^\d{1,9}\n$/.test(text) ? Number(text) : Number.NaN;
  if (format <= DATA_FORMAT) return;
  throw new ConfigError(
    format > DATA_FORMAT
      ? `${directory} was written by a newer Halo (format ${format}, this one reads up to ${DATA_FORMAT}): start the newer image`
      : `${file} is damaged: expected the number ${DATA_FORMAT}; restore the directory from a backup`,
  );
}

/** Returns the shape as text. Throws if the directory was created with another one. */
async function checkShape(directory: string, shape: Shape): Promise<string> {
  const wanted = SHAPE.map((name) => `${name}=${shape[name] ?? ""}`).join(" ");
  const kept = (await readFile(path.join(directory, "shape"), "utf8").catch(ignoreMissing))?.trim() ?? wanted;
  if (kept === wanted) return wanted;
  throw new ConfigError(`${directory} was created with ${kept}: start with this setting, or use a separate volume`);
}

/** Replaces the file atomically: after a crash or a power failure, it has either its old or its new text. */
async function replaceFile(file: string, text: string): Promise<void> {
  await writeFile(`${file}.partial`, text, { flush: true });
  await rename(`${file}.partial`, file);
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}
