// The hit ratio of each namespace, and the share of reads that the near cache served.

import { count, share } from "../format.ts";
import { view } from "../live.ts";
import { Empty, Panel, Table } from "./panel.tsx";

export function Hits() {
  const hits = view.value?.hits ?? [];
  return (
    <Panel title="Hits by namespace" note="last few minutes">
      {hits.length === 0 ? (
        <Empty>No recent reads.</Empty>
      ) : (
        <Table label="Hits by namespace" head={["Namespace", "Reads", "Hits", "Near cache"]} numeric={[1, 2, 3]}>
          {hits.map(({ namespace, reads, hits, nearCacheHits }) => (
            <tr key={namespace}>
              <th scope="row" class="name">
                {namespace === "" ? <span class="quiet">default</span> : namespace}
              </th>
              <td class="number">{count(reads)}</td>
              <td class="number">{share(hits, reads)}</td>
              <td class="number">{share(nearCacheHits, reads)}</td>
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  );
}
