// `halo-cache audit`: shows who did what to the cluster.

import { type Command, Option } from "commander";
import { AUDIT_LOGS, AUDIT_PAGE_MAX } from "../../worker/audit/audit.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import { parseInteger } from "../terminal/units.ts";

interface AuditOptions {
  readonly log?: string;
  readonly limit?: number;
  readonly cursor?: string;
}

export function addAudit(program: Command, start: Start): void {
  program
    .command("audit")
    .description("show the audit log")
    .addOption(new Option("--log <log>", "log to show").choices(AUDIT_LOGS))
    .option("--limit <count>", "number of entries", (text) => parseInteger(text, { min: 1, max: AUDIT_PAGE_MAX }))
    .option("--cursor <cursor>", "continue after an earlier page")
    .action(start(audit));
}

async function audit(session: Session, options: AuditOptions): Promise<void> {
  const { auditReplySchema } = await import("../../worker/admin/audit-schemas.ts");
  const query = new URLSearchParams();
  for (const name of ["log", "limit", "cursor"] as const) {
    if (options[name] !== undefined) query.set(name, String(options[name]));
  }
  const admin = await session.admin();
  const page = await admin.read(`/admin/v1/audit?${query}`, auditReplySchema, { signal: session.signal });
  const { out } = session;
  if (out.isJson) return out.json(page);
  if (page.entries.length === 0) return out.note("the log is empty");
  out.table(
    [
      { title: "TIME" },
      { title: "PRINCIPAL" },
      { title: "ACTION" },
      { title: "TARGET" },
      { title: "OUTCOME" },
      { title: "DETAIL" },
    ],
    page.entries.map(({ recordedAt, principal, action, target, outcome, detail }) => [
      new Date(recordedAt).toISOString(),
      principal,
      action,
      target,
      outcome,
      JSON.stringify(detail),
    ]),
  );
  if (page.cursor !== undefined) out.note(`for older entries: --cursor ${printable(page.cursor)}`);
}
