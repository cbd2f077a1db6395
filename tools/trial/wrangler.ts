// Runs Wrangler for the trial. During a deployment or a deletion, Wrangler uses the terminal directly, so the user
// answers its questions. The trial keeps no output that contains a temporary account's claim URL, which is a secret.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import type { Environment } from "../../cli/connection.ts";
import { CliError, EXIT } from "../../cli/exit.ts";
import { excerptOf } from "../../client/wire/errors.ts";
import { projectRoot } from "../local/project.ts";

export interface WranglerCall {
  readonly args: readonly string[];
  readonly environment: Environment;
  readonly signal: AbortSignal;
  /** If true, the caller gets Wrangler's standard output, and Wrangler gets no input. Default: it uses the terminal. */
  readonly isCaptured?: boolean;
}

/** Resolves when Wrangler has ended. Its status is 0 even if a signal has ended it. */
export type RunWrangler = (call: WranglerCall) => Promise<{ readonly status: number | null; readonly stdout: string }>;

export const runWrangler: RunWrangler = async ({ args, environment, signal, isCaptured }) => {
  signal.throwIfAborted();
  const child = spawn(process.execPath, [path.join(projectRoot, "node_modules/wrangler/bin/wrangler.js"), ...args], {
    cwd: projectRoot,
    env: environment,
    stdio: isCaptured ? ["ignore", "pipe", "inherit"] : "inherit",
  });
  let stdout = "";
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  const end = () => child.kill();
  signal.addEventListener("abort", end);
  const [status] = await once(child, "close").finally(() => signal.removeEventListener("abort", end));
  return { status, stdout };
};

/**
 * If Wrangler believes that it runs in CI, it accepts Cloudflare's terms without asking, even at a terminal. These
 * values override each variable from which it concludes that.
 */
const NOT_IN_CI = { CI: "false", CF_PAGES: undefined, WORKERS_CI: undefined };

/** Wrangler has ended before it created an account, so there is nothing to clean up. */
export class TermsDeclined extends CliError {
  constructor() {
    super(EXIT.failed, "Cloudflare's terms were not accepted, so nothing was deployed");
  }
}

export async function isLoggedIn(run: RunWrangler, environment: Environment, signal: AbortSignal): Promise<boolean> {
  const { stdout } = await run({ args: ["whoami", "--json"], environment, signal, isCaptured: true });
  signal.throwIfAborted();
  const answer = /"loggedIn":\s*(true|false)/.exec(stdout)?.[1];
  if (answer !== undefined) return answer === "true";
  throw new CliError(EXIT.failed, "Wrangler did not say whether it is logged in: check `npx wrangler whoami`");
}

interface WorkerOptions {
  readonly name: string;
  readonly isTemporary: boolean;
  readonly run: RunWrangler;
  readonly environment: Environment;
}

export class TrialWorker {
  /** The start-up time that Cloudflare has measured at the upload. Undefined: Wrangler has printed none. */
  startupMs: number | undefined;
  readonly #options: WorkerOptions;
  /** The arguments that choose the account. `--env=` overrides CLOUDFLARE_ENV, which would change the Worker's name. */
  readonly #target: readonly string[];
  readonly #environment: Environment;

  constructor(options: WorkerOptions) {
    const { name, isTemporary, environment } = options;
    this.#options = options;
    this.#target = isTemporary ? ["--env=", "--temporary"] : ["--env="];
    // Sets WRANGLER_CI_OVERRIDE_NAME to the trial's name. That variable overrides the configuration, so an inherited
    // value could name an existing Worker.
    this.#environment = { ...environment, ...(isTemporary && NOT_IN_CI), WRANGLER_CI_OVERRIDE_NAME: name };
  }

  /**
   * The command with which the person can delete the Worker. It needs `--name`, because old versions of Wrangler ignore
   * a positional name, and delete the Worker of the current folder (cloudflare/workers-sdk#11964).
   */
  get deleteCommand(): string {
    return `npx wrangler delete --name ${this.#options.name}${this.#options.isTemporary ? " --temporary" : ""} --force`;
  }

  /** Returns the Worker's URL. `directory` is an empty folder for Wrangler's files, which this method removes. */
  async deploy(config: object, token: string, directory: string, signal: AbortSignal): Promise<string> {
    const file = (name: string) => path.join(directory, name);
    const read = (name: string) => readFile(file(name), "utf8").catch(() => "");
    try {
      await writeFile(file("wrangler.json"), JSON.stringify(config));
      await writeFile(file("secrets.json"), JSON.stringify({ HALO_TOKEN: token }), { mode: 0o600 });
      const args = ["deploy", "--config", file("wrangler.json"), "--secrets-file", file("secrets.json")];
      const environment = {
        ...this.#environment,
        WRANGLER_OUTPUT_FILE_PATH: file("output.ndjson"),
        // Asks for a log, because the output file lacks the start-up time. The log has all that Wrangler prints,
        // including the secret claim URL, so it goes into the folder that is removed below.
        WRANGLER_LOG_PATH: file("wrangler.log"),
        WRANGLER_WRITE_LOGS: "true",
      };
      await this.#options.run({ args: [...args, ...this.#target], environment, signal });
      this.startupMs = startupMsIn(await read("wrangler.log"));
      signal.throwIfAborted();
      return urlIn(await read("output.ndjson"));
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  }

  /** Returns whether the Worker was deleted. `--force` also deletes its Durable Objects. */
  async delete(signal: AbortSignal): Promise<boolean> {
    const args = ["delete", this.#options.name, "--force", ...this.#target];
    const { status } = await this.#options.run({ args, environment: this.#environment, signal });
    return status === 0 && !signal.aborted;
  }
}

function startupMsIn(log: string): number | undefined {
  const found = /Worker Startup Time: ([\d.]+) ms/.exec(log);
  return found === null ? undefined : Number(found[1]);
}

interface OutputEntry {
  readonly type: string;
  readonly targets?: readonly string[];
  readonly message?: string;
  /** The error code of Cloudflare's API. */
  readonly code?: number;
}

/**
 * Returns the Worker's URL, or throws if the deployment has failed. `output` is the text of the file that Wrangler
 * writes for other programs, with one JSON object on each line.
 */
function urlIn(output: string): string {
  const entries: OutputEntry[] = (output.match(/.+/g) ?? []).map((line) => JSON.parse(line));
  const deployed = entries.find(({ type }) => type === "deploy");
  const url = deployed?.targets?.find((target) => URL.canParse(target));
  if (url !== undefined) return url;
  if (deployed !== undefined) throw new CliError(EXIT.failed, "Wrangler has given the Worker no workers.dev address");
  if (entries.some(({ message }) => message?.startsWith("You must accept Cloudflare's Terms")))
    throw new TermsDeclined();
  const { message = "Wrangler has given no reason", code } =
    entries.find(({ type }) => type === "command-failed") ?? {};
  // The message may have a path with the ID of the account.
  const cause = `${code ? ` with code ${code}` : ""} (${excerptOf(message)})`;
  throw new CliError(EXIT.failed, `the deployment failed${cause}. Wrangler's output has the details`);
}
