// A large view of the ring of slots, and the number of slots of each shard.

import { useState } from "preact/hooks";
import { Ring } from "../charts/ring.tsx";
import { SlotMap } from "../charts/slot-map.tsx";
import { count, share } from "../format.ts";
import { slots, view } from "../live.ts";
import { Bar, ShardBadge, ShardState } from "../parts/badges.tsx";
import { Moves } from "../parts/moves.tsx";
import { Panel, Table } from "../parts/panel.tsx";
import { runsByOwner } from "../slots.ts";

export function SlotsView() {
  const [chosen, setChosen] = useState<number | undefined>(undefined);
  const { shards = [] } = view.value ?? {};
  const document = slots.value;
  if (document === undefined) return null;
  const runs = runsByOwner(document.owners);
  return (
    <>
      <div class="columns ring-columns">
        <Panel title="Ring" note="slots run clockwise from the top; the inner ring shows each shard's share">
          <Ring slots={document} chosen={chosen} onChoose={setChosen} />
        </Panel>
        <Panel title="Slot ownership">
          <Table
            label="Slots by shard"
            head={["Shard", "State", "Share", "Slots", "Ranges", "Outgoing", "Incoming"]}
            numeric={[2, 3, 4, 5, 6]}
          >
            {shards.map(({ shard, state, slots: owned }) => (
              <tr
                key={shard}
                class={chosen === shard ? "chosen" : ""}
                onPointerEnter={() => setChosen(shard)}
                onPointerLeave={() => setChosen(undefined)}
              >
                <th scope="row">
                  <ShardBadge shard={shard} />
                </th>
                <td>
                  <ShardState state={state} />
                </td>
                <td class="number">{share(owned, document.owners.length)}</td>
                <td class="number with-bar">
                  {count(owned)}
                  <Bar value={owned} max={document.owners.length} label={`${owned} of ${document.owners.length}`} />
                </td>
                <td class="number">{count(runs.get(shard)?.length ?? 0)}</td>
                <td class="number">{count(document.moving.filter(({ from }) => from === shard).length)}</td>
                <td class="number">{count(document.moving.filter(({ to }) => to === shard).length)}</td>
              </tr>
            ))}
          </Table>
        </Panel>
      </div>
      <Panel title="Slots" note="slot 0 at the top left, 64 per row">
        <SlotMap slots={document} chosen={chosen} />
      </Panel>
      <Moves />
    </>
  );
}
