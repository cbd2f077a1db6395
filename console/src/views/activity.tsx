// Slow requests and recent changes.

import { clock, milliseconds, namespaceLabel, UNKNOWN } from "../format.ts";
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

const SLOW_LOG_SCOPE =
  "newest first, from one isolate and the running replicas; for other isolates, see the log event slow_request";

function SlowLog() {
  const polled = usePolled<SlowLogReply>("/admin/v1/slow-log?limit=50", EVERY_MS);
  return (
    <PolledPanel title="Slow log" note={SLOW_LOG_SCOPE} polled={polled}>
      {({ entries }) =>
        entries.length === 0 ? (
          <Empty>No slow requests found.</Empty>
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
                <td>{namespaceLabel(entry.namespace ?? UNKNOWN)}</td>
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
