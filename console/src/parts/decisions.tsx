// The recent decisions of the autopilot, newest first.

import { DIRECTORY_SILENT, dateTime } from "../format.ts";
import { isDirectorySilent, view } from "../live.ts";
import { Empty, Panel, Table } from "./panel.tsx";

export function Decisions() {
  const decisions = view.value?.decisions ?? [];
  return (
    <Panel title="Autopilot" note="recent decisions">
      {decisions.length === 0 ? (
        <Empty>{isDirectorySilent.value ? DIRECTORY_SILENT : "No decisions yet."}</Empty>
      ) : (
        <Table label="Decisions of the autopilot" head={["Time", "Decision", "Reason"]}>
          {decisions.map(({ decidedAt, action, reason }) => (
            <tr key={`${action} ${reason}`}>
              <td>{dateTime(decidedAt)}</td>
              <td>{action}</td>
              <td>{reason}</td>
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  );
}
