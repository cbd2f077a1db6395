// The keys that are read most, as replicas estimate from a sample.

import type { HotKeysReply } from "../../../worker/admin/admin-schemas.ts";
import { namespaceLabel, rate } from "../format.ts";
import { isPartlyUnknown } from "../live.ts";
import { ShardBadge } from "./badges.tsx";
import { usePolled } from "./hooks.ts";
import { Empty, Table } from "./panel.tsx";
import { PolledPanel } from "./polled-panel.tsx";

const EVERY_MS = 2_000;
const SHOWN_MAX = 50;

export function HotKeys() {
  const polled = usePolled<HotKeysReply>("/admin/v1/hot-keys", EVERY_MS);
  return (
    <PolledPanel title="Hot keys" note="estimated per replica" polled={polled}>
      {({ keys }) =>
        keys.length === 0 ? (
          <Empty>{isPartlyUnknown.value ? "Unknown, because shards do not answer." : "No hot keys."}</Empty>
        ) : (
          <Table
            label="Hot keys"
            head={["Key", "Namespace", "Kind", "Shard", "Replica", "Per second", "Reads", "Writes"]}
            numeric={[4, 5, 6, 7]}
          >
            {keys.slice(0, SHOWN_MAX).map(({ key, namespace, kind, shard, replica, ...rates }) => (
              <tr key={`${namespace} ${kind} ${shard} ${replica} ${key}`}>
                <th scope="row" class="name">
                  {key}
                </th>
                <td>{namespaceLabel(namespace)}</td>
                <td>{kind}</td>
                <td>
                  <ShardBadge shard={shard} />
                </td>
                <td class="number">{replica}</td>
                <td class="number">{rate(rates.perSecond)}</td>
                <td class="number">{rate(rates.readsPerSecond)}</td>
                <td class="number">{rate(rates.writesPerSecond)}</td>
              </tr>
            ))}
          </Table>
        )
      }
    </PolledPanel>
  );
}
