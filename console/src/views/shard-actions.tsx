// Operations on shards. Each explains itself and asks for confirmation; a change of the topology also shows its plan.

import { useState } from "preact/hooks";
import { REGIONS } from "../../../routing/regions/region.ts";
import type { ReplicaView, ShardView, TransferReply } from "../../../worker/admin/admin-schemas.ts";
import { changeCluster } from "../api.ts";
import { plural } from "../format.ts";
import { view } from "../live.ts";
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

function Replace({ shard, replica, onClose }: ActionProps & OfReplica) {
  const [region, setRegion] = useState(replica.region);
  const change = { kind: "replace_replica", shard: shard.shard, replica: replica.replica, region };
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
    </ChangeDialog>
  );
}

function Transfer({ shard, replica, onClose }: ActionProps & OfReplica) {
  const work = async () => {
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
