// Chooses the cluster and the token for a command. It sends a token only to the cluster that the token belongs to.

import { checkedToken, checkedUrl } from "../client/wire/connection.ts";
import type { Fetch } from "../client/wire/transport.ts";
import { CliError, EXIT, usageError } from "./exit.ts";
import type { Running } from "./local/running.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface BoundWorker {
  readonly name: string;
  /** The `account_id` of the configuration that has the binding. Undefined: it has none. */
  readonly account: unknown;
}

export interface Target {
  readonly url: string;
  readonly token: string;
  readonly namespace: string | undefined;
  /** Where the URL comes from, as messages name it. */
  readonly source: string;
  /** The clone of Halo that runs the cluster. It is set only if the user has not chosen a cluster. */
  readonly clone?: string;
  /**
   * Sends a request through Wrangler. If it is set, `url` and `token` are placeholders. Otherwise requests go to `url`.
   */
  readonly binding?: Fetch;
  /** The Worker to which the binding leads. It is absent for a URL, which may lead to any Worker. */
  readonly worker?: BoundWorker;
}

export interface TargetOptions {
  readonly url?: string | undefined;
  readonly namespace?: string | undefined;
  readonly local?: boolean | undefined;
  readonly remote?: boolean | undefined;
  readonly env?: string | undefined;
  readonly config?: string | undefined;
}

/**
 * Returns whether the command uses the Wrangler project in its folder:
 * - `required`: the user has asked for the project.
 * - `preferred`: the project, if there is one, takes precedence over a running local cluster.
 * - `unused`: the user has named another cluster.
 */
export function projectUse(options: TargetOptions, environment: Environment): "required" | "preferred" | "unused" {
  if (options.local === true || options.remote === true) return "required";
  return (options.url ?? variable(environment.HALO_URL)) === undefined ? "preferred" : "unused";
}

/** Names the cluster in a message. */
export function labelOf({ url, source, binding }: Target): string {
  return binding === undefined ? `${url} (${source})` : source;
}

/** Chooses a cluster that is reached over HTTP: `--url`, then HALO_URL, then `running`, a cluster on this machine. */
export function chooseTarget(options: TargetOptions, environment: Environment, running?: Running): Target {
  const { namespace } = options;
  const given = options.url ?? variable(environment.HALO_URL);
  if (given !== undefined) {
    const source = options.url === undefined ? "HALO_URL" : "--url";
    const url = checkedUrl(given, usageError);
    const token = variable(environment.HALO_TOKEN) ?? (running?.url === url ? running.token : undefined);
    if (token === undefined)
      throw new CliError(EXIT.unauthorized, `no token for the cluster given by ${source}: set HALO_TOKEN`);
    return { url, token: checkedToken(token, usageError), namespace, source };
  }
  if (running === undefined)
    throw usageError(
      "no cluster selected: run this in the folder of a Worker that uses Halo, set HALO_URL and HALO_TOKEN, or start a cluster with `npm start` in a clone of Halo",
    );
  // The running cluster has its own token. HALO_TOKEN belongs to the cluster in HALO_URL.
  const { url, token, clone } = running;
  const source = `running in ${clone}`;
  return { url: checkedUrl(url, usageError), token: checkedToken(token, usageError), namespace, source, clone };
}

/** Whether the connection stays on this machine, where no other machine can read it. */
export function isLoopback(url: string): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname);
}

function variable(value: string | undefined): string | undefined {
  return value === undefined || value.trim() === "" ? undefined : value.trim();
}
