// Exports from a store, and imports into one, without HTTP.

import { createHash } from "node:crypto";
import { ALL_NAMESPACES, storedKey } from "../../../../common/keys/keyspace.ts";
import { NO_NAMESPACES } from "../../../../settings/namespace-settings.ts";
import type { ImportMode } from "../../../../worker/admin/admin-schemas.ts";
import { decodeExportCursor, exportSegment } from "../../../../worker/admin/backup/exporter.ts";
import { Importer } from "../../../../worker/admin/backup/importer.ts";
import { NOW_MS, StoreClient } from "../store-client.ts";

export const SCOPE = { cluster: "tag", namespace: ALL_NAMESPACES, prefix: "" };
export const bytes = (text: string) => new TextEncoder().encode(text);
export const namespaces = NO_NAMESPACES;
export const now = () => NOW_MS;
/** Timers that fire at once. Tests count the pauses. */
export const timers = {
  after: (_ms: number, callback: () => void) => {
    queueMicrotask(callback);
    return () => undefined;
  },
};

export function filled(count = 8): StoreClient {
  const client = new StoreClient();
  for (let at = 0; at < count; at++) {
    const key = storedKey(at % 2 === 0 ? "" : "shop", `key ${at}`);
    client.put({ key, value: bytes(`value ${at}`), contentType: "text/plain", tags: ["t"], metadata: `"\n{${at}}` });
  }
  return client;
}

export async function segment(client: StoreClient, cursor: string | null = null, scope = SCOPE): Promise<string> {
  const start = decodeExportCursor(scope, cursor ?? undefined);
  if (!start.ok) throw new Error(start.problem.detail);
  const found = await exportSegment(
    { client, now },
    { scope, cluster: "c", start: start.value, settings: { A: "b" }, namespaces },
  );
  if ("status" in found) throw new Error(found.status);
  return new TextDecoder().decode(found);
}

/** The segments of a whole export. `between` runs after each, with the number of segments so far. */
export async function segments(client: StoreClient, between: (count: number) => void = () => {}): Promise<string[]> {
  const all = [await segment(client)];
  for (let end = endOf(all[0] ?? ""); !end.complete; end = endOf(all.at(-1) ?? "")) {
    between(all.length);
    all.push(await segment(client, end.cursor));
  }
  return all;
}

/** The file as a stream of chunks that end anywhere. */
export function streamOf(text: string | Uint8Array, pieceBytes = 4_096): ReadableStream<Uint8Array> {
  const all = typeof text === "string" ? bytes(text) : text;
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= all.length) return controller.close();
      controller.enqueue(all.slice(at, at + pieceBytes));
      at += pieceBytes;
    },
  });
}

export async function imported(
  client: StoreClient,
  text: string | Uint8Array,
  mode: ImportMode = "if-absent",
  { resume, id = "import", shards = 1 }: { resume?: string | undefined; id?: string; shards?: number } = {},
) {
  const importer = new Importer({ client, timers, now, random: () => 0.5, shards, namespaces }, { mode, resume, id });
  const problem = await importer.run(streamOf(text));
  return { problem, ...importer.progress };
}

export function endOf(text: string): { cursor: string | null; complete: boolean; stopped?: string; entries: number } {
  return JSON.parse(text.trimEnd().split("\n").at(-1) ?? "");
}

export function contentOf(client: StoreClient) {
  return [...client.entries].map(([key, { version: _, ...entry }]) => [key, entry]).sort();
}

/** Edits a segment, and gives it the digest of its new text. */
export function resealed(text: string, original: string | RegExp, replacement: string): string {
  const [covered = ""] = text.replace(original, replacement).split(',"sha256":');
  return `${covered},"sha256":"${createHash("sha256").update(covered).digest("hex")}"}\n`;
}
