// Lets a Worker in `wrangler dev` or Vite reach the cluster through a service binding.
//
// The processes find each other in a dev registry of their own, so that two clusters on one machine stay apart. This
// copies the edge's entry into the user's registries, and follows Miniflare's rules there: an entry is a file with the
// Worker's name, its owner touches it regularly, and others leave it alone until it is stale.

import { mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import { devRegistries } from "../../cli/local/dev-registries.ts";
import { isAlive } from "../../cli/local/is-alive.ts";

/** How often the entry is copied again. It changes when Miniflare respawns the edge's workerd. */
const REFRESH_MS = 1_000;
/** Miniflare's WORKER_STALE_MS. */
export const STALE_MS = 90_000;

/** Publishes the entry `source` as the Worker `name` in each of the user's registries. Returns a function that withdraws it. */
export function register(source: string, name: string): () => void {
  const withdrawals = devRegistries().map((registry) => mirrorEntry(source, path.join(registry, name)));
  return () => {
    for (const withdraw of withdrawals) withdraw();
  };
}

/** Keeps `target` a copy of the entry `source`, unless another process owns it. Returns a function that withdraws it. */
export function mirrorEntry(source: string, target: string): () => void {
  let written: string | undefined;
  const isOwn = () => written !== undefined && textOf(target) === written;
  const refresh = () => {
    const original = textOf(source);
    if (original === undefined || (!isOwn() && hasLivingOwner(target))) return;
    const entry = JSON.stringify({ ...JSON.parse(original), haloPid: process.pid });
    if (textOf(target) === entry) {
      utimesSync(target, new Date(), new Date());
    } else {
      mkdirSync(path.dirname(target), { recursive: true });
      writeFileSync(target, entry);
    }
    written = entry;
  };
  const attempt = () => {
    try {
      refresh();
    } catch {
      // Ignores the error, because another process may be removing or rewriting a file. The timer tries again.
    }
  };
  attempt();
  const timer = setInterval(attempt, REFRESH_MS);
  return () => {
    clearInterval(timer);
    if (isOwn()) rmSync(target, { force: true });
  };
}

/**
 * Whether a running process owns the entry. An entry that `npm start` has left after kill -9 has a dead process id. It
 * counts as free at once, so that a restart need not wait until it is stale.
 */
function hasLivingOwner(file: string): boolean {
  const touchedAt = statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const pid = /"haloPid":(\d+)/.exec(textOf(file) ?? "")?.[1];
  return Date.now() - touchedAt < STALE_MS && (pid === undefined || isAlive(Number(pid)));
}

function textOf(file: string): string | undefined {
  try {
    // Treats an empty file as missing, because the file is empty for a moment while its owner rewrites it.
    return readFileSync(file, "utf8") || undefined;
  } catch {
    return undefined;
  }
}
