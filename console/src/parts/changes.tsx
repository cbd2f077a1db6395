// The changes in the cluster since the page was opened, newest first. Screen readers announce new ones.

import { clock } from "../format.ts";
import { changes } from "../live.ts";
import { Empty, Panel } from "./panel.tsx";

const SHOWN_MAX = 8;

export function Changes({ all = false }: { readonly all?: boolean }) {
  const shown = all ? changes.value : changes.value.slice(0, SHOWN_MAX);
  return (
    <Panel title="Recent events" note="since this page was opened">
      {shown.length === 0 ? (
        <Empty>No events yet.</Empty>
      ) : (
        <ol class="feed" aria-live="polite" aria-relevant="additions">
          {shown.map(({ recordedAt, kind, shard, text }) => (
            <li key={`${recordedAt} ${kind} ${shard} ${text}`} class={kind}>
              <time>{clock(recordedAt)}</time>
              <span class="kind">{kind}</span>
              <span class="text">
                {shard === undefined ? "" : `shard ${shard}: `}
                {text}
              </span>
            </li>
          ))}
        </ol>
      )}
    </Panel>
  );
}
