// `halo export`: writes one segment after another to a file. It checks each segment on the disk before it requests the
// next one. If the network or Ctrl-C cuts a segment short, the next attempt truncates the file to its last valid
// segment, and requests the missing one again.

import { createWriteStream, existsSync, openAsBlob } from "node:fs";
import { open, truncate } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setTimeout as pause } from "node:timers/promises";
import { HaloError, HaloInvalidRequestError, HaloUnauthorizedError } from "../../../client/errors.ts";
import type { Admin } from "../admin.ts";
import { CliError, EXIT } from "../exit.ts";
import type { Session } from "../session.ts";
import { receivedSegment, type Segment, surveySegments } from "../shared/segments.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { plural } from "../terminal/units.ts";
import { exportBulk } from "./wrangler-bulk.ts";

export interface ExportOptions {
  readonly format?: "halo" | "wrangler";
  readonly resume?: boolean;
  readonly force?: boolean;
}

/** After this many failed attempts in a row, the export ends. */
const ATTEMPTS_MAX = 5;
/** The base of the pause after a failed attempt, in milliseconds. The pause doubles with each further failure. */
const PAUSE_MS = 500;

export async function exportTo(session: Session, file: string, options: ExportOptions): Promise<void> {
  if (options.format === "wrangler") return await exportBulk(session, file, options);
  const { out } = session;
  const segments = [...(await existingSegments(file, options))];
  const { namespace } = await session.target();
  const admin = await session.admin();
  const progress = new Progress(out, "entries");
  let entries = segments.reduce((sum, segment) => sum + segment.entries, 0);
  try {
    for (let failures = 0, restarts = 0; segments.length === 0 || segments.at(-1)?.next !== undefined; ) {
      const found = await nextSegment(session, admin, { file, namespace, after: segments.at(-1) });
      if (typeof found !== "string") {
        failures = 0;
        segments.push(found);
        entries += found.entries;
        progress.at(entries);
        // Race: a large value that changes faster than its parts are read would be started again for ever.
        if (found.entries > 0) restarts = 0;
        if (found.stopped !== undefined && ++restarts === ATTEMPTS_MAX) {
          throw new CliError(EXIT.unavailable, `${printable(found.stopped)}, ${restarts} times; ${resumeHint(file)}`);
        }
        continue;
      }
      failures += 1;
      progress.note(`retrying: ${printable(found)}`);
      if (failures === ATTEMPTS_MAX) throw new CliError(EXIT.unavailable, `${found}; ${resumeHint(file)}`);
      await pause(PAUSE_MS * 2 ** failures, undefined, { signal: session.signal });
    }
  } catch (error) {
    if (session.signal.aborted) throw new CliError(EXIT.interrupted, `the export is incomplete; ${resumeHint(file)}`);
    throw error;
  } finally {
    progress.end();
  }
  await syncToDisk(file);
  const bytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  if (out.isJson) out.json({ file, entries, bytes, segments: segments.length });
  else out.line(`${plural(entries, "entry", "entries")} in ${printable(file)}, complete and verified`);
}

/** Returns the segments to keep from an earlier export. If there are none to keep, creates the file or empties it. */
async function existingSegments(file: string, { resume, force }: ExportOptions): Promise<readonly Segment[]> {
  if (resume === true && existsSync(file)) return (await surveySegments(await openAsBlob(file))).segments;
  if (existsSync(file) && force !== true) {
    throw new CliError(
      EXIT.conflict,
      `${file} exists: pass --resume to continue that export, or --force to replace the file`,
    );
  }
  // Only the owner of the file may read it, because it holds the data of users.
  const handle = await open(file, "w", 0o600);
  await handle.close();
  return [];
}

/** Flushes the file to the disk, so that it survives a power failure. */
async function syncToDisk(file: string): Promise<void> {
  const handle = await open(file, "r+");
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

interface SegmentRequest {
  readonly file: string;
  readonly namespace: string | undefined;
  /** The last valid segment in the file. Undefined: the file has none, so the first segment is requested. */
  readonly after: Segment | undefined;
}

/**
 * Requests one segment. Returns the segment, or why this attempt failed. Throws errors that would occur again at the
 * next attempt.
 */
async function nextSegment(
  session: Session,
  admin: Admin,
  { file, namespace, after }: SegmentRequest,
): Promise<Segment | string> {
  const start = after === undefined ? 0 : after.start + after.bytes;
  await truncate(file, start);
  const query = new URLSearchParams();
  if (namespace !== undefined) query.set("namespace", namespace);
  const cursor = after?.next ?? null;
  if (cursor !== null) query.set("cursor", cursor);
  try {
    const { signal } = session;
    const body = await admin.stream({ method: "GET", path: `/admin/v1/export?${query}` }, { signal });
    await pipeline(Readable.fromWeb(body as never), createWriteStream(file, { flags: "r+", start }), { signal });
  } catch (error) {
    session.signal.throwIfAborted();
    const isFinal = error instanceof HaloUnauthorizedError || error instanceof HaloInvalidRequestError;
    if (isFinal || isDiskError(error)) throw error;
    return messageOf(error);
  }
  const segment = receivedSegment(await surveySegments((await openAsBlob(file)).slice(start)), cursor);
  return typeof segment === "string" ? segment : { ...segment, start };
}

function isDiskError(error: unknown): boolean {
  return (
    !(error instanceof HaloError) &&
    error instanceof Error &&
    ["ENOSPC", "EACCES", "EDQUOT", "EIO"].includes((error as NodeJS.ErrnoException).code ?? "")
  );
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function resumeHint(file: string): string {
  return `continue with \`npx halo-cache export ${file} --resume\``;
}
