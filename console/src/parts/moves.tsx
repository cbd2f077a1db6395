// The slots that are moving, by pair of shards, and the overall progress.

import { count, DIRECTORY_SILENT, dateTime, plural } from "../format.ts";
import { isDirectorySilent, movesAtStart, slotsToMove, view } from "../live.ts";
import { Bar, ShardBadge } from "./badges.tsx";
import { Empty, Panel, Table } from "./panel.tsx";

export function Moves() {
  const { pending = [], cancelled = [] } = view.value?.moves ?? {};
  const { paused = false, resumesAt } = view.value?.background ?? {};
  const left = slotsToMove.value;
  const atStart = Math.max(left, movesAtStart.value);
  const rows = [
    ...pending.map((pair) => ({ ...pair, state: "moving" })),
    ...cancelled.map((pair) => ({ ...pair, state: "cancelled" })),
  ];
  return (
    <Panel title="Slot moves" note={left === 0 ? undefined : `${plural(left, "slot")} remaining`}>
      {left === 0 ? (
        <Empty>{isDirectorySilent.value ? DIRECTORY_SILENT : "No slot moves in progress."}</Empty>
      ) : (
        <div data-testid="moves">
          {paused && <p class="note">Paused until {dateTime(resumesAt)}: no new slot moves start.</p>}
          <p class="progress">
            <Bar value={atStart - left} max={atStart} label="Slots moved" />
            <span>
              {count(atStart - left)} of {count(atStart)} moved
            </span>
          </p>
          <Table
            label="Slot moves in progress"
            head={["From", "To", "Slots left", "Planned in epoch", "State"]}
            numeric={[2, 3]}
          >
            {rows.map(({ from, to, slots, epoch, state }) => (
              <tr key={`${from} ${to} ${epoch} ${state}`}>
                <td>
                  <ShardBadge shard={from} />
                </td>
                <td>
                  <ShardBadge shard={to} />
                </td>
                <td class="number">{count(slots)}</td>
                <td class="number">{epoch}</td>
                <td>{state}</td>
              </tr>
            ))}
          </Table>
        </div>
      )}
    </Panel>
  );
}
