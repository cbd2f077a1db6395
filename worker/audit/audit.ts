// Pure. The types by which handlers write to the audit log. Each administrative act that changes something writes a
// record after it was carried out or refused. audit-log.ts stores the records.

import type { Principal } from "../../settings/principal.ts";
import type { FinalRefusal } from "../shards/operations.ts";
import type { AuditPage } from "./audit-record.ts";

export const AUDIT_PAGE_MAX = 200;

/** The names of the logs. Purges have a log of their own, because programs may purge very often. */
export const AUDIT_LOGS = ["admin", "purge"] as const;
export type AuditLogName = (typeof AUDIT_LOGS)[number];

/** The outcome of an action that was refused with 403. */
export const FORBIDDEN = "forbidden";

/** The arguments of the act, as a small JSON object. Never a value or a secret. */
export type AuditDetail = Readonly<Record<string, unknown>>;

/**
 * Writes a record. `action`: such as `topology.change`. `outcome`: `ok`, or the slug of the problem. Resolves when the
 * record is written or given up. Never rejects, because the act itself has been carried out.
 */
export type Audit = (
  principal: Principal,
  action: string,
  target: string,
  detail: AuditDetail,
  outcome: string,
) => Promise<void>;

export interface AuditReader {
  /** Reads one page. `before`: only records with lower numbers. */
  read(log: AuditLogName, limit: number, before?: number): Promise<AuditPage | FinalRefusal>;
}

/** What handlers get for access control. */
export interface AccessDeps {
  readonly principal: Principal;
  readonly audit: Audit;
  readonly auditLog: AuditReader;
}
