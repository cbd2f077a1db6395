// Reads and changes keys for the key explorer. It uses /v1/batch, which has keys in JSON, because a URL path cannot
// contain every key.

import type * as z from "zod/mini";
import type { scanReplySchema } from "../../../worker/v1/schemas/schemas.ts";
import { ApiError, call, callJson } from "../api.ts";

export type Item = z.infer<typeof scanReplySchema>["items"][number];

const PAGE_ITEMS = 100;

/** The lifetime of a write. Default: the namespace's TTL. */
interface Lifetime {
  readonly ttlMs?: number | undefined;
  readonly expiresAt?: number | undefined;
  readonly staleWhileRevalidateMs?: number | undefined;
  readonly staleIfErrorMs?: number | undefined;
  readonly slidingMs?: number | undefined;
}

export interface Page {
  readonly items: readonly Item[];
  readonly cursor?: string | undefined;
}

export type Value = { readonly text: string } | { readonly base64: string } | { readonly json: unknown };

interface Result extends Lifetime {
  readonly status: number;
  readonly problem?: string;
  readonly detail?: string;
  readonly version?: number;
  readonly value?: Value;
  readonly size?: number;
  readonly contentType?: string;
  readonly modifiedAt?: number;
  readonly staleAt?: number;
  readonly existed?: boolean;
}

export interface Lookup {
  readonly version: number;
  readonly size: number;
  readonly contentType: string;
  readonly modifiedAt: number | undefined;
  /** When the value stops being fresh. */
  readonly expiresAt: number | undefined;
  /** The options that give a new value the same lifetime as this one. */
  readonly lifetime: Lifetime;
  /** The value of the key. Undefined: it is too large to show. */
  readonly value: Value | undefined;
}

export function namespaceHeaders(namespace: string): Record<string, string> {
  return namespace === "" ? {} : { "Halo-Namespace": namespace };
}

/**
 * Returns the headers for a strong read, whatever the default level is, because an edit must start from the current
 * value.
 */
function strongIn(namespace: string): Record<string, string> {
  return { ...namespaceHeaders(namespace), "Halo-Consistency": "strong" };
}

/** Lists one page of keys. As in `readKey`, each `expiresAt` is the end of freshness. */
export async function scan(namespace: string, prefix: string, cursor?: string): Promise<Page> {
  const query = new URLSearchParams({ limit: String(PAGE_ITEMS) });
  if (prefix !== "") query.set("prefix", prefix);
  if (cursor !== undefined) query.set("cursor", cursor);
  const page = await callJson<Page>(`/v1/scan?${query}`, { headers: strongIn(namespace) });
  return { ...page, items: page.items.map((item) => ({ ...item, expiresAt: item.staleAt ?? item.expiresAt })) };
}

export async function countKeys(namespace: string, prefix: string): Promise<number> {
  const query = prefix === "" ? "" : `?${new URLSearchParams({ prefix })}`;
  const { count } = await callJson<{ count: number }>(`/v1/count${query}`, { headers: strongIn(namespace) });
  return count;
}

/** Reads a key. Returns undefined if it does not exist. */
export async function readKey(namespace: string, key: string): Promise<Lookup | undefined> {
  const found = await single(namespace, { op: "get", key });
  if (found.status === 404) return undefined;
  if (found.problem !== undefined && found.problem !== "value-too-large") throw problemOf(found);
  const { version = 0, size = 0, contentType = "", modifiedAt, value } = found;
  const { staleAt: expiresAt = found.expiresAt, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = found;
  const lifetime = slidingMs === undefined ? { expiresAt, staleWhileRevalidateMs, staleIfErrorMs } : { slidingMs };
  return { version, size, contentType, modifiedAt, expiresAt, lifetime, value };
}

export interface Edit extends Lifetime {
  readonly key: string;
  readonly value: Value;
  readonly contentType: string;
  readonly tags: readonly string[];
  readonly metadata: string;
  /** The version that the user saw. Undefined: the key must not exist. */
  readonly ifVersion: number | undefined;
}

/** Stores the value. If the key's version is no longer `ifVersion`, changes nothing and throws. */
export async function save(namespace: string, { ifVersion, tags, metadata, ...edit }: Edit): Promise<void> {
  const result = await single(namespace, {
    op: "set",
    ...edit,
    ...(tags.length === 0 ? {} : { tags }),
    ...(metadata === "" ? {} : { metadata }),
    ...(ifVersion === undefined ? { ifAbsent: true } : { ifVersion }),
  });
  if (result.status === 412) {
    const what = ifVersion === undefined ? "The key already exists." : "The key was modified in the meantime.";
    throw new ApiError(412, "precondition-failed", `${what} Nothing was changed: reload the key.`);
  }
  if (result.problem !== undefined) throw problemOf(result);
}

export async function remove(namespace: string, key: string): Promise<boolean> {
  const result = await single(namespace, { op: "delete", key });
  if (result.problem !== undefined) throw problemOf(result);
  return result.existed === true;
}

export interface Purge {
  readonly keys?: readonly string[];
  readonly tags?: readonly string[];
  readonly prefixes?: readonly string[];
  readonly all?: true;
  readonly soft?: true;
}

/** Purges in all homes, whichever is selected. */
export async function purge(namespace: string, body: Purge): Promise<void> {
  await call("/v1/purge", { method: "POST", headers: namespaceHeaders(namespace), body, home: null });
}

async function single(namespace: string, operation: object): Promise<Result> {
  const { results } = await callJson<{ results: readonly Result[] }>("/v1/batch", {
    method: "POST",
    headers: strongIn(namespace),
    body: { operations: [operation] },
  });
  const [result] = results;
  if (result === undefined) throw new Error("The reply has no result.");
  return result;
}

function problemOf({ status, problem = "", detail = "" }: Result): ApiError {
  return new ApiError(status, problem, detail === "" ? problem : detail);
}
