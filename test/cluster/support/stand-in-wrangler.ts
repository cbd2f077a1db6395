// Stands in for Wrangler where a test of `npm run trial` needs a person at its terminal, or is about the trial's own steps.
// The real Wrangler takes seconds for each command.

import { appendFile, readFile, stat } from "node:fs/promises";
import type { RunWrangler, WranglerCall } from "../../../tools/trial/wrangler.ts";

export interface Upload {
  readonly config: {
    readonly name: string;
    readonly main: string;
    readonly compatibility_date: string;
    readonly vars: Readonly<Record<string, string>>;
    readonly migrations: readonly { readonly new_sqlite_classes: readonly string[] }[];
  };
  readonly token: string;
  /** The permissions of the file with the token. */
  readonly secretsMode: number;
}

export class StandInWrangler {
  readonly calls: WranglerCall[] = [];
  readonly uploads: Upload[] = [];
  isLoggedIn = false;
  /** What the person answers if Wrangler asks about the terms. */
  acceptsTerms = true;
  deleteStatus = 0;
  /** Returns the Worker's URL. A rejection fails the deployment. */
  onDeploy: (upload: Upload, call: WranglerCall) => Promise<string> = () => Promise.reject(new Error("upload failed"));

  get commands(): (string | undefined)[] {
    return this.calls.map(({ args }) => args[0]);
  }

  readonly run: RunWrangler = async (call) => {
    this.calls.push(call);
    const [command] = call.args;
    if (command === "whoami") {
      return { status: this.isLoggedIn ? 0 : 1, stdout: JSON.stringify({ loggedIn: this.isLoggedIn }) };
    }
    if (call.args.includes("--temporary") === this.isLoggedIn) throw new Error("Wrangler would refuse this account");
    if (command === "delete") return { status: this.deleteStatus, stdout: "" };
    const entry = await this.#deploy(call).then(
      (url) => ({ type: "deploy", targets: [url] }),
      ({ message }: Error) => ({ type: "command-failed", message }),
    );
    const lines = [{ type: "wrangler-session" }, entry].map((line) => `${JSON.stringify(line)}\n`);
    await appendFile(call.environment.WRANGLER_OUTPUT_FILE_PATH ?? "", lines.join(""));
    return { status: entry.type === "deploy" ? 0 : 1, stdout: "" };
  };

  async #deploy(call: WranglerCall): Promise<string> {
    if (!this.isLoggedIn && !this.acceptsTerms) throw new Error("You must accept Cloudflare's Terms of Service (…)");
    const fileOf = (option: string) => call.args[call.args.indexOf(option) + 1] ?? "";
    const read = async (option: string) => JSON.parse(await readFile(fileOf(option), "utf8"));
    const secretsMode = (await stat(fileOf("--secrets-file"))).mode & 0o777;
    const upload = { config: await read("--config"), token: (await read("--secrets-file")).HALO_TOKEN, secretsMode };
    this.uploads.push(upload);
    return await this.onDeploy(upload, call);
  }
}
