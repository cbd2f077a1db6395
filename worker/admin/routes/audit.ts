// GET /admin/v1/audit: a page of the audit log, newest entries first.

import type { AccessDeps } from "../../audit/audit.ts";
import { AUDIT_PAGE_DEFAULT } from "../../audit/audit-log.ts";
import { jsonReply, problemReply, refusalReply } from "../../router/replies.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { auditQuerySchema } from "../audit-schemas.ts";

export const AUDIT_PATH = "/admin/v1/audit";

export async function handleAudit({ auditLog }: AccessDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, auditQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { log = "admin", limit = AUDIT_PAGE_DEFAULT, cursor } = query.value;
  const page = await auditLog.read(log, Number(limit), cursor === undefined ? undefined : Number(cursor));
  if (page.status !== "ok") return refusalReply(page);
  const { entries, missing, next } = page;
  return jsonReply({ entries, missing, cursor: next === undefined ? undefined : String(next) }, {});
}
