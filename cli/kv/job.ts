// Drives a backfill, a migration repair or a reconciliation step by step, and shows its progress and its result.

import { setTimeout as pause, setImmediate as yieldToEvents } from "node:timers/promises";
import type { KVJob, KVProgress } from "../../client/kv/jobs.ts";
import { CliError, EXIT } from "../exit.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { formatCount, formatDuration } from "../terminal/units.ts";
import type { MigrationService } from "./binding.ts";

export interface JobOptions {
  /** In seconds. */
  readonly wait?: number;
  readonly repair?: boolean;
  readonly restart?: boolean;
}

/** After this many failed attempts of one step, the command ends. */
const ATTEMPTS_MAX = 4;
/** The pause after the first failed attempt, in milliseconds. It doubles with each further one. */
const PAUSE_MS = 500;
const RESUME = "run the command again to resume, within 26 hours";
const SKIPPED =
  "skipped keys expire within a minute, or are too new for KV's caches and may still differ: to compare them, run the command again in two minutes";
const TOO_RECENT = `skipped writes are too new for KV's caches: run the command again. If a busy key keeps causing them, first set "read" to "halo", and deploy`;
/**
 * The warning that precedes any advice to overwrite Halo's entries. It is needed because a comparison cannot tell which
 * store has the newer entry.
 */
const STALE_KV =
  "If you are going back from phase 4, or started on Halo, and kept the old KV namespace or skipped `kv finish`, KV is stale. " +
  "Do not run the backfill then, with or without --repair: it would lose changes that only Halo has. " +
  'Remove "read", deploy, run `kv finish`, and go back again with a new, empty KV namespace.';
const BACKFILL_DIFFERS =
  "Otherwise, Halo has missed a write during this run, or some code still writes only to KV: stop such code, then run the backfill with --repair.";
const RECONCILE_DIFFERS =
  "Otherwise, run the command again, because these keys may have changed during the export. " +
  "If they remain, and KV has their latest values, run the backfill with --repair, which overwrites Halo's.";
const EXPORT_FAILED = "KV has refused these keys, or they changed during the export: run the command again";

/** The counts that each job shows. */
const COUNTS: Readonly<Record<KVJob["name"], readonly (keyof KVProgress["counts"])[]>> = {
  backfill: ["copied", "repaired", "equal", "skipped", "different"],
  repair: ["repaired", "skipped"],
  reconcile: ["exported", "failed", "equal", "skipped", "different"],
};

const TITLES: Readonly<Record<Exclude<KVProgress["pass"], "done">, string>> = {
  wait: "waiting for KV's caches to expire",
  repair: "repairing interrupted writes",
  "repair-kv": "repairing writes that did not reach Halo",
  copy: "copying KV's keys to Halo",
  export: "exporting written and deleted keys to KV",
  "export-missing": "exporting keys that KV lacks",
  compare: "comparing KV's keys with Halo",
  "compare-halo": "looking for keys that only Halo has",
  confirm: "removing the markers of exported keys",
};

/** Runs a job to its end. Sets the exit code to 1 if the stores still differ, or a repair has skipped writes. */
export async function runJob(
  session: Session,
  service: Pick<MigrationService, "migrate">,
  name: KVJob["name"],
  { wait, repair, restart }: JobOptions,
): Promise<void> {
  const { out, signal } = session;
  const job: KVJob = { name, waitMs: wait && wait * 1_000, repair };
  let bar = new Progress(out, "keys");
  let shown: KVProgress["pass"] | undefined;
  try {
    // A repair always restarts, which repeats no work, because it lists only the writes that are still missing. If it
    // resumed, it would overlook the writes that Halo has missed in the meantime.
    let progress = await nextStep(
      session,
      service,
      { ...job, restart: restart || name === "repair" || undefined },
      bar,
    );
    for (; progress.pass !== "done"; progress = await nextStep(session, service, job, bar)) {
      const leftMs = progress.wait?.leftMs;
      // Only the first step of a wait says how long it is.
      if (progress.pass === "wait" && leftMs === undefined) continue;
      if (progress.pass !== shown) {
        shown = progress.pass;
        bar.note(TITLES[shown] + (leftMs === undefined ? "" : `: ${formatDuration(leftMs)}`));
        bar = new Progress(out, "keys");
      }
      if (leftMs === undefined) bar.at(progress.keys);
      else await pause(leftMs, undefined, { signal });
    }
    bar.end();
    report(session, name, progress);
  } catch (error) {
    bar.end();
    throw signal.aborted ? new CliError(EXIT.interrupted, `interrupted; ${RESUME}`) : error;
  }
}

async function nextStep(
  { signal }: Session,
  service: Pick<MigrationService, "migrate">,
  job: KVJob,
  bar: Progress,
): Promise<KVProgress> {
  for (let attempt = 1; ; attempt++) {
    // Wrangler's proxy blocks during a call, so without this no signal handler would run until the job has ended.
    await yieldToEvents();
    signal.throwIfAborted();
    try {
      return await service.migrate(job);
    } catch (error) {
      // RPC keeps only the name and the message of an error. A TypeError says that the request is wrong.
      const { name, message } = error as Error;
      if (name === "TypeError") throw new CliError(EXIT.usage, message);
      if (attempt === ATTEMPTS_MAX) throw new CliError(EXIT.unavailable, `${message.replace(/\.$/, "")}; ${RESUME}`);
      bar.note(`retrying: ${printable(message)}`);
      await pause(PAUSE_MS * 2 ** (attempt - 1), undefined, { signal });
    }
  }
}

function report(session: Session, name: KVJob["name"], { counts, examples }: KVProgress): void {
  const { out } = session;
  if (examples.length > 0 || (name === "repair" && counts.skipped > 0)) session.exitCode = EXIT.failed;
  if (out.isJson) {
    out.json({ ...counts, examples });
    return;
  }
  out.line(COUNTS[name].map((count) => `${formatCount(counts[count])} ${count}`).join(", "));
  if (counts.skipped > 0) out.note(name === "repair" ? TOO_RECENT : SKIPPED);
  for (const key of examples) out.line(`  ${printable(key)}`);
  if (examples.length === 0) return;
  // Gives no advice to overwrite Halo after a failed export. Such a key may differ too, and Halo has its latest value.
  if (counts.failed > 0) {
    out.note(EXPORT_FAILED);
    return;
  }
  out.note(STALE_KV);
  out.note(name === "backfill" ? BACKFILL_DIFFERS : RECONCILE_DIFFERS);
}
