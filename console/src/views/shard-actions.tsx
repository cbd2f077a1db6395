// Operations on shards. Each explains itself and asks for confirmation; a change of the topology also shows its plan.

import { useState } from "preact/hooks";
import { REGIONS } from "../../../routing/regions/region.ts";
import type { ReplicaView, ShardView, TransferReply } from "../../../worker/admin/admin-schemas.ts";
import { changeCluster } from "../api.ts";
import { plural } from "../format.ts";
import { slotsToMove, view } from "../live.ts";
import { ChangeDialog } from "../parts/change-dialog.tsx";
import { ConfirmAction } from "../parts/dialog.tsx";

interface OfReplica {
  readonly shard: ShardView;
  readonly replica: ReplicaView;
}

export type Action = { readonly kind: "resize" } | ({ readonly kind: "transfer" | "replace" } & OfReplica);

interface ActionProps {
  readonly onClose: () => void;
}

export function ActionDialog({ chosen, onClose }: ActionProps & { readonly chosen: Action }) {
  switch (chosen.kind) {
    case "resize":
      return <Resize onClose={onClose} />;
    case "transfer":
      return <Transfer {...chosen} onClose={onClose} />;
    case "replace":
      return <Replace {...chosen} onClose={onClose} />;
  }
}

/** Says why no resize is possible now, or returns undefined. */
export function resizeObstacle(): string | undefined {
  const { shards = [], shardRange } = view.value ?? {};
  if (shardRange?.min === shards.length && shardRange.max === shards.length)
    return `HALO_SHARDS allows only ${plural(shards.length, "shard")}. To resize the cluster, edit it and deploy.`;
  return slotsToMove.value > 0 ? "You can resize again once the slots have moved." : undefined;
}

function Resize({ onClose }: ActionProps) {
  const now = view.value?.shards.length ?? 1;
  const [text, setText] = useState(String(now));
  const shards = Number(text);
  const { min = 1, max = Number.POSITIVE_INFINITY } = view.value?.shardRange ?? {};
  const isAllowed = Number.isInteger(shards) && shards >= min && shards <= max;
  const change = isAllowed && shards !== now ? { kind: "resize", shards } : undefined;
  return (
    <ChangeDialog title="Resize the cluster" action="Resize" change={change} onClose={onClose}>
      <p>
        The cluster sizes itself within HALO_SHARDS. Resize it to prepare for a peak. Slots move while reads and writes
        continue, and shards without slots are removed.
      </p>
      <label class="field">
        Shards
        <input
          type="number"
          min={min}
          max={max}
          step="1"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      {Number.isFinite(max) && (
        <p class={isAllowed || text === "" ? "note" : "tag warn"} data-testid="range">
          HALO_SHARDS allows {min === max ? "only" : `${min} to`} {plural(max, "shard")}.
        </p>
      )}
    </ChangeDialog>
  );
}

/**
 * Says that the replica has left the cluster, or returns undefined. Requests name a replica by its number, which its
 * successor takes over. So they would act on a replica that the dialog does not name.
 */
function goneReason({ name }: ReplicaView): string | undefined {
  const isListed = view.value?.shards.some(({ replicas }) => replicas.some((one) => one.name === name));
  return isListed ? undefined : `${name} is no longer part of the cluster.`;
}

function Replace({ shard, replica, onClose }: ActionProps & OfReplica) {
  const [region, setRegion] = useState(replica.region);
  const gone = goneReason(replica);
  const change =
    gone === undefined ? { kind: "replace_replica", shard: shard.shard, replica: replica.replica, region } : undefined;
  return (
    <ChangeDialog title={`Replace ${replica.name}`} action="Replace" isDangerous change={change} onClose={onClose}>
      <p>A new replica catches up with the leader and becomes a voter. The old replica then deletes its data.</p>
      <label class="field">
        Region
        <select value={region} onChange={(event) => setRegion(event.currentTarget.value)}>
          {REGIONS.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <p class="note" role="status">
        {gone}
      </p>
    </ChangeDialog>
  );
}

function Transfer({ shard, replica, onClose }: ActionProps & OfReplica) {
  const work = async () => {
    const gone = goneReason(replica);
    if (gone !== undefined) throw new Error(gone);
    const path = `/admin/v1/shards/${shard.shard}/transfer`;
    const body = { to: replica.replica };
    const { leader, term } = await changeCluster<TransferReply>(path, body);
    return `${leader} is the leader of shard ${shard.shard} in term ${term}.`;
  };
  return (
    <ConfirmAction title={`Make ${replica.name} the leader`} action="Transfer leadership" work={work} onClose={onClose}>
      <p>
        {shard.leader ?? "The leader"} transfers leadership of shard {shard.shard} to {replica.name} ({replica.region})
        once that replica has caught up. Writes pause until then; weaker reads continue.
      </p>
    </ConfirmAction>
  );
}
