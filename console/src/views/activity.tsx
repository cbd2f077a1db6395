// Slow requests, the audit log, and recent changes.

import { useState } from "preact/hooks";
import type { ApiAuditEntry } from "../../../worker/admin/audit-schemas.ts";
import { clock, dateTime, milliseconds } from "../format.ts";
import { Changes } from "../parts/changes.tsx";
import { usePolled } from "../parts/hooks.ts";
import { Empty, Table } from "../parts/panel.tsx";
import { PolledPanel } from "../parts/polled-panel.tsx";

const EVERY_MS = 5_000;

export function ActivityView() {
  return (
    <>
      <Changes all />
      <SlowLog />
      <Audit />
    </>
  );
}

interface SlowLogReply {
  readonly entries: readonly {
    readonly recordedAt: number;
    readonly durationMs: number;
    readonly operation: string;
    readonly namespace?: string | null;
    readonly key?: string | null;
    readonly shard?: number | null;
    /** The replica that measured the request. */
    readonly replica?: string | null;
    readonly level?: string | null;
    readonly status?: number | string | null;
  }[];
}

function SlowLog() {
  const polled = usePolled<SlowLogReply>("/admin/v1/slow-log?limit=50", EVERY_MS);
  return (
    <PolledPanel title="Slow log" note="newest first" polled={polled}>
      {({ entries }) =>
        entries.length === 0 ? (
          <Empty>No slow requests.</Empty>
        ) : (
          <Table
            label="Slow log"
            head={["Time", "Duration", "Operation", "Namespace", "Key", "Shard", "Measured by", "Level", "Status"]}
            numeric={[1]}
          >
            {entries.map((entry, at) => (
              <tr key={`${entry.recordedAt} ${at}`}>
                <td>{clock(entry.recordedAt)}</td>
                <td class="number">{milliseconds(entry.durationMs)}</td>
                <td>{entry.operation}</td>
                <td>{entry.namespace === "" ? <span class="quiet">default</span> : (entry.namespace ?? "–")}</td>
                <td class="name">{entry.key ?? "–"}</td>
                <td>{entry.shard ?? "–"}</td>
                <td>{entry.replica ?? "–"}</td>
                <td>{entry.level ?? "–"}</td>
                <td>{entry.status ?? "–"}</td>
              </tr>
            ))}
          </Table>
        )
      }
    </PolledPanel>
  );
}

interface AuditReply {
  readonly entries: readonly ApiAuditEntry[];
  /** The sequence numbers of lost records. */
  readonly missing: readonly number[];
  /** The cursor of the next older page. Absent: this page is the last. */
  readonly cursor?: string;
}

const LOGS = { admin: "Admin actions", purge: "Purges" } as const;

function Audit() {
  const [log, setLog] = useState<keyof typeof LOGS>("admin");
  /** The cursors of the pages from the second to the current one. Empty: the newest page is shown. */
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const at = cursors.at(-1);
  const from = at === undefined ? "" : `&cursor=${encodeURIComponent(at)}`;
  const polled = usePolled<AuditReply>(`/admin/v1/audit?log=${log}&limit=50${from}`, EVERY_MS);
  const change = (chosen: typeof log) => {
    setLog(chosen);
    setCursors([]);
  };
  const choice = (
    <select aria-label="Log type" value={log} onChange={(event) => change(event.currentTarget.value as typeof log)}>
      {Object.entries(LOGS).map(([name, words]) => (
        <option key={name} value={name}>
          {words}
        </option>
      ))}
    </select>
  );
  return (
    <PolledPanel title="Audit log" note="newest first" actions={choice} polled={polled}>
      {({ entries, missing, cursor }) => (
        <>
          {entries.length === 0 ? (
            <Empty>The log is empty.</Empty>
          ) : (
            <Table label="Audit log" head={["Time", "Principal", "Action", "Target", "Detail", "Outcome"]}>
              {entries.map((entry) => (
                <tr key={entry.id}>
                  <td class="time">{dateTime(entry.recordedAt)}</td>
                  <td>{entry.principal}</td>
                  <td>{entry.action}</td>
                  <td class="name">{entry.target}</td>
                  <td class="name quiet">{detailOf(entry.detail)}</td>
                  <td>{entry.outcome}</td>
                </tr>
              ))}
            </Table>
          )}
          {missing.length > 0 && <p class="quiet">Missing records: {missing.join(", ")}</p>}
          {(at !== undefined || cursor !== undefined) && (
            <div class="actions">
              <button type="button" disabled={at === undefined} onClick={() => setCursors(cursors.slice(0, -1))}>
                Newer
              </button>
              {/* Disabled until the older page has arrived. Before that, `cursor` belongs to the page on the screen. */}
              <button
                type="button"
                disabled={cursor === undefined || cursor === at}
                onClick={() => cursor !== undefined && setCursors([...cursors, cursor])}
              >
                Older
              </button>
            </div>
          )}
        </>
      )}
    </PolledPanel>
  );
}

function detailOf(detail: unknown): string {
  if (detail === undefined || detail === null) return "";
  return typeof detail === "string" ? detail : JSON.stringify(detail);
}
