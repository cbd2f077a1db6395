// `halo-cache export`: requests one segment after another, and checks each before it writes it to a file or a pipe. It
// covers the homes that existed when the export began.

import { existsSync } from "node:fs";
import { onAbort, sleep } from "../../client/requests/retry.ts";
import { HaloInvalidRequestError, HaloUnauthorizedError } from "../../client/wire/errors.ts";
import { DEFAULT_NAMESPACE } from "../../common/keys/keyspace.ts";
import { CliError, EXIT, unlessAborted, usageError } from "../exit.ts";
import { isStream, outputName, reportOutput, writeOutput } from "../files/output.ts";
import { linkTargetOf, type Write } from "../files/partial-file.ts";
import { emptyExportWarning, scopeText } from "../scope.ts";
import type { Session } from "../session.ts";
import type { KeyScope } from "../shared/key-scope.ts";
import {
  homesLine,
  type Position,
  positionAfter,
  receivedSegment,
  type Segment,
  sourceOf,
} from "../shared/segments.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { plural } from "../terminal/units.ts";
import { type ExportState, type FileOptions, newExport, openExportFile } from "./export-file.ts";
import { exportBulk } from "./wrangler-bulk.ts";

export interface ExportOptions extends Omit<FileOptions, "scope"> {
  /** Exports only the keys with this prefix. Without --namespace, they are those of the default namespace. */
  readonly prefix?: string;
  readonly format?: "halo" | "wrangler";
}

/** After this many failed attempts in a row, the export ends. */
const ATTEMPTS_MAX = 5;
/** The base of the pause after a failed attempt, in milliseconds. The pause doubles with each further failure. */
const PAUSE_MS = 500;

const OTHER_SOURCE = "select the same cluster; after a recovery, start again with --force and without --resume";

export async function exportTo(session: Session, file: string, options: ExportOptions): Promise<void> {
  if (options.format === "wrangler") return await exportBulk(session, file, options);
  const { prefix } = options;
  const namespace = session.options.namespace ?? (prefix === undefined ? undefined : DEFAULT_NAMESPACE);
  const scope = { namespace, prefix };
  const write = (await isStream(file)) ? toStream : toFile;
  const { homes, entries, bytes, segments } = await write(session, file, { ...options, scope });
  const out = reportOutput(session, file);
  const of = homes.length === 0 ? "" : ` of ${homes.join(", ")}`;
  if (out.isJson)
    return out.json({
      file,
      namespace: namespace ?? null,
      prefix,
      entries,
      bytes,
      segments,
      homes: of === "" ? undefined : homes,
    });
  const written = `${plural(entries, "entry", "entries")}${of} in ${printable(outputName(file))}`;
  out.line(`${written}, from ${scopeText(scope)}, complete and verified`);
  if (entries === 0) out.note(emptyExportWarning(scope));
}

async function toStream(session: Session, file: string, { scope, resume }: FileOptions): Promise<ExportState> {
  if (resume === true) throw usageError(`${outputName(file)} is not a file, so it cannot be resumed: remove --resume`);
  const state = await newExport(session);
  await writeOutput(session, file, (write) => copySegments(session, scope, state, write)).catch((error) => {
    throw withAdvice(session, error, "the export is incomplete");
  });
  return state;
}

async function toFile(session: Session, file: string, options: FileOptions): Promise<ExportState> {
  const target = await linkTargetOf(file);
  const mayReplace = options.force === true || existsSync(target);
  const { partial, state } = await openExportFile(session, target, options);
  const keptBytes = state.bytes;
  try {
    await copySegments(session, options.scope, state, async (content) => {
      // Truncates a resumed file only at the first write, when a segment has shown that the cluster is the right one.
      if (state.bytes === keptBytes) await partial.truncate(keptBytes);
      await partial.append(content);
    });
    // Checks again, because another program may have created the file during the export.
    if (!mayReplace && existsSync(target))
      throw new CliError(EXIT.conflict, `${file} exists now: pass --resume --force to replace it`);
    await partial.commit(target);
  } catch (error) {
    throw withAdvice(session, error, "the export is incomplete: repeat the command with --resume");
  }
  return state;
}

/** Adds `advice` to the errors that another run can overcome: a signal, an outage, or a failed write. */
function withAdvice({ signal }: Session, error: unknown, advice: string): unknown {
  if (signal.aborted) return new CliError(EXIT.interrupted, advice);
  if (error instanceof CliError && error.exitCode === EXIT.unavailable)
    return new CliError(EXIT.unavailable, `${error.message}; ${advice}`);
  return error instanceof Error && "syscall" in error
    ? new CliError(EXIT.failed, `${error.message}; ${advice}`)
    : error;
}

/** Writes all segments that are missing, and advances `state` after each. */
async function copySegments(session: Session, scope: KeyScope, state: ExportState, write: Write): Promise<void> {
  const progress = new Progress(session.out, "entries");
  try {
    for (let restarts = 0; ; ) {
      const position = positionAfter(state.homes, state.last);
      if (position === undefined) return;
      const segment = await nextSegment(session, scope, position, progress);
      state.source ??= sourceOf(segment);
      if (sourceOf(segment) !== state.source)
        throw usageError(
          `the export began with ${state.source}, and cannot continue with ${sourceOf(segment)}: ${OTHER_SOURCE}`,
        );
      // The file of one home has only segments, so it can be sent to POST /admin/v1/import as it is.
      const list = state.last === undefined && state.homes.length > 1 ? homesLine(state.homes) : "";
      const content = Buffer.concat([Buffer.from(list), ...segment.lines]);
      await write(content);
      state.last = segment;
      state.segments += 1;
      state.entries += segment.entries;
      state.bytes += content.length;
      progress.at(state.entries);
      // Limits the restarts without a new entry. Otherwise the export would start a large value again for ever, if the
      // value changes faster than its parts are read.
      if (segment.entries > 0) restarts = 0;
      if (segment.stopped !== undefined && ++restarts === ATTEMPTS_MAX)
        throw new CliError(EXIT.unavailable, `${segment.stopped}, ${restarts} times`);
    }
  } finally {
    progress.end();
  }
}

async function nextSegment(
  session: Session,
  scope: KeyScope,
  position: Position,
  progress: Progress,
): Promise<Segment> {
  for (let attempt = 1; ; attempt++) {
    const found = await requestSegment(session, scope, position);
    if (typeof found !== "string") return found;
    const reason = position.home === undefined ? found : `home ${position.home}: ${found}`;
    if (attempt === ATTEMPTS_MAX) throw new CliError(EXIT.unavailable, reason);
    progress.note(`retrying: ${printable(reason)}`);
    await sleep(PAUSE_MS * 2 ** attempt, session.signal);
  }
}

/** Returns the segment, or why this attempt failed. Throws errors that would occur again at the next attempt. */
async function requestSegment(
  session: Session,
  { namespace, prefix }: KeyScope,
  { home, cursor }: Position,
): Promise<Segment | string> {
  const { signal } = session;
  const admin = await session.admin(home);
  const query = new URLSearchParams();
  if (namespace !== undefined) query.set("namespace", namespace);
  if (prefix !== undefined) query.set("prefix", prefix);
  if (cursor !== null) query.set("cursor", cursor);
  // Gives each request its own signal. A streamed call never removes its listener, so the session's signal would
  // collect one for each segment.
  const request = new AbortController();
  const stopListening = onAbort(signal, (reason) => request.abort(reason));
  try {
    const body = await admin.stream({ method: "GET", path: `/admin/v1/export?${query}` }, { signal: request.signal });
    return await unlessAborted(receivedSegment(body, cursor), signal);
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof HaloUnauthorizedError || error instanceof HaloInvalidRequestError) throw error;
    return error instanceof Error ? error.message : String(error);
  } finally {
    stopListening();
  }
}
