// Pure. An entry as the console reads, describes and writes it.

import type { KeyView } from "../../../worker/admin/admin-schemas.ts";

export type Value = { readonly text: string } | { readonly base64: string };

/** One read of an entry, with the fields of the HTTP API. */
export interface Entry {
  readonly version: number;
  readonly size: number;
  readonly contentType: string;
  readonly modifiedAt?: number | undefined;
  /** When the entry is removed, which is after its stale windows. Undefined: never. */
  readonly expiresAt?: number | undefined;
  /** When the value stops being fresh. Undefined: at `expiresAt`. */
  readonly staleAt?: number | undefined;
  readonly staleWhileRevalidateMs?: number | undefined;
  readonly staleIfErrorMs?: number | undefined;
  readonly slidingMs?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  /** Set if the value is kept, and its tags ignore case. The read of a value that is too large never has it. */
  readonly tagsIgnoreCase?: true | undefined;
  readonly metadata?: string | undefined;
  /** Undefined: the value was written as kept. */
  readonly evictable?: true | undefined;
  readonly sourceVersion?: number | undefined;
  /** Undefined: the value is too large to read in a batch. */
  readonly value?: Value | undefined;
}

/** The lifetime of a write. Default: the namespace's TTL. */
export interface Lifetime extends Pick<Entry, "staleWhileRevalidateMs" | "staleIfErrorMs" | "slidingMs"> {
  readonly ttlMs?: number | undefined;
  /** When the value stops being fresh. */
  readonly expiresAt?: number | undefined;
  /** The value never expires, whatever the namespace's TTL is. */
  readonly isPermanent?: true;
}

/** A write, which replaces the whole entry. */
export interface Write
  extends Lifetime,
    Pick<Entry, "contentType" | "tags" | "tagsIgnoreCase" | "metadata" | "evictable"> {
  readonly value: Value;
  /** The version that the user saw. Undefined: the key must not exist. */
  readonly ifVersion: number | undefined;
}

/** Says whether the value can be evicted. `eviction` is the rule of its namespace, as the cluster reports it. */
export function evictionText({ evictable }: Pick<Entry, "evictable">, eviction: KeyView["eviction"]): string {
  if (eviction === undefined) return "unknown";
  if (eviction.budget === "flagged") return evictable ? "yes, as it was written" : "no, as it was written";
  if (eviction.budget === "all") return "yes, by the namespace's rule";
  return eviction.quota === "all" ? "only to keep the namespace's quota" : "no, by the namespace's rule";
}

/** Says how a purge matches the tags of an entry. `entry` is undefined for a new key. */
export function tagMatchText(entry: Pick<Entry, "evictable" | "tagsIgnoreCase" | "value"> | undefined): string {
  if (entry?.evictable || entry?.tagsIgnoreCase) return "in any case";
  return entry !== undefined && entry.value === undefined ? "unknown for a value above 1 MiB" : "exactly";
}
