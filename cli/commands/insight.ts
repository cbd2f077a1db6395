// `halo-cache slow-log` and `halo-cache cost`: show slow requests, and what the cluster costs.

import type { Command } from "commander";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { formatCount, parseInteger } from "../terminal/units.ts";

const SLOW_ENTRIES_MAX = 1_000;

export function addInsightCommands(program: Command, start: Start): void {
  program
    .command("slow-log")
    .description("show recent slow requests")
    .option("--limit <count>", "number of entries", (text) => parseInteger(text, { min: 1, max: SLOW_ENTRIES_MAX }))
    .action(start(slowLog));
  program.command("cost").description("estimate the cost of all homes, or of the one in --home").action(start(cost));
}

async function slowLog(session: Session, { limit }: { limit?: number }): Promise<void> {
  const { slowLogSchema } = await import("../../worker/admin/admin-schemas.ts");
  const admin = await session.admin();
  const query = limit === undefined ? "" : `?limit=${limit}`;
  const { entries, unanswered } = await admin.read(`/admin/v1/slow-log${query}`, slowLogSchema, {
    signal: session.signal,
  });
  const { out } = session;
  if (out.isJson) return out.json({ entries, unanswered });
  noteUnanswered(session, unanswered);
  if (entries.length === 0) return out.note("no slow requests");
  out.table(
    [
      { title: "TIME" },
      { title: "MS", align: "right" },
      { title: "OPERATION" },
      { title: "KEY" },
      { title: "SHARD", align: "right" },
      { title: "MEASURED BY" },
      { title: "STATUS" },
    ],
    entries.map(({ recordedAt, durationMs, operation, key, shard, replica, status }) => [
      new Date(recordedAt).toISOString(),
      String(Math.round(durationMs)),
      operation,
      key ?? "-",
      shard ?? "-",
      replica,
      status,
    ]),
  );
}

async function cost(session: Session): Promise<void> {
  const { costSchema } = await import("../../worker/admin/admin-schemas.ts");
  const admin = await session.admin();
  const view = await admin.read("/admin/v1/cost", costSchema, { signal: session.signal });
  const { out } = session;
  if (out.isJson) return out.json(view);
  noteUnanswered(session, view.unanswered);
  out.pairs([
    ["today so far", `$${view.today.toFixed(2)}`],
    ["30 days", `$${view.month.toFixed(2)} at ${formatCount(view.requestsPerDay)} requests per day`],
    ["per million requests", view.perMillion === null ? "not known yet" : `$${view.perMillion.toFixed(2)}`],
    ["prices", `${view.prices.plan}, ${view.prices.asOf}`],
  ]);
  out.line();
  out.table(
    [{ title: "ITEM" }, { title: "PER DAY", align: "right" }, { title: "UNIT" }, { title: "USD", align: "right" }],
    view.lines.map(({ what, units, unit, usd }) => [what, formatCount(units), unit, usd.toFixed(4)]),
  );
  if (view.homes !== undefined) {
    out.line();
    out.table(
      [{ title: "HOME" }, { title: "REQUESTS PER DAY", align: "right" }, { title: "30 DAYS", align: "right" }],
      view.homes.map(({ home, requestsPerDay, month }) => [home, formatCount(requestsPerDay), `$${month.toFixed(2)}`]),
    );
  }
  if (view.causes.length === 0) return;
  out.line();
  out.table(
    [{ title: "LARGEST COSTS" }, { title: "SHARE", align: "right" }, { title: "HOW TO REDUCE" }],
    view.causes.map(({ what, share, advice }) => [what, `${Math.round(100 * share)} %`, advice]),
  );
}

function noteUnanswered({ out }: Session, names: readonly string[]): void {
  if (names.length > 0) out.note(`excludes unreachable replicas: ${names.join(", ")}`);
}
