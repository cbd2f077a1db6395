// The audit log: who did what to the cluster. The cluster keeps it in its own replicated store, under keys that no data
// request can name. Its rows move and are copied like all others, but are never evicted. Each log is a ring of rows in
// one slot:
//
//   audit "next"          a counter: how many records there ever were
//   audit n mod ENTRIES   record number n, until it is overwritten or expires
//
// To read a page, one batch gets the rows backwards from the counter. If a number has no row, its record was lost after
// the counter was raised, and the page reports it as missing. Purges have a log of their own: programs may purge many
// times a second, and would push out the acts of people.
//
// An act is carried out even if its record cannot be written. Otherwise, a broken shard could keep an operator from
// repairing it. So every record first goes to the Worker's own log, and records missing from the ring are counted.

import { systemKey } from "../../common/keys/keyspace.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { KeyMutation } from "../../durable/wire/commands.ts";
import { slotOf } from "../../routing/slots.ts";
import { DAY_MS } from "../auth/token-limits.ts";
import type { BatchAnswer, FinalRefusal, ShardClient } from "../shards/operations.ts";
import type { Timers } from "../shards/ports.ts";
import { type Audit, type AuditLogName, type AuditReader, FORBIDDEN } from "./audit.ts";
import { type AuditEntry, type AuditRecord, auditEntrySchema } from "./audit-record.ts";

/** The most records in each log. After that, each new record overwrites the oldest. */
export const AUDIT_ENTRIES_MAX = 10_000;
export const AUDIT_RETENTION_MS = 400 * 24 * 60 * 60 * 1_000;
/** The longest detail of one record, as JSON text. A longer detail is left out. */
export const AUDIT_DETAIL_CHARS_MAX = 2_048;
export const AUDIT_TEXT_CHARS_MAX = 256;
/** How long an administrative act waits until its record is written. Writing goes on after that. */
export const AUDIT_WAIT_MS = 2_000;
export const AUDIT_PAGE_DEFAULT = 50;
/** The most refusals that a log stores in a day. Any token can cause refusals, so they must not flush the ring. */
export const AUDIT_REFUSALS_PER_DAY_MAX = 500;
/** The share of one principal in those refusals, counted in each isolate. */
export const AUDIT_REFUSALS_PER_PRINCIPAL_MAX = 50;

export interface AuditLog extends AuditReader {
  readonly append: Audit;
}

export interface AuditLogDeps {
  /** A client with all permissions. */
  readonly client: Pick<ShardClient, "write" | "batch">;
  readonly timers: Timers;
  now(): number;
  /** Called with every record, before it is written. */
  readonly onRecord?: ((record: AuditRecord) => void) | undefined;
  /** Called for each record that could not be written. `total`: the number of such records in this isolate so far. */
  readonly onUnwritten?: ((total: number) => void) | undefined;
}

/** Puts all rows of all logs into one slot, so that a page takes one call. */
const HASH_TAG = "{audit}";
const NEXT = "next";

export function auditKey(log: AuditLogName, name: string): string {
  return systemKey("audit", "", `${HASH_TAG}${log}/${name}`);
}

export function createAuditLog({ client, timers, now, onRecord, onUnwritten }: AuditLogDeps): AuditLog {
  let unwritten = 0;
  const refusals = { admin: new RefusalQuota(client, "admin"), purge: new RefusalQuota(client, "purge") };

  const write = async (record: AuditRecord): Promise<void> => {
    if (record.outcome === FORBIDDEN && !(await refusals[logOf(record.action)].take(record))) return;
    // The act has been carried out and the Worker's own log has the record, so the caller gets no error.
    if (await isWritten(client, record).catch(() => false)) return;
    unwritten += 1;
    onUnwritten?.(unwritten);
  };

  return {
    append: (principal, action, target, detail, outcome) => {
      const record = {
        atMs: now(),
        principal: shortened(principal.id),
        action: shortened(action),
        target: shortened(target),
        detail: boundedDetail(detail),
        outcome: shortened(outcome),
      };
      onRecord?.(record);
      return inTime(write(record), AUDIT_WAIT_MS, timers);
    },
    read: async (log, limit, before) => {
      const counted = await get(client, [auditKey(log, NEXT)]);
      if ("status" in counted) return counted;
      const [counter] = counted;
      const count = counter === undefined ? 0 : Number(counter);
      // Numbers start at 1, and the ring holds the last AUDIT_ENTRIES_MAX of them.
      const newest = Math.min(count, before === undefined ? count : before - 1);
      const oldestKept = Math.max(1, count - AUDIT_ENTRIES_MAX + 1);
      const numbers = Array.from(
        { length: Math.max(0, Math.min(limit, newest - oldestKept + 1)) },
        (_, at) => newest - at,
      );
      const keys = numbers.map((id) => rowKey(log, id));
      const rows = keys.length === 0 ? [] : await get(client, keys);
      if ("status" in rows) return rows;
      const found = numbers.map((id, at) => entryOf(id, rows[at]));
      const last = numbers.at(-1);
      return {
        status: "ok",
        entries: found.flatMap((entry) => entry ?? []),
        missing: numbers.filter((_, at) => found[at] === undefined),
        next: last !== undefined && last > oldestKept ? last : undefined,
      };
    },
  };
}

/** Counts the refusals that one log stores, by UTC day. */
class RefusalQuota {
  readonly #client: AuditLogDeps["client"];
  readonly #log: AuditLogName;
  /** What this isolate has counted today. `byPrincipal` has at most AUDIT_REFUSALS_PER_DAY_MAX entries. */
  #today = { day: 0, total: 0, byPrincipal: new Map<string, number>() };

  constructor(client: AuditLogDeps["client"], log: AuditLogName) {
    this.#client = client;
    this.#log = log;
  }

  /** Counts a refusal, and returns whether to store it. Once a limit is reached, it makes no call. */
  async take({ principal, atMs }: AuditRecord): Promise<boolean> {
    const day = Math.floor(atMs / DAY_MS);
    if (day !== this.#today.day) this.#today = { day, total: 0, byPrincipal: new Map() };
    const today = this.#today;
    const own = today.byPrincipal.get(principal) ?? 0;
    if (own >= AUDIT_REFUSALS_PER_PRINCIPAL_MAX || today.total >= AUDIT_REFUSALS_PER_DAY_MAX) return false;
    today.byPrincipal.set(principal, own + 1);
    today.total += 1;
    const total = await increment(this.#client, auditKey(this.#log, `refusals/${day}`), { ttlMs: DAY_MS }).catch(
      () => undefined,
    );
    if (total === undefined) return false;
    today.total = Math.max(today.total, total);
    return total <= AUDIT_REFUSALS_PER_DAY_MAX;
  }
}

function logOf(action: string): AuditLogName {
  return action === "purge" ? "purge" : "admin";
}

function rowKey(log: AuditLogName, id: number): string {
  return auditKey(log, String(id % AUDIT_ENTRIES_MAX));
}

/** Adds 1 to a counter and returns the sum. Undefined: the shard has refused. */
async function increment(
  client: AuditLogDeps["client"],
  key: string,
  options: { readonly ttlMs?: number; readonly idempotency?: KeyMutation["idempotency"] },
): Promise<number | undefined> {
  const counted = await client.write({ kind: "increment", slot: slotOf(key), key, by: "1", ...options });
  return counted.status === "ok" && counted.outcome.kind === "number" ? Number(counted.outcome.value) : undefined;
}

async function isWritten(client: AuditLogDeps["client"], record: AuditRecord): Promise<boolean> {
  const log = logOf(record.action);
  // Race: a leader answers late or fails, which administrative acts often cause. Only a write with an id is repeated
  // then. Purges get none, because the shard would keep the ids of very many for a day.
  const once = log === "admin" ? { idempotency: { id: crypto.randomUUID(), fingerprint: "audit" } } : {};
  const id = await increment(client, auditKey(log, NEXT), once);
  if (id === undefined) return false;
  const key = rowKey(log, id);
  const value = new TextEncoder().encode(JSON.stringify({ ...record, id }));
  const entry = { value, contentType: "application/json", ttlMs: AUDIT_RETENTION_MS };
  const stored = await client.write({ kind: "put", slot: slotOf(key), key, ...entry, ...once });
  return stored.status === "ok" && stored.outcome.kind === "stored";
}

/** Returns the value of each key as text, or undefined for a key without a value. */
async function get(
  client: Pick<ShardClient, "batch">,
  keys: readonly string[],
): Promise<readonly (string | undefined)[] | FinalRefusal> {
  const { items }: BatchAnswer = await client.batch(
    keys.map((key) => ({ kind: "get", slot: slotOf(key), key })),
    { level: "strong" },
  );
  const values: (string | undefined)[] = [];
  for (const item of items) {
    if ("status" in item) return item;
    const value = item.kind === "entry" ? item.entry?.value : undefined;
    values.push(value === undefined ? undefined : new TextDecoder().decode(value));
  }
  return values;
}

/** Returns the entry with this id. Undefined: its row is missing or still holds an earlier record. */
function entryOf(id: number, text: string | undefined): AuditEntry | undefined {
  if (text === undefined) return undefined;
  const read = auditEntrySchema.safeParse(JSON.parse(text));
  return read.success && read.data.id === id ? read.data : undefined;
}

function shortened(text: string): string {
  return text.slice(0, AUDIT_TEXT_CHARS_MAX).toWellFormed();
}

/**
 * Returns the detail for the record. If it is too long, it is left out entirely, because a truncated one could be taken
 * for the whole.
 */
function boundedDetail(detail: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const text = JSON.stringify(detail);
  return text.length <= AUDIT_DETAIL_CHARS_MAX
    ? (JSON.parse(text) as Record<string, unknown>)
    : { omitted: text.length };
}
