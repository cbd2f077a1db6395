// Imports a file from the browser: checks the whole file, then sends one segment after another. So a file that is cut
// or altered changes nothing. An import can be repeated safely in every mode.

import type { ImportMode, ImportReply } from "../../../../worker/admin/admin-schemas.ts";
import { type Segment, surveySegments } from "../../../cli/shared/segments.ts";
import { ApiError, callJson, wordsOf } from "../api.ts";
import { plural } from "../format.ts";

/** The most attempts to send the same segment. */
const ATTEMPTS_MAX = 4;
/** The pause after the first failed attempt, in milliseconds. It is multiplied by the number of failed attempts. */
const PAUSE_MS = 1_000;

export interface ImportFile {
  readonly file: File;
  readonly segments: readonly Segment[];
  readonly entries: number;
  readonly cluster: string;
}

export type Imported = Pick<ImportReply, "stored" | "skipped" | "expired">;

/** Checks the whole file. Calls `onShare` with the share that has been checked, from 0 to 1. */
export async function checkedFile(file: File, onShare: (share: number) => void): Promise<ImportFile> {
  const { segments, fault } = await surveySegments(file, (bytes) => onShare(bytes / file.size));
  const last = segments.at(-1);
  if (fault !== undefined || last === undefined) throw new Error(`The file is not valid: ${fault}.`);
  if (last.next !== undefined) throw new Error("The file is incomplete: its export was interrupted.");
  if (segments[0]?.begins !== null) throw new Error("The file is incomplete: its first part is missing.");
  return { file, segments, entries: segments.reduce((sum, { entries }) => sum + entries, 0), cluster: last.cluster };
}

/**
 * Sends the file. Calls `onEntries` with the number of entries sent so far. Throws an error whose message says how many
 * were stored.
 */
export async function importAll(
  { file, segments }: ImportFile,
  mode: ImportMode,
  signal: AbortSignal,
  onEntries: (done: number) => void,
): Promise<Imported> {
  const sum = { stored: 0, skipped: 0, expired: 0 };
  let done = 0;
  for (const { start, bytes, entries } of segments) {
    const reply = await sent(file.slice(start, start + bytes), mode, signal).catch((error: unknown) => {
      const before = `${plural(sum.stored, "entry", "entries")} had been stored before`;
      throw new Error(`${wordsOf(error)} ${before}. You can import the file again safely.`);
    });
    sum.stored += reply.stored;
    sum.skipped += reply.skipped;
    sum.expired += reply.expired;
    done += entries;
    onEntries(done);
  }
  return sum;
}

async function sent(body: Blob, mode: ImportMode, signal: AbortSignal): Promise<ImportReply> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await callJson<ImportReply>(`/admin/v1/import?mode=${mode}`, { method: "POST", body, signal });
    } catch (error) {
      signal.throwIfAborted();
      const isTemporary = error instanceof ApiError && (error.status === 0 || error.status === 503);
      if (!isTemporary || attempt === ATTEMPTS_MAX) throw error;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * attempt));
    }
  }
}
