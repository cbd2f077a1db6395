// Pure. Turns the user's changes into a write. A write replaces the whole entry, so every other field is copied from a
// current read. If a field cannot be kept, the edit is refused with the reason.

import { isHashed } from "../../../client/adapters/keys.ts";
import { fromBase64 } from "../../../common/base64.ts";
import { RESPONSE_PREFIX } from "../../../common/http/response-keys.ts";
import { KV_MIGRATION_NAMESPACE } from "../../../common/keys/kv-namespace.ts";
import type { Entry, Lifetime, Value, Write } from "./entry.ts";
import { shownText } from "./value-text.ts";

/** The type of a new key, which a `get` without a codec can read. */
export const NEW_CONTENT_TYPE = "application/json";

/** The fields in which the user has typed. An undefined field stays as it is. */
export interface Changes {
  /** The text of the value, with the line feeds of a `<textarea>`. */
  readonly text?: string | undefined;
  readonly contentType?: string | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly metadata?: string | undefined;
  readonly lifetime?: "default" | { readonly ttlMs: number } | undefined;
}

export interface Edit {
  readonly namespace: string;
  readonly key: string;
  /** The version that the user saw. Undefined: the key is new. */
  readonly version: number | undefined;
  readonly changes: Changes;
}

export const MODIFIED =
  "The key was modified in the meantime. Nothing was changed. Reloading the key discards what you have typed.";

/** Returns why the entry can only be viewed and removed. Undefined: it can be edited. */
export function readOnlyReason(namespace: string, key: string, entry: Entry | undefined): string | undefined {
  if (isOwnRecord(namespace, key, entry)) return "Halo's own records, such as cached pages, cannot be edited.";
  if (entry === undefined) return undefined;
  if (entry.value === undefined) return "A value above 1 MiB cannot be edited.";
  if (entry.sourceVersion !== undefined) return "An entry with a source version cannot be edited. Change its source.";
  return undefined;
}

function isOwnRecord(namespace: string, key: string, entry: Entry | undefined): boolean {
  // Under a hashed key, an adapter stores the original name and the value together, as bytes.
  const hasName = isHashed(key) && entry?.contentType === "application/octet-stream";
  return hasName || key.startsWith(RESPONSE_PREFIX) || namespace === KV_MIGRATION_NAMESPACE;
}

/** Returns the text with which the editor starts. It is empty if the value cannot be edited as text. */
export function editableText(value: Value | undefined): string {
  const shown = value && shownText(value);
  return shown?.isEditable === true ? shown.text : "";
}

/** Returns the write for an edit, or throws the reason for refusing it. `current` is undefined if there is no entry. */
export function writeOf({ namespace, key, version, changes }: Edit, current: Entry | undefined): Write {
  if (version !== undefined && current === undefined) throw new Error("The key no longer exists. Nothing was saved.");
  if (version !== current?.version) throw new Error(MODIFIED);
  const reason = readOnlyReason(namespace, key, current);
  if (reason !== undefined) throw new Error(reason);

  const text = editedText("value", editableText(current?.value), changes.text);
  const value = text === undefined ? (current?.value ?? { text: "" }) : { text };
  const contentType = changes.contentType ?? current?.contentType ?? NEW_CONTENT_TYPE;
  const isContentChanged = text !== undefined || contentType !== current?.contentType;
  if (isContentChanged && JSON_TYPE.test(contentType) && !isJson(value))
    throw new Error(
      `The value is not valid JSON, which ${contentType} requires. Put text in quotes, or change the type.`,
    );

  const tags = changes.tags ?? current?.tags;
  const metadata = editedText("metadata", current?.metadata ?? "", changes.metadata);
  return {
    value,
    contentType,
    tags: tags?.length === 0 ? undefined : tags,
    // Without this, the stored lower-case tags would become exact, and a purge in their original spelling would miss them.
    tagsIgnoreCase: current?.tagsIgnoreCase,
    metadata: metadata === undefined ? current?.metadata : metadata || undefined,
    evictable: current?.evictable,
    ...lifetimeOf(changes.lifetime, current),
    ifVersion: version,
  };
}

const JSON_TYPE = /^\s*application\/(?:[^;]+\+)?json\s*(?:;|$)/i;

function isJson(value: Value): boolean {
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    JSON.parse("text" in value ? value.text : decoder.decode(fromBase64(value.base64)));
    return true;
  } catch {
    return false;
  }
}

const LINE_ENDING = /\r\n?|\n/g;

/**
 * Returns the typed text with the line endings of the stored text, because a `<textarea>` turns them all into line
 * feeds. Undefined: the text is unchanged.
 */
function editedText(field: string, stored: string, typed: string | undefined): string | undefined {
  if (typed === undefined || typed === stored.replaceAll(LINE_ENDING, "\n")) return undefined;
  const [ending = "\n", other] = new Set(stored.match(LINE_ENDING));
  if (other !== undefined && typed.includes("\n"))
    throw new Error(`The ${field} has mixed line endings, which the editor cannot keep. Change it with a client.`);
  return typed.replaceAll("\n", ending);
}

function lifetimeOf(chosen: Changes["lifetime"], current: Entry | undefined): Lifetime {
  const { staleWhileRevalidateMs, staleIfErrorMs } = current ?? {};
  const windows = { staleWhileRevalidateMs, staleIfErrorMs };
  const windowMs = Math.max(staleWhileRevalidateMs ?? 0, staleIfErrorMs ?? 0);
  if (typeof chosen === "object") return { ...chosen, ...windows };
  if (chosen === "default" || current === undefined) {
    // The API accepts stale windows only together with a time.
    if (windowMs > 0)
      throw new Error("The namespace default would remove the key's stale windows. Choose a custom TTL.");
    return {};
  }
  const { expiresAt, staleAt, slidingMs } = current;
  // A soft purge makes `staleAt` earlier and leaves `expiresAt`. No write can produce that state.
  if (staleAt !== undefined && staleAt + windowMs !== expiresAt)
    throw new Error("The key was soft-purged, and saving cannot keep that. Choose a custom TTL to make it fresh.");
  if (slidingMs !== undefined) return { slidingMs };
  return expiresAt === undefined ? { isPermanent: true } : { expiresAt: staleAt ?? expiresAt, ...windows };
}
