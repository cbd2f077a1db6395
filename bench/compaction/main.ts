// `npm run bench -- compaction`: what periodic compaction (durable/COMPACTION.md) costs a quiet site, a large shard, and
// a full cluster on the free plan.

import { COMPACTION_ROWS_SHARE } from "../../durable/directory/compaction-budget.ts";
import { SPACE_AMPLIFICATION } from "../../durable/persistence/checkpoint.ts";
import { ERASURE_DEADLINE_MS } from "../../durable/wire/compaction-protocol.ts";
import { DAY_MS } from "../autopilot/scenario.ts";
import { command, DIR, JSON_FILE, someOf, whole, writeJson } from "../harness/command.ts";
import { RECORD, report } from "../harness/report.ts";
import { onStage } from "../harness/stage.ts";
import { type Findings, figure, found, judge, target } from "../harness/targets.ts";
import { fullFreeCluster } from "./free-cluster.ts";
import { measureLargeShard } from "./large-shard.ts";
import { measureQuietSite } from "./quiet-site.ts";

const [SHARE, DEADLINE] = [{ most: COMPACTION_ROWS_SHARE }, { most: ERASURE_DEADLINE_MS / DAY_MS }];

const TARGETS = {
  quiet: [
    figure("quiet_rows", "quiet site, simulated: extra rows in 30 days", "rows"),
    figure("quiet_dollars", "quiet site, simulated: extra $ in 30 days", ""),
  ],
  shard: [
    figure("rows", "large shard: one compaction of four copies", "rows"),
    target("rows_vs_reserved", "large shard: rows of a rewrite ÷ its reservation", { most: 1 }),
    target("snapshots", "large shard: snapshots sent", { most: 0 }, ""),
    figure("growth", "large shard: largest database ÷ its size before"),
    target("free_share", "full free cluster, extrapolated: share of the worst day's rows", SHARE, ""),
    target("free_days", "the same: days from a removal to the last rewrite", DEADLINE, ""),
    target("garbage_share", "the same with the most garbage: share of the worst day's rows", SHARE, ""),
    target("garbage_days", "the same with the most garbage: days to the last rewrite", DEADLINE, ""),
    figure("without_get", "GET p99 without compaction", "ms"),
    figure("collect_get", "GET p99 during the collection", "ms"),
    figure("rewrite_get", "GET p99 during the rewrites", "ms"),
    figure("without_put", "PUT p99 without compaction", "ms"),
    figure("collect_put", "PUT p99 during the collection", "ms"),
    figure("rewrite_put", "PUT p99 during the rewrites", "ms"),
  ],
};
const PARTS = ["quiet", "shard"] as const;

const OPTIONS = {
  only: someOf(PARTS, "the parts to run"),
  megabytes: whole(100, "size of the large shard's values"),
  rounds: whole(3, "compactions during which latency is measured"),
  dir: DIR,
  json: JSON_FILE,
  record: RECORD,
};

export const compaction = command("compaction", OPTIONS, async ({ only = PARTS, megabytes, rounds, ...output }) => {
  const quiet = only.includes("quiet") ? await measureQuietSite() : {};
  return await onStage(output.dir, async (stage) => {
    const shard = only.includes("shard") ? await measureLargeShard(stage, megabytes, rounds) : undefined;
    const findings = { ...quiet, ...shard?.findings, ...(shard && freePlanFindings(shard.rowsPerByte)) };
    writeJson(output.json, { ...findings, errors: stage.errors });
    for (const sample of stage.errorSamples) console.error(`wrong reply: ${sample}`);
    const verdicts = judge(
      only.flatMap((part) => TARGETS[part]),
      findings,
    );
    const status = report("compaction", verdicts, output.record, { isPartial: only.length < PARTS.length });
    return Math.max(status, stage.errors > 0 ? 1 : 0);
  });
});

/** A rewrite reserves rows for its whole tree, which garbage can make larger, but no more than its live rows can need. */
function freePlanFindings(rowsPerByte: number): Findings {
  const findingsOf = (name: string, factor: number) => {
    const { rewriteRows, share, days } = fullFreeCluster(factor * rowsPerByte);
    return { [`${name}_share`]: found(share, `${rewriteRows} rows for each copy`), [`${name}_days`]: found(days) };
  };
  return { ...findingsOf("free", 1), ...findingsOf("garbage", SPACE_AMPLIFICATION.entries) };
}
