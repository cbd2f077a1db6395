// Lets `halo-cache` find the clusters that run on this machine. Each cluster has a file in the user's directory, named
// after its process id. The file contains the token, so only its owner can read it.

import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { projectRoot, userDirectory } from "./directories.ts";
import { isAlive } from "./is-alive.ts";

type Environment = Readonly<Record<string, string | undefined>>;

export interface Endpoint {
  readonly url: string;
  readonly token: string;
}

export interface Running extends Endpoint {
  /** The clone of Halo that has started the cluster. */
  readonly clone: string;
}

function directoryOf(environment: Environment): string {
  return path.join(userDirectory(environment), "running");
}

/**
 * Writes the file of this process's cluster. Resolves with a function that removes the file. If writing fails, the
 * cluster still runs, but users must give its URL to `halo-cache`.
 */
export async function announce({ url, token }: Endpoint, environment: Environment): Promise<() => Promise<void>> {
  const directory = directoryOf(environment);
  const file = path.join(directory, `${process.pid}.json`);
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await rm(file, { force: true });
    const running = { url, token, clone: path.resolve(projectRoot), startedMs: Date.now() };
    await writeFile(file, JSON.stringify(running), { mode: 0o600 });
  } catch (error) {
    console.error(
      `halo: \`npx halo-cache\` cannot find this cluster without --url: ${error instanceof Error ? error.message : error}`,
    );
  }
  return () => rm(file, { force: true });
}

/**
 * Returns the cluster that was started last, by the clone that contains `cwd` if there is one. Ignores files that
 * killed processes have left behind.
 */
export async function findRunning(environment: Environment, cwd = process.cwd()): Promise<Running | undefined> {
  const directory = directoryOf(environment);
  const files = await readdir(directory).catch((): string[] => []);
  const alive = files.filter((file) => isAlive(Number.parseInt(file, 10)));
  const found = await Promise.all(alive.map((file) => endpointIn(path.join(directory, file))));
  const all = found.filter((one) => one !== undefined).toSorted((one, other) => other.startedMs - one.startedMs);
  return all.find(({ clone }) => `${cwd}${path.sep}`.startsWith(`${clone}${path.sep}`)) ?? all[0];
}

async function endpointIn(file: string): Promise<(Running & { readonly startedMs: number }) | undefined> {
  try {
    const { url, token, clone, startedMs } = JSON.parse(await readFile(file, "utf8"));
    return { url: String(url), token: String(token), clone: String(clone), startedMs: Number(startedMs) };
  } catch {
    // The file may be incomplete or gone, because its cluster is just starting or ending.
    return undefined;
  }
}
