// Chooses the cluster and the token for a command. It sends a token only to the cluster that the token belongs to. So
// the token of a profile never goes to a URL from an option or a variable.

import type { Fetch } from "../client/transport.ts";
import type { Running } from "../tools/local/running.ts";
import { CliError, EXIT, usageError } from "./exit.ts";
import { checkedToken, checkedUrl, type Environment, type Profile, type Profiles } from "./profiles.ts";

export interface Target {
  readonly url: string;
  readonly token: string;
  readonly namespace: string | undefined;
  /** Where the URL comes from, as messages name it. */
  readonly source: string;
  /** The clone of Halo that runs the cluster, if the user has chosen none. */
  readonly clone?: string;
  /** Sends a request through Wrangler. The URL and the token are placeholders then. Absent: requests go to the URL. */
  readonly binding?: Fetch;
}

export interface TargetOptions {
  readonly url?: string | undefined;
  readonly profile?: string | undefined;
  readonly namespace?: string | undefined;
  readonly local?: boolean | undefined;
  readonly remote?: boolean | undefined;
  readonly env?: string | undefined;
  readonly config?: string | undefined;
}

/**
 * Whether the command uses the Wrangler project of its folder. `required`: the user has asked for it. `preferred`: if
 * there is one, it goes before the default profile. `unused`: the user has named another cluster.
 */
export function projectUse(options: TargetOptions, environment: Environment): "required" | "preferred" | "unused" {
  if (options.local === true || options.remote === true) return "required";
  return (options.url ?? options.profile ?? variable(environment.HALO_URL)) === undefined ? "preferred" : "unused";
}

/** Names the cluster in a message. */
export function labelOf({ url, source, binding }: Target): string {
  return binding === undefined ? `${url} (${source})` : source;
}

/**
 * Chooses a cluster that is reached over HTTP. Order of precedence: `--profile`; then `--url`, HALO_URL and HALO_TOKEN; then the profile in
 * use; then `running`, a cluster on this machine.
 */
export function chooseTarget(
  options: TargetOptions,
  environment: Environment,
  profiles: Profiles,
  running?: Running,
): Target {
  const variables = { url: variable(environment.HALO_URL), token: variable(environment.HALO_TOKEN) };
  if (options.profile !== undefined) {
    if (options.url !== undefined) throw usageError("expected either --profile or --url");
    return targetOf(named(profiles, options.profile), `profile ${options.profile}`, options);
  }
  const url = options.url ?? variables.url;
  if (url !== undefined) {
    const source = options.url === undefined ? "HALO_URL" : "--url";
    const known = [...Object.values(profiles.profiles), ...(running === undefined ? [] : [running])];
    const found = { url: checkedUrl(url), token: variables.token ?? tokenFor(checkedUrl(url), known, source) };
    return targetOf(found, source, options);
  }
  if (profiles.current === undefined) {
    // Uses the running cluster's own token. HALO_TOKEN belongs to the cluster in HALO_URL.
    if (running !== undefined)
      return { ...targetOf(running, `running in ${running.clone}`, options), clone: running.clone };
    throw usageError(
      "no cluster selected: run this in the folder of a Worker that uses Halo, set HALO_URL and HALO_TOKEN, run `npx halo-cache profile add <name> --url <url>`, or start a cluster with `npm start` in a clone of Halo",
    );
  }
  const profile = named(profiles, profiles.current);
  const source = `profile ${profiles.current}`;
  return targetOf({ ...profile, token: variables.token ?? profile.token }, source, options);
}

function targetOf({ url, token, namespace }: Profile, source: string, options: TargetOptions): Target {
  return { url: checkedUrl(url), token: checkedToken(token), namespace: options.namespace ?? namespace, source };
}

function tokenFor(url: string, known: readonly Profile[], source: string): string {
  const same = known.find((profile) => profile.url === url);
  if (same !== undefined) return same.token;
  throw new CliError(EXIT.unauthorized, `no token for the cluster given by ${source}: set HALO_TOKEN`);
}

function named({ profiles }: Profiles, name: string): Profile {
  const profile = Object.hasOwn(profiles, name) ? profiles[name] : undefined;
  if (profile !== undefined) return profile;
  throw usageError(`there is no profile "${name}": \`npx halo-cache profile list\` lists the profiles`);
}

function variable(value: string | undefined): string | undefined {
  return value === undefined || value.trim() === "" ? undefined : value.trim();
}
