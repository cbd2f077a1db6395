// Writes to what a command line names. A file is replaced in one step. A stream is written directly: that is a pipe, a
// device, or `-` for standard output.

import { fstatSync, writeFileSync } from "node:fs";
import { open, stat } from "node:fs/promises";
import { claimErrorsOf, unlessAborted, usageError } from "../exit.ts";
import type { Session } from "../session.ts";
import { Output, type Stream } from "../terminal/output.ts";
import { ifMissing, linkTargetOf, replaceFile, type Write } from "./partial-file.ts";

const STANDARD_OUTPUT = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];

/** Names an output in a message. */
export function outputName(file: string): string {
  return STANDARD_OUTPUT.includes(file) ? "standard output" : file;
}

/**
 * Returns the output for the result of a command that writes data to `file`. If the data goes to stdout, the result
 * goes to stderr.
 */
export function reportOutput({ out }: Session, file: string): Output {
  return STANDARD_OUTPUT.includes(file) ? new Output({ ...out, stdout: out.stderr }) : out;
}

/** Whether `file` names standard output, a pipe or a device. Throws a usage error for a folder. */
export async function isStream(file: string): Promise<boolean> {
  if (STANDARD_OUTPUT.includes(file)) return true;
  const found = await stat(file).catch(ifMissing);
  if (file === "" || found?.isDirectory()) throw usageError(`"${file}" is not the name of a file`);
  return found !== undefined && !found.isFile();
}

/**
 * Sends what `produce` writes to a file or a stream. Each write waits for a slow reader. `mode` sets the permissions of
 * a file.
 */
export async function writeOutput(
  { out, signal }: Session,
  file: string,
  produce: (write: Write) => Promise<void>,
  mode?: number,
): Promise<void> {
  if (!(await isStream(file))) return await replaceFile(await linkTargetOf(file), produce, mode);
  if (STANDARD_OUTPUT.includes(file)) {
    claimErrorsOf(out.stdout);
    return await produce((content) => unlessAborted(writeFully(out.stdout, content), signal));
  }
  const handle = await unlessAborted(open(file, "w"), signal);
  try {
    await produce((content) => unlessAborted(handle.writeFile(content), signal));
  } finally {
    await unlessAborted(handle.close(), signal);
  }
}

async function writeFully(stream: Stream & { readonly fd?: number }, content: string | Uint8Array): Promise<void> {
  // Writes directly if the output is redirected to a file. Node's stream would report success even if a full disk had
  // taken only a part of the content.
  if (stream.fd !== undefined && fstatSync(stream.fd).isFile()) return writeFileSync(stream.fd, content);
  await new Promise<void>((resolve, reject) => stream.write(content, (error) => (error ? reject(error) : resolve())));
}
