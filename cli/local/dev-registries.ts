// Local Workers find each other in a dev registry: a folder with one file for each running Worker, which its process
// touches regularly. A machine has two of them. Wrangler uses its own, and Cloudflare's Vite plugin uses Miniflare's.
// Wrangler does not export its path, and Miniflare is not a dependency of the package, so this file repeats their
// rules.

import { statSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";

/** Returns the folders of the user's dev registries, beginning with Wrangler's. */
export function devRegistries(): readonly string[] {
  const { CLOUDFLARE_DEV_REGISTRY_PATH: shared, WRANGLER_REGISTRY_PATH: own } = process.env;
  if (shared) return [shared];
  const legacy = path.join(homedir(), ".wrangler");
  const hasLegacy = statSync(legacy, { throwIfNoEntry: false })?.isDirectory();
  const wrangler = hasLegacy ? legacy : path.join(configFolder(), ".wrangler");
  return [own || path.join(wrangler, "registry"), path.join(configFolder(), "cloudflare/dev-registry/v5")];
}

/**
 * Returns the registry that lists the Worker, or undefined if none does. If both list it, the entry that was touched
 * last decides, because a killed server may have left its entry behind before the user started the other tool.
 */
export function registryOf(worker: string): string | undefined {
  const touchedAt = (folder: string) => statSync(path.join(folder, worker), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const candidates = devRegistries().filter((folder) => touchedAt(folder) > 0);
  return candidates.sort((a, b) => touchedAt(b) - touchedAt(a))[0];
}

function configFolder(): string {
  const { XDG_CONFIG_HOME, APPDATA } = process.env;
  if (XDG_CONFIG_HOME) return XDG_CONFIG_HOME;
  if (process.platform === "win32") return path.join(APPDATA || path.join(homedir(), "AppData/Roaming"), "xdg.config");
  return path.join(homedir(), process.platform === "darwin" ? "Library/Preferences" : ".config");
}
