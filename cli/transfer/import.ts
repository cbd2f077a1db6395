// `halo-cache import`: checks the whole file, then sends one segment after another. So a file that is truncated, altered or of a
// newer format changes nothing. After an interruption, the import can be repeated from the start.

import { openAsBlob } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { errorOfReply, type HaloError, HaloNetworkError, type Problem } from "../../client/errors.ts";
import { parseBody } from "../../client/json.ts";
import { type HaloResponse, readBytes } from "../../client/transport.ts";
import { type Home, homeOfCluster } from "../../routing/regions/homes.ts";
import type { SettingTexts } from "../../settings/portable.ts";
import { type ImportMode, type ImportReply, importReplySchema } from "../../worker/admin/admin-schemas.ts";
import { checked } from "../admin.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { type HomeRow, readHomes, selectorOf } from "../homes.ts";
import type { Session } from "../session.ts";
import { positionAfter, type Segment, type SegmentScan, scanSegments } from "../shared/segments.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { formatCount } from "../terminal/units.ts";
import { differingSettings, linesOf, supportedSettings, writeSettings } from "./settings.ts";
import { importBulk, isBulkFile } from "./wrangler-bulk.ts";

export interface ImportOptions {
  readonly mode: ImportMode;
  /**
   * The number of segments to leave out at the start of the file, because an earlier run has imported them. Default: 0.
   */
  readonly skip?: number;
  /** The file that gets the export's settings. No value is imported then. */
  readonly settings?: string;
  /** The environment in that file. Default: its top level. */
  readonly env?: string;
}

type Counts = Pick<ImportReply, "entries" | "stored" | "skipped" | "expired">;

/** The most attempts to send the same segment. */
const ATTEMPTS_MAX = 5;
/** The base of the pause after a failed attempt, in milliseconds. The pause doubles with each further attempt. */
const PAUSE_MS = 1_000;

export async function importFrom(session: Session, file: string, options: ImportOptions): Promise<void> {
  const { out } = session;
  const { mode, skip = 0, settings, env } = options;
  const blob = await openAsBlob(file).catch((error: NodeJS.ErrnoException) => {
    throw new CliError(EXIT.failed, `${file} cannot be read: ${error.code ?? error.message}`);
  });
  if (await isBulkFile(blob)) return await importBulk(session, file, options);
  const scan = await checkedScan(file, blob);
  const exported = supportedSettings(scan.segments[0]?.settings, (text) => out.note(text));
  if (settings !== undefined) return printChanged(session, settings, await writeSettings(exported, settings, env));
  const segments = await routed(session, file, scan);
  const otherSettings = await differingSettings(session, exported);
  if (otherSettings.length > 0) {
    out.note(`the export has different values for ${otherSettings.join(", ")}: --settings <file> imports them`);
  }
  const progress = new Progress(out, "entries");
  const total = segments.reduce((sum, { entries }) => sum + entries, 0);
  const sum = { entries: 0, stored: 0, skipped: 0, expired: 0 };
  let passed = segments.slice(0, skip).reduce((before, { entries }) => before + entries, 0);
  // The segments of a large value need the same key, by which its entry finds its parts.
  const idempotencyKey = crypto.randomUUID();
  let resumeAt = skip;
  try {
    for (const [at, segment] of segments.entries()) {
      if (at < skip) continue;
      progress.at(passed, total);
      const counts = await oneSegment(session, { blob, segment, mode, resumeAt, idempotencyKey, progress });
      for (const name of ["entries", "stored", "skipped", "expired"] as const) sum[name] += counts[name];
      passed += segment.entries;
      if (segment.entries > 0) resumeAt = at + 1;
    }
    progress.at(passed, total);
  } finally {
    progress.end();
  }
  if (out.isJson) return out.json({ file, segments: segments.length, ...sum, otherSettings });
  const { stored, skipped, expired } = sum;
  out.line(`${formatCount(stored)} stored, ${formatCount(skipped)} skipped, ${formatCount(expired)} expired`);
}

function printChanged({ out }: Session, file: string, changed: SettingTexts): void {
  if (out.isJson) {
    out.json({ file, changed });
    return;
  }
  for (const line of linesOf(changed)) out.line(printable(line));
  out.line(`${printable(file)} has the settings of the export: deploy it, then import again without --settings`);
}

/**
 * Returns the segments to send, each with the home that receives it. That is its own home, unless --home chooses another
 * for the export of one home. Throws a usage error if the deployment lacks a home, before anything is sent.
 */
async function routed(session: Session, file: string, { homes, segments }: SegmentScan): Promise<readonly Segment[]> {
  const { home } = session;
  if (home !== undefined) {
    if (homes === undefined) return segments.map((segment) => ({ ...segment, home }));
    if (homes.includes(home)) return segments.filter((segment) => segment.home === home);
    throw usageError(`${file} has no home ${home}: expected one of ${homes.join(", ")}`);
  }
  const wanted = [...new Set(segments.flatMap((segment) => segment.home ?? []))];
  if (wanted.length === 0) return segments;
  const present = await readHomes(session);
  const missing = wanted.filter((name) => !present.some((row) => row.home === name));
  if (missing.length === 0) {
    warnOfOtherMainHome(session, segments, present);
    return segments.map((one) => ({ ...one, home: one.home && selectorOf(present, one.home) }));
  }
  const choice = homes === undefined ? "another home to import into" : "one home of the file";
  throw usageError(
    `${file} has data of ${missing.join(", ")}, which this deployment lacks: add that to HALO_HOME, or choose ${choice} with --home; nothing was sent`,
  );
}

function warnOfOtherMainHome({ out }: Session, segments: readonly Segment[], present: readonly HomeRow[]): void {
  const exported = segments.find(({ cluster }) => homeOfCluster(cluster) === undefined)?.home;
  const main = present.find(({ isMain }) => isMain)?.home;
  if (exported === undefined || exported === main) return;
  out.note(
    `the main home is ${exported} in the export, and ${main} in this deployment: only halo.at("${exported}") will find the data of clients that named no home`,
  );
}

async function checkedScan(file: string, blob: Blob): Promise<SegmentScan> {
  const scan = await scanSegments(blob);
  const { homes, segments, fault } = scan;
  if (fault !== undefined) throw new CliError(EXIT.failed, `malformed-import: ${file}: ${fault}; nothing was sent`);
  if (positionAfter(homes, segments.at(-1)) === undefined) return scan;
  throw new CliError(
    EXIT.failed,
    `malformed-import: ${file} is incomplete: finish it with \`npx halo-cache export --resume\`; nothing was sent`,
  );
}

interface Sending {
  readonly blob: Blob;
  readonly segment: Segment;
  readonly mode: ImportMode;
  /** The segment at which another run can continue. It is never within a large value. */
  readonly resumeAt: number;
  readonly idempotencyKey: string;
  readonly progress: Progress;
}

async function oneSegment(session: Session, sending: Sending): Promise<Counts> {
  const { blob, segment, resumeAt, idempotencyKey } = sending;
  const body = blob.slice(segment.start, segment.start + segment.bytes);
  for (let attempt = 1; ; attempt++) {
    const found = await sendSegment(session, body, sending.mode, idempotencyKey, segment.home);
    if (!(found instanceof Error)) return found;
    const isTemporary = found.status === 503 || found instanceof HaloNetworkError;
    // The free plan's daily limit can end a large import. The user needs to know where to continue tomorrow.
    if (!isTemporary && resumeAt > 0) sending.progress.note(`\`--skip ${resumeAt}\` continues from here`);
    if (!isTemporary) throw found;
    if (attempt === ATTEMPTS_MAX) {
      throw new CliError(EXIT.unavailable, `${found.message}; pass \`--skip ${resumeAt}\` to continue from here`);
    }
    sending.progress.note(`retrying: ${printable(found.message)}`);
    await pause(PAUSE_MS * 2 ** attempt, undefined, { signal: session.signal });
  }
}

/**
 * Sends one segment. Returns the counts in the cluster's reply, or the error that ended the segment. Sending a segment
 * again with the same idempotency key is safe in every mode.
 */
async function sendSegment(
  session: Session,
  body: Blob,
  mode: ImportMode,
  idempotencyKey: string,
  home: Home | undefined,
): Promise<Counts | HaloError> {
  let response: HaloResponse;
  try {
    response = await session.request("POST", `/admin/v1/import?mode=${mode}`, body, idempotencyKey, home);
  } catch (error) {
    if (error instanceof HaloNetworkError) return error;
    throw error;
  }
  const bytes = await readBytes(response.body);
  if (response.status === 200) return checked(importReplySchema, "/admin/v1/import", parseBody<unknown>(bytes));
  return errorOfReply(response, problemIn(response, bytes));
}

function problemIn({ headers }: HaloResponse, bytes: Uint8Array): Problem {
  return /json/.test(headers["content-type"] ?? "") ? parseBody<Problem>(bytes) : {};
}
