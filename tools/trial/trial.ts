// The steps of `npm run trial`: check the account, deploy, measure, write the report, and offer to clean up.
//
// Invariant: once Wrangler may have uploaded the Worker, the trial ends with a report of all that it has found.

import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, writeFile } from "node:fs/promises";
import path from "node:path";
import type { Environment } from "../../cli/connection.ts";
import { EXIT, type ExitCode, endingOf, usageError } from "../../cli/exit.ts";
import { guessedRegion } from "../../cli/init/answers.ts";
import { messageOf } from "../../cli/selftest/outcome.ts";
import { failuresOf } from "../../cli/selftest/report.ts";
import { selftest } from "../../cli/selftest/selftest.ts";
import { ask } from "../../cli/terminal/ask.ts";
import { printable, printableJson } from "../../cli/terminal/escape.ts";
import { Output, type Stream } from "../../cli/terminal/output.ts";
import { VERSION } from "../../common/version.ts";
import { projectRoot } from "../local/project.ts";
import { newToken } from "../local/token.ts";
import { measureCacheApi } from "./cache-api.ts";
import { type Comparison, compareSelftest } from "./comparison.ts";
import { trialConfig, trialVariables } from "./config.ts";
import { measureEmbedded } from "./embedded.ts";
import type { Sample } from "./embedded-probe.ts";
import { NO_SELFTEST, printTrialReport, type TrialReport, textOf, withoutSecrets } from "./report.ts";
import {
  ANSWER_MS_MAX,
  observedFetch,
  repeatingFetch,
  requestSample,
  sendExperiment,
  untilAnswering,
} from "./requests.ts";
import { isLoggedIn, type RunWrangler, TermsDeclined, TrialWorker } from "./wrangler.ts";

export interface TrialOptions {
  /** Whether to use the account that Wrangler is logged in to. Default: a temporary account. */
  readonly account?: boolean | undefined;
  readonly quick?: boolean | undefined;
}

export interface TrialHost {
  readonly stdin: NodeJS.ReadStream;
  readonly stdout: Stream;
  readonly stderr: Stream;
  readonly environment: Environment;
  readonly wrangler: RunWrangler;
  /** The folder for the report, and for Wrangler's files during the deployment. */
  readonly directory: string;
  /** Returns a signal that aborts at the next request to end the process. */
  nextEndSignal(): AbortSignal;
}

/** With 64 random bits in its name, the Worker cannot replace an existing one. */
const NAME_BYTES = 8;
/** The home if the time zone names no place. */
const HOME_DEFAULT = "weur";
/** The most causes of failed requests that a report tells apart. */
const CAUSES_MAX = 20;

/**
 * Runs the trial and returns its exit code. It never rejects. A measurement that differs from its assumption does not
 * change the exit code.
 */
export function runTrial(options: TrialOptions, host: TrialHost): Promise<ExitCode> {
  return new Trial(options, host).run();
}

class Trial {
  readonly #options: TrialOptions;
  readonly #host: TrialHost;
  readonly #out: Output;
  readonly #signal: AbortSignal;
  readonly #worker: TrialWorker;
  readonly #name = `halo-trial-${randomBytes(NAME_BYTES).toString("hex")}`;
  readonly #token = newToken();
  readonly #variables = trialVariables(guessedRegion() ?? HOME_DEFAULT);
  readonly #startedAt = new Date().toISOString();
  readonly #comparisons: Comparison[] = [];
  readonly #embedded: Sample[] = [];
  readonly #failedRequests = new Map<string, number>();
  readonly #failures: string[] = [];
  #selftest = NO_SELFTEST;
  /** Whether the Worker may exist on Cloudflare. Even a deployment that fails may have uploaded it. */
  #mayExist = false;

  constructor(options: TrialOptions, host: TrialHost) {
    const { stdout, stderr, wrangler: run, environment } = host;
    this.#options = options;
    this.#host = host;
    this.#out = new Output({ stdout, stderr, isJson: false });
    this.#signal = host.nextEndSignal();
    this.#worker = new TrialWorker({ name: this.#name, isTemporary: !options.account, run, environment });
  }

  async run(): Promise<ExitCode> {
    let exitCode: ExitCode | undefined;
    try {
      await this.#checkAccount();
      await this.#measure(await this.#deploy());
    } catch (error) {
      if (error instanceof TermsDeclined) this.#mayExist = false;
      exitCode = this.#fail(this.#signal.aborted ? this.#signal.reason : error);
    }
    if (this.#mayExist) await this.#publish().catch((error) => this.#fail(error));
    const isClean = !this.#mayExist || (await this.#offerCleanUp());
    return exitCode ?? (isClean && this.#failures.length === 0 ? EXIT.ok : EXIT.failed);
  }

  /** Prints a failure, and keeps it for the report. */
  #fail(error: unknown): ExitCode {
    const { line, exitCode } = endingOf(error, [this.#token]);
    this.#out.note(line);
    this.#failures.push(messageOf(error));
    return exitCode;
  }

  #countFailedRequest(found: string): void {
    const counts = this.#failedRequests;
    const cause = counts.has(found) || counts.size < CAUSES_MAX ? found : "other causes";
    if (!counts.has(cause)) this.#out.note(`A request failed: ${printable(cause.replaceAll(this.#token, "[token]"))}`);
    counts.set(cause, (counts.get(cause) ?? 0) + 1);
  }

  /** Wrangler asks its questions only if both of these streams are a terminal. */
  get #hasTerminal(): boolean {
    return this.#host.stdin.isTTY === true && this.#host.stdout.isTTY === true;
  }

  async #checkAccount(): Promise<void> {
    const { account = false } = this.#options;
    if (!account && !this.#hasTerminal) {
      throw usageError(
        "a temporary account needs a terminal, because Wrangler would otherwise accept Cloudflare's terms for you: " +
          "run the trial in a terminal, or use your own account with `npm run trial -- --account`",
      );
    }
    if ((await isLoggedIn(this.#host.wrangler, this.#host.environment, this.#signal)) === account) return;
    throw usageError(
      account
        ? "Wrangler is not logged in: run `npx wrangler login`, or leave out --account to use a temporary account"
        : "Wrangler is logged in, and so refuses a temporary account: use your own with `npm run trial -- --account`, " +
            "or run `npx wrangler logout` and unset CLOUDFLARE_API_TOKEN",
    );
  }

  async #deploy(): Promise<string> {
    const { directory } = this.#host;
    const account = this.#options.account ? "your account" : "a temporary account";
    this.#out.note(`Deploying the Worker ${this.#name} to ${account}, with its home in ${this.#variables.HALO_HOME}.`);
    if (!this.#options.account)
      this.#out.note("Wrangler prints a claim URL. Keep it secret: it gives that account away.");
    const config = trialConfig(this.#name, this.#variables);
    await mkdir(directory, { recursive: true });
    this.#signal.throwIfAborted();
    const files = await mkdtemp(path.join(directory, "deploy-"));
    this.#mayExist = true;
    return await this.#worker.deploy(config, this.#token, files, this.#signal);
  }

  async #measure(url: string): Promise<void> {
    const [signal, out] = [this.#signal, this.#out];
    const observed = { url, token: this.#token, fetch: observedFetch((cause) => this.#countFailedRequest(cause)) };
    out.note(`Waiting for the new address to answer, for at most ${ANSWER_MS_MAX / 60_000} minutes.`);
    await untilAnswering(observed, signal);
    const address = { ...observed, fetch: repeatingFetch(observed.fetch) };
    out.note("Measuring the Cache API.");
    const cacheApi = await measureCacheApi((experiment) => sendExperiment(address, experiment, signal), signal);
    this.#comparisons.push(...cacheApi);
    out.note("Measuring the client with `embedded`.");
    const problem = await measureEmbedded(() => requestSample(address, signal), this.#embedded, signal);
    if (problem !== undefined) this.#fail(`the client with \`embedded\` failed: ${problem}`);
    out.note("Running `selftest --probe`.");
    const options = { quick: this.#options.quick, probe: true, signal, onProgress: (line: string) => out.note(line) };
    this.#selftest = await selftest(address, options);
    this.#comparisons.unshift(...compareSelftest(this.#selftest));
    signal.throwIfAborted();
    const failures = failuresOf(this.#selftest);
    if (failures.length > 0) this.#fail(`the self-test failed: ${failures.join("; ")}`);
  }

  async #publish(): Promise<void> {
    const found: TrialReport = {
      version: VERSION,
      startedAt: this.#startedAt,
      account: this.#options.account ? "own" : "temporary",
      variables: this.#variables,
      startupMs: this.#worker.startupMs,
      failures: this.#failures,
      failedRequests: Array.from(this.#failedRequests, ([cause, count]) => ({ cause, count })),
      comparisons: this.#comparisons,
      embedded: this.#embedded,
      ...this.#selftest,
    };
    const report = withoutSecrets(found, this.#token);
    const file = path.join(this.#host.directory, this.#name);
    // The files come first, because printing to a closed pipe ends the process.
    try {
      await writeFile(`${file}.json`, `${printableJson(report, 2)}\n`);
      await writeFile(`${file}.txt`, textOf(report));
    } finally {
      this.#out.line();
      printTrialReport(this.#out, report);
    }
    this.#out.note(
      `\nThe report is in ${path.relative(projectRoot, file)}.txt, and as JSON beside it. It has no secrets.`,
    );
  }

  /** Returns false if the person has asked for the deletion, and it has failed. */
  async #offerCleanUp(): Promise<boolean> {
    const signal = this.#host.nextEndSignal();
    const isWanted = await this.#asksForDeletion(signal);
    if (isWanted && (await this.#worker.delete(signal).catch(() => false))) {
      this.#out.note(`The Worker ${this.#name} is deleted.`);
      return true;
    }
    this.#out.note(`The Worker ${this.#name} may still exist. This command deletes it with its objects:`);
    this.#out.note(`\n  ${this.#worker.deleteCommand}\n`);
    if (!this.#options.account) {
      this.#out.note("Run it in a terminal and outside CI, or Wrangler may accept Cloudflare's terms without asking.");
      this.#out.note("Unless you claim the temporary account, Cloudflare deletes it 60 minutes after its creation.");
    }
    return !isWanted;
  }

  async #asksForDeletion(signal: AbortSignal): Promise<boolean> {
    // Still asks after Ctrl-C, because a person is at the terminal. After any other signal, a question could keep the
    // process from ending.
    const isUnattended = this.#signal.aborted && !String(this.#signal.reason).includes("SIGINT");
    if (!this.#hasTerminal || isUnattended) return false;
    const question = `Delete the Worker ${this.#name} and its objects now? [Y/n] `;
    const answer = await ask({ ...this.#host, signal }, question).catch(() => "no");
    return /^(y|yes)?$/i.test(answer);
  }
}
