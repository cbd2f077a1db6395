// All shards with their replicas, and the operations on them.

import { useState } from "preact/hooks";
import { dataCentreOfMajority } from "../../../routing/topology/data-centres.ts";
import type { ReplicaView, ShardView } from "../../../worker/admin/admin-schemas.ts";
import { isSilent } from "../../../worker/admin/shard-status.ts";
import { atMost } from "../../../worker/admin/upper-bound.ts";
import { bytes, count, milliseconds, plural, UNKNOWN } from "../format.ts";
import { slotsToMove, view } from "../live.ts";
import { Health, Role, ShardBadge, ShardState } from "../parts/badges.tsx";
import { CountsNote } from "../parts/counts-note.tsx";
import { Moves } from "../parts/moves.tsx";
import { Panel, Table } from "../parts/panel.tsx";
import { ScopedButton } from "../parts/scoped-button.tsx";
import { type Action, ActionDialog, resizeObstacle } from "./shard-actions.tsx";

export function ShardsView() {
  const [action, setAction] = useState<Action | undefined>(undefined);
  const { shards = [] } = view.value ?? {};
  const isMoving = slotsToMove.value > 0;
  const obstacle = resizeObstacle();
  return (
    <>
      <div class="toolbar">
        <p class="note">
          {plural(shards.length, "shard")},{" "}
          {plural(
            shards.reduce((sum, { replicas }) => sum + replicas.length, 0),
            "replica",
          )}
          {obstacle !== undefined && `. ${obstacle}`}
        </p>
        <ScopedButton
          needs="admin"
          class="primary"
          disabled={obstacle !== undefined}
          title={obstacle}
          onClick={() => setAction({ kind: "resize" })}
        >
          Resize
        </ScopedButton>
      </div>
      <CountsNote of={shards} />
      {isMoving && <Moves />}
      {shards.map((shard) => (
        <ShardPanel key={shard.shard} shard={shard} onAction={setAction} />
      ))}
      {action !== undefined && <ActionDialog chosen={action} onClose={() => setAction(undefined)} />}
    </>
  );
}

interface ShardPanelProps {
  readonly shard: ShardView;
  readonly onAction: (action: Action) => void;
}

const HEAD = [
  "Replica",
  "Region",
  "Colo",
  "Health",
  "Role",
  "Term",
  "Applied",
  "Lag",
  "Log",
  "Keys",
  "Data",
  "Leader lease",
  "Actions",
];

function ShardPanel({ shard, onAction }: ShardPanelProps) {
  const number = shard.shard;
  const size = isSilent(shard)
    ? "size unknown"
    : `${atMost(shard.keys, count, shard)} keys · ${atMost(shard.bytes, bytes, shard)}`;
  const facts = `${count(shard.slots)} slots · ${size}`;
  return (
    <Panel
      title={`Shard ${number}`}
      note={
        <>
          <ShardState state={shard.state} /> {facts}
        </>
      }
    >
      <Table label={`Replicas of shard ${number}`} head={HEAD} numeric={[5, 6, 7, 8, 9, 10, 11]} className="dense">
        {shard.replicas.map((replica) => (
          <ReplicaRow key={replica.name} shard={shard} replica={replica} onAction={onAction} />
        ))}
      </Table>
      <SharedDataCentre shard={shard} />
    </Panel>
  );
}

function SharedDataCentre({ shard }: Pick<ShardPanelProps, "shard">) {
  const dataCentre = dataCentreOfMajority(shard.replicas.map(({ colo }) => colo));
  if (dataCentre === undefined) return null;
  return <p class="note">A majority of the voters runs in {dataCentre}. The health check tries to move them apart.</p>;
}

function ReplicaRow({ shard, replica, onAction }: ShardPanelProps & { readonly replica: ReplicaView }) {
  const { name, role, error } = replica;
  const canLead = error === null && role === "follower";
  return (
    <tr data-testid={`replica-${name}`}>
      <th scope="row" title={name}>
        <span class="shard-mark">
          <ShardBadge shard={shard.shard} />
        </span>
        <span class="quiet">
          .{replica.replica}
          {replica.generation > 0 && ` gen ${replica.generation}`}
        </span>
      </th>
      <td>{replica.region}</td>
      <td>{replica.colo ?? "–"}</td>
      <td>
        <Health replica={replica} />
      </td>
      <td>
        <Role role={role} />
        {replica.quiesced === true && <span class="quiet"> quiescent</span>}
      </td>
      <td class="number">{count(replica.term)}</td>
      <td class="number">{count(replica.appliedIndex)}</td>
      <td class="number">{count(replica.lag)}</td>
      <td class="number">{bytes(replica.logBytes)}</td>
      <td class="number">{replica.keys === null ? UNKNOWN : atMost(replica.keys, count, replica)}</td>
      <td class="number">{replica.bytes === null ? UNKNOWN : atMost(replica.bytes, bytes, replica)}</td>
      <td class="number">{role === "leader" ? milliseconds(replica.leaseRemainingMs) : "–"}</td>
      <td class="row-actions">
        {canLead && (
          <ScopedButton needs="admin" class="plain" onClick={() => onAction({ kind: "transfer", shard, replica })}>
            Make leader<span class="unseen">: {name}</span>
          </ScopedButton>
        )}
        <ScopedButton needs="admin" class="plain" onClick={() => onAction({ kind: "replace", shard, replica })}>
          Replace<span class="unseen"> {name}</span>
        </ScopedButton>
      </td>
    </tr>
  );
}
