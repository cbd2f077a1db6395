// The regions that have read replicas.

import type { RegionsView } from "../../../worker/admin/admin-schemas.ts";
import { plural, relative } from "../format.ts";
import { usePolled } from "./hooks.ts";
import { Empty, Table } from "./panel.tsx";
import { PolledPanel } from "./polled-panel.tsx";

/**
 * The polling interval. It is long, because each poll asks every object that can be a read replica, and the answer
 * changes slowly.
 */
const EVERY_MS = 60_000;

export function Regions() {
  const polled = usePolled<RegionsView>("/admin/v1/regions", EVERY_MS);
  return (
    <PolledPanel
      title="Regions"
      note={polled.state === "here" ? `home: ${polled.data.home}` : undefined}
      polled={polled}
    >
      {(view) => <ReadReplicas {...view} />}
    </PolledPanel>
  );
}

function ReadReplicas({ recordedAt, readReplicas }: RegionsView) {
  if (readReplicas.length === 0) return <Empty>No read replicas.</Empty>;
  return (
    <Table label="Read replicas" head={["Region", "Read replicas", "Last read", "Lag"]}>
      {readReplicas.map(({ region, shards, readAt, lag }) => (
        <tr key={region}>
          <th scope="row">{region}</th>
          <td>{plural(shards, "shard")}</td>
          <td>{relative(Math.min(readAt, recordedAt), recordedAt)}</td>
          <td>{lag === null ? "quiescent" : plural(lag, "entry", "entries")}</td>
        </tr>
      ))}
    </Table>
  );
}
