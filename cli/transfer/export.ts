// `halo-cache export`: writes one segment after another to a file. It checks each segment on the disk before it requests the
// next one. If the network or Ctrl-C cuts a segment short, the next attempt truncates the file to its last valid
// segment, and requests the missing one again. The file covers the homes that existed when the export began.

import { createWriteStream, existsSync, openAsBlob } from "node:fs";
import { open, truncate, writeFile } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { HaloError, HaloInvalidRequestError, HaloUnauthorizedError } from "../../client/errors.ts";
import { sleep } from "../../client/retry.ts";
import type { Home } from "../../routing/regions/homes.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { readHomes } from "../homes.ts";
import type { Session } from "../session.ts";
import {
  homesLine,
  type Position,
  positionAfter,
  receivedSegment,
  type Segment,
  scanSegments,
  sourceOf,
} from "../shared/segments.ts";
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
  const { homes, segments } = (await resumed(session, file, options)) ?? (await begun(session, file, options));
  const { namespace } = await session.target();
  const flags = [session.home && ` --home ${session.home}`, namespace && ` --namespace ${namespace}`].join("");
  const hint = `continue with \`npx halo-cache export ${file} --resume${flags}\``;
  const progress = new Progress(out, "entries");
  let entries = segments.reduce((sum, segment) => sum + segment.entries, 0);
  try {
    for (let failures = 0, restarts = 0; ; ) {
      const last = segments.at(-1);
      const position = positionAfter(homes, last);
      if (position === undefined) break;
      const start = last === undefined ? firstLineOf(homes).length : last.start + last.bytes;
      const found = await nextSegment(session, { file, namespace, start, ...position });
      if (typeof found !== "string") {
        if (last !== undefined && sourceOf(found) !== sourceOf(last)) {
          await truncate(file, start);
          throw usageError(printable(`${file} is an export of ${sourceOf(last)}, not of ${sourceOf(found)}`));
        }
        failures = 0;
        segments.push(found);
        entries += found.entries;
        progress.at(entries);
        // Race: a large value that changes faster than its parts are read would be started again for ever.
        if (found.entries > 0) restarts = 0;
        if (found.stopped !== undefined && ++restarts === ATTEMPTS_MAX) {
          throw new CliError(EXIT.unavailable, `${printable(found.stopped)}, ${restarts} times; ${hint}`);
        }
        continue;
      }
      failures += 1;
      const reason = position.home === undefined ? found : `home ${position.home}: ${found}`;
      progress.note(`retrying: ${printable(reason)}`);
      if (failures === ATTEMPTS_MAX) throw new CliError(EXIT.unavailable, `${reason}; ${hint}`);
      await sleep(PAUSE_MS * 2 ** failures, session.signal);
    }
  } catch (error) {
    if (session.signal.aborted) throw new CliError(EXIT.interrupted, `the export is incomplete; ${hint}`);
    throw error;
  } finally {
    progress.end();
  }
  await syncToDisk(file);
  const bytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  const of = homes.length === 0 ? "" : ` of ${homes.join(", ")}`;
  if (out.isJson) out.json({ file, entries, bytes, segments: segments.length, homes: of === "" ? undefined : homes });
  else out.line(`${plural(entries, "entry", "entries")}${of} in ${printable(file)}, complete and verified`);
}

interface Begun {
  /** The homes to export, in order. None: the deployment has one home, which requests do not name. */
  readonly homes: readonly Home[];
  /** The valid segments in the file. */
  readonly segments: Segment[];
}

/** Returns the earlier export in the file. Undefined: there is nothing to continue. */
async function resumed(session: Session, file: string, { resume }: ExportOptions): Promise<Begun | undefined> {
  if (resume !== true || !existsSync(file)) return undefined;
  const scan = await scanSegments(await openAsBlob(file));
  const [first] = scan.segments;
  if (first === undefined) return undefined;
  const homes = scan.homes ?? (first.home === undefined ? [] : [first.home]);
  if (session.home !== undefined && homes.join() !== session.home)
    throw usageError(`${file} is an export of ${homes.join(", ") || "the main home"}: remove --home to continue it`);
  return { homes, segments: [...scan.segments] };
}

/** Chooses the homes, and creates the file or empties it. */
async function begun(session: Session, file: string, { resume, force }: ExportOptions): Promise<Begun> {
  if (existsSync(file) && force !== true && resume !== true) {
    throw new CliError(
      EXIT.conflict,
      `${file} exists: pass --resume to continue that export, or --force to replace the file`,
    );
  }
  const homes = session.home === undefined ? await listedHomes(session) : [session.home];
  // Only the owner of the file may read it, because it holds the data of users.
  await writeFile(file, firstLineOf(homes), { mode: 0o600 });
  return { homes, segments: [] };
}

/** The export of a deployment with one home names none. */
async function listedHomes(session: Session): Promise<readonly Home[]> {
  const homes = await readHomes(session);
  return homes.length === 1 ? [] : homes.map(({ home }) => home);
}

/** The file of one home has only segments, so it can be sent to POST /admin/v1/import as it is. */
function firstLineOf(homes: readonly Home[]): string {
  return homes.length > 1 ? homesLine(homes) : "";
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

interface SegmentRequest extends Position {
  readonly file: string;
  readonly namespace: string | undefined;
  /** The length of the valid part of the file, in bytes. */
  readonly start: number;
}

/**
 * Requests one segment. Returns the segment, or why this attempt failed. Throws errors that would occur again at the
 * next attempt.
 */
async function nextSegment(
  session: Session,
  { file, namespace, start, home, cursor }: SegmentRequest,
): Promise<Segment | string> {
  const admin = await session.admin(home);
  await truncate(file, start);
  const query = new URLSearchParams();
  if (namespace !== undefined) query.set("namespace", namespace);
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
  const segment = receivedSegment(await scanSegments((await openAsBlob(file)).slice(start)), cursor);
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
