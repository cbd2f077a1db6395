// The sample traffic of `npm start`, and what a failover did to it. No other cluster has this panel.

import { clock, count, milliseconds } from "../format.ts";
import { sampleReport } from "../live.ts";
import { Empty, Figure, Panel } from "./panel.tsx";

export function SampleTraffic() {
  const report = sampleReport.value;
  if (report === undefined) return null;
  const { acknowledgedWrites, failedRequests, longestPauseMs, check, steps } = report;
  if (steps.length === 0) {
    return (
      <Panel title="Sample traffic">
        <Empty>In the terminal, press t to start sample traffic, and k to kill the leader.</Empty>
      </Panel>
    );
  }
  return (
    <Panel title="Sample traffic" note="measured by npm start">
      <dl class="figures">
        <Figure name="Acknowledged writes" value={count(acknowledgedWrites)} />
        <Figure name="Longest write pause" value={milliseconds(longestPauseMs)} />
        <Figure
          name="Lost writes"
          value={count(check?.lost)}
          state={(check?.lost ?? 0) > 0 ? "bad" : "ok"}
          note={check === undefined ? "checked after a failover" : `of ${count(check.checked)} checked`}
        />
        <Figure name="Failed requests" value={count(failedRequests)} state={failedRequests > 0 ? "warn" : "ok"} />
      </dl>
      <ol class="feed" aria-live="polite" aria-relevant="additions">
        {steps.map(({ recordedAt, kind, text }) => (
          <li key={`${recordedAt} ${text}`} class={kind}>
            <time>{clock(recordedAt)}</time>
            <span class="kind">{kind}</span>
            <span class="text">{text}</span>
          </li>
        ))}
      </ol>
    </Panel>
  );
}
