// The file of an export. Segments go to FILE.partial, which becomes FILE when it is complete. So FILE is always a whole
// backup, and only FILE.partial is ever resumed.

import { existsSync } from "node:fs";
import { lstat, rm } from "node:fs/promises";
import type { Home } from "../../routing/regions/homes.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { chunksOf, startOf } from "../files/input.ts";
import { ifMissing, OWNER_ONLY, PartialFile } from "../files/partial-file.ts";
import { readHomes } from "../homes.ts";
import type { Session } from "../session.ts";
import { isSameScope, type KeyScope } from "../shared/key-scope.ts";
import { FILE_STARTS, positionAfter, type Segment, SegmentReader, sourceOf } from "../shared/segments.ts";
import { refuseOtherScope } from "./export-scope.ts";

export interface FileOptions {
  readonly scope: KeyScope;
  readonly resume?: boolean;
  readonly force?: boolean;
}

/** How far an export has come. */
export interface ExportState {
  /** The homes to export, in order. It is empty if the deployment has one home, which requests do not name. */
  readonly homes: readonly Home[];
  /** The source that all segments must share, as `sourceOf` describes it. It is absent until a segment has arrived. */
  source?: string;
  last?: Segment;
  segments: number;
  entries: number;
  /** The length of the valid part of the file. */
  bytes: number;
}

export interface ExportFile {
  readonly partial: PartialFile;
  readonly state: ExportState;
}

/** Chooses the homes of a new export. */
export async function newExport(session: Session): Promise<ExportState> {
  const empty = { segments: 0, entries: 0, bytes: 0 };
  if (session.home !== undefined) return { ...empty, homes: [session.home] };
  const homes = await readHomes(session);
  return { ...empty, homes: homes.length === 1 ? [] : homes.map(({ home }) => home) };
}

/** Opens FILE.partial until the session ends. Throws if the export would replace a file without the user's consent. */
export async function openExportFile(session: Session, file: string, options: FileOptions): Promise<ExportFile> {
  const name = `${file}.partial`;
  const found = await lstat(name).catch(ifMissing);
  const resumes = options.resume === true && found !== undefined;
  if (resumes && !(found.isFile() && (await startsLikeExport(name)))) throw notResumable(name);
  const resumed = resumes ? await reopen(session, name, options.scope) : undefined;
  if (options.force !== true) {
    if (!resumes && (found?.size ?? 0) > 0)
      throw new CliError(EXIT.conflict, `${name} exists: pass --resume to continue it, or --force to start again`);
    // A resumed export may replace an earlier backup, because it must have been started with --force. That needs its
    // first segment, which shows that this command selects the same data.
    if (existsSync(file) && !(resumed !== undefined && (await startsLikeExport(file)))) {
      const remark = options.resume === true && !resumes ? `, and there is no ${name} to resume` : "";
      throw new CliError(EXIT.conflict, `${file} exists${remark}: pass --force to replace it`);
    }
  }
  await refuseOtherScope(session, file, options.scope);
  if (resumed !== undefined) return resumed;
  const state = await newExport(session);
  if (found !== undefined) await rm(name, { force: true });
  const partial = await PartialFile.create(name, OWNER_ONLY);
  session.defer(() => partial.handle.close());
  return { partial, state };
}

/** Reopens a partial export after its last valid segment. Returns undefined if even the first segment is incomplete. */
async function reopen(session: Session, name: string, scope: KeyScope): Promise<ExportFile | undefined> {
  const partial = await PartialFile.reopen(name);
  session.defer(() => partial.handle.close());
  const reader = new SegmentReader();
  const kept: Omit<ExportState, "homes"> = { segments: 0, entries: 0, bytes: 0 };
  let first: Segment | undefined;
  for await (const segment of reader.segments(chunksOf(partial.handle, session.signal))) {
    first ??= segment;
    // The final segment is requested again, so that no file is called complete without an answer from its cluster.
    if (positionAfter(reader.homes, segment) === undefined) break;
    // So is a segment that lacks its last line break, because the next one would continue that line.
    if (reader.isWithinLine) break;
    kept.last = segment;
    kept.segments += 1;
    kept.entries += segment.entries;
    kept.bytes = reader.bytes;
  }
  if (first === undefined) {
    if (reader.isTruncated) return undefined;
    throw notResumable(name);
  }
  const homes = reader.homes ?? (first.home === undefined ? [] : [first.home]);
  const home = homes.length === 1 ? homes[0] : undefined;
  if (session.home !== home) {
    const advice = home === undefined ? "remove --home" : `pass --home ${home}`;
    throw usageError(`${name} is an export of ${homes.join(", ") || "the main home"}: ${advice} to continue it`);
  }
  if (!isSameScope(first, scope))
    throw usageError(`${name} is an export of ${sourceOf(first)}: continue it with the same --namespace and --prefix`);
  session.out.note(`continuing the export that began at ${new Date(first.startedMs).toISOString()}`);
  return { partial, state: { ...kept, homes, source: sourceOf(first) } };
}

/** Whether the file begins like an export. A file that is cut off within those first bytes counts too. */
async function startsLikeExport(file: string): Promise<boolean> {
  const text = await startOf(file);
  return text !== undefined && FILE_STARTS.some((start) => start.startsWith(text.slice(0, start.length)));
}

function notResumable(name: string): CliError {
  return new CliError(EXIT.conflict, `${name} is not an export that this version can continue: move or delete it`);
}
