// The hit ratio of each namespace, and where its reads were served.

import { count, namespaceLabel, share } from "../format.ts";
import { isPartlyUnknown, view } from "../live.ts";
import { Empty, Panel, Table } from "./panel.tsx";

const HEAD = ["Namespace", "Reads", "Hits", "Isolate", "Data centre", "Replica"];

export function Hits() {
  const hits = view.value?.hits ?? [];
  return (
    <Panel
      title="Hits by namespace"
      note="an estimate for the last few minutes, without requests that bypass the cache, as for a cookie"
    >
      {hits.length === 0 ? (
        <Empty>{isPartlyUnknown.value ? "Unknown, because shards do not answer." : "No recent reads."}</Empty>
      ) : (
        <Table label="Hits by namespace" head={HEAD} numeric={[1, 2, 3, 4, 5]}>
          {hits.map(({ namespace, reads, hits, isolateReads, dataCentreReads }) => (
            <tr key={namespace}>
              <th scope="row" class="name">
                {namespaceLabel(namespace)}
              </th>
              <td class="number">{count(reads)}</td>
              <td class="number">{share(hits, reads)}</td>
              <td class="number">{share(isolateReads, reads)}</td>
              <td class="number">{share(dataCentreReads, reads)}</td>
              <td class="number">{share(reads - isolateReads - dataCentreReads, reads)}</td>
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  );
}
