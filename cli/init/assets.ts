// Finds static assets that would answer requests for Halo's HTTP API. `init` does not edit `run_worker_first` itself,
// because a new list also changes which of the application's own requests reach the Worker.
//
// Cloudflare's router applies the first of these rules that fits. Miniflare has its source, in workers/assets/.
// 1. A negative pattern in `run_worker_first` selects the assets, wherever it stands in the list.
// 2. Another pattern, or `true`, selects the Worker.
// 3. The fallback in `not_found_handling` answers below `base_path`: every request if there is a list, and otherwise
//    only a browser's navigations.
// 4. The Worker answers, unless a file has the path. This module does not look at the files.

import { fieldAt } from "../project/change.ts";
import { type Configuration, lineFor } from "../project/configuration.ts";
import { placeOf, valueIn } from "../project/environments.ts";
import { named } from "../project/files.ts";
import { listAt } from "./requirements.ts";

/** The paths that the CLI and the clients need, as patterns. Signed URLs are among them. */
const API_PATHS = ["/v1/*", "/admin/v1/*"];
const OTHER_PATHS = ["/console", "/console/*", "/healthz", "/metrics", "/openapi.json"];
/** The page that each value of `not_found_handling` serves. */
const FALLBACK_PAGES = new Map<unknown, string>([
  ["single-page-application", "index.html"],
  ["404-page", "404.html"],
]);
/** From this compatibility date on, the fallback answers navigations without a flag. */
const NAVIGATION_DEFAULT_SINCE = "2025-04-01";

export interface AssetsProblem {
  /**
   * Whether requests of the CLI and the clients fail to reach Halo. If false, the problem affects only browsers, or
   * only some paths.
   */
  readonly blocksApi: boolean;
  /** What is wrong: a sentence without its full stop. */
  readonly text: string;
  readonly advice: string;
}

/**
 * Describes how the static assets would answer requests for Halo, or returns undefined if they answer none. `basePath`
 * is the path at which the Worker serves the API.
 */
export function assetsProblem(
  found: Configuration,
  environment: string | undefined,
  basePath: string,
): AssetsProblem | undefined {
  const assets = valueIn(found.config, environment, "assets");
  if (fieldAt(assets, ["run_worker_first"]) === true) return undefined;
  const base = basePath.replace(/\/+$/, "");
  const api = API_PATHS.map((path) => base + path);
  const paths = [...api, ...OTHER_PATHS.map((path) => base + path)];
  const rules = listAt(assets, ["run_worker_first"]).map(String);
  const exclusions = rules.filter(
    (rule) => rule.startsWith("!") && paths.some((path) => overlaps(rule.slice(1), path)),
  );
  const page = FALLBACK_PAGES.get(fieldAt(assets, ["not_found_handling"]));
  const isMissed = (path: string) =>
    page !== undefined && isBelow(fieldAt(assets, ["base_path"]), path) && !rules.some((rule) => covers(rule, path));
  const missed = paths.filter(isMissed);
  const isExcluded = (path: string) => exclusions.some((rule) => covers(rule.slice(1), path));

  // Lists each path if Halo is served at the root, because a single pattern would also cover the assets there.
  const added = base === "" ? missed : [`${base}/*`];
  // Drops the rules that a new pattern covers, because Wrangler refuses a list with a redundant pattern.
  const value = [...rules.filter((rule) => !added.some((pattern) => covers(pattern, rule))), ...added];
  const path = [...placeOf(found.config, environment, "assets"), "run_worker_first"];
  const setList = `set ${lineFor(found.file, [{ path, value }])} in ${named(found.file)}`;
  const [first] = missed;

  if (exclusions.length > 0 && (api.some(isExcluded) || !api.some(isMissed))) {
    const patterns = exclusions.map((rule) => JSON.stringify(rule)).join(" and ");
    return {
      blocksApi: api.some(isExcluded),
      text: `static assets answer the requests for Halo that match ${patterns} in run_worker_first`,
      advice: `remove ${patterns} from ${named(found.file)}, or exclude only the paths of your assets`,
    };
  }
  if (first === undefined) return undefined;
  if (rules.length > 0) {
    const text = `run_worker_first does not cover ${first}, so requests for it get ${page} instead of reaching Halo`;
    return { blocksApi: api.some(isMissed), text, advice: setList };
  }
  if (!servesNavigations(found, environment)) return undefined;
  return {
    blocksApi: false,
    text: `browsers get ${page} when they open Halo's console or a signed URL`,
    advice: `${setList}, and add every other path that your Worker serves, because all unlisted paths then get assets`,
  };
}

/**
 * Returns a note if static assets would answer requests for Halo. `basePath` is undefined if the Worker serves no HTTP
 * API.
 */
export function assetsNotes(
  found: Configuration,
  environment: string | undefined,
  basePath: string | undefined,
): readonly string[] {
  const problem = isKnownPath(basePath) ? assetsProblem(found, environment, basePath) : undefined;
  if (problem === undefined) return [];
  const effect = problem.blocksApi ? "The HTTP API will not work" : "Some HTTP requests will not reach Halo";
  return [`${effect}: ${problem.text}. To correct that, ${problem.advice}.`];
}

/** False if the entry file shows no base path, or computes it in a template literal. */
export function isKnownPath(basePath: string | undefined): basePath is string {
  return basePath !== undefined && !basePath.includes("${");
}

/** Whether the pattern matches all that `path` matches. In both, `*` stands for any text, including slashes. */
function covers(pattern: string, path: string): boolean {
  const literals = pattern.split("*").map((literal) => literal.replaceAll(/\W/g, "\\$&"));
  return new RegExp(`^${literals.join(".*")}$`).test(path);
}

/** Whether some URL path matches both `pattern` and `path`. `path` may have a `*` only at its end. */
function overlaps(pattern: string, path: string): boolean {
  if (!path.endsWith("*")) return covers(pattern, path);
  const [head = ""] = pattern.split("*");
  return covers(path, head) || (pattern.includes("*") && path.startsWith(head));
}

/** Whether `path` lies below `assetsBase`, the value of `base_path`, whose first and last slash are optional. */
function isBelow(assetsBase: unknown, path: string): boolean {
  const segments = (typeof assetsBase === "string" ? assetsBase : "").split("/");
  const folders = segments.filter((segment) => segment !== "" && segment !== ".");
  return `${path}/`.startsWith(["", ...folders, ""].join("/"));
}

function servesNavigations({ config }: Configuration, environment: string | undefined): boolean {
  const flags = listAt(valueIn(config, environment, "compatibility_flags"), []);
  if (flags.includes("assets_navigation_prefers_asset_serving")) return true;
  const date = String(valueIn(config, environment, "compatibility_date") ?? "");
  return date >= NAVIGATION_DEFAULT_SINCE && !flags.includes("assets_navigation_has_no_effect");
}
