// Pure. Checks that no object holds removed data after the deadline of docs/operate/erasure.md.

import { ERASURE_DEADLINE_MS } from "../../durable/wire/compaction-protocol.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { limitAdvice, replicasOf } from "../../worker/admin/limit-advice.ts";
import type { OverdueReason } from "../../worker/admin/overdue-reasons.ts";
import { plural } from "../terminal/units.ts";
import { shardNames } from "../view.ts";
import { type Check, pass, skip, warn } from "./check.ts";

const DAY_MS = 86_400_000;
const RUNBOOK = "see docs/operate/runbooks/limits.md#removed-data-is-overdue";

/** Only two reasons have advice here. The remedies of the others can lose data, so they need their runbooks. */
const REASONS: Readonly<Record<OverdueReason, readonly [text: string, advice?: string]>> = {
  health_check: ["the health check does not run", "check the deployment's cron triggers"],
  paused: ["background work is paused", "run `npx halo-cache resume`"],
  limit: ["a storage limit stops writes"],
  damage: ["a replica has damaged data"],
  move: ["a slot move has not ended"],
  transaction: ["a transaction is in doubt"],
  no_answer: ["an object does not answer"],
  standby: ["the standby is behind"],
};

export function checkErasure({ erasure, recordedAt, shards }: ClusterView): Check {
  const name = "erasure";
  if (erasure === undefined) return skip(name, "not checked: the Directory did not answer");
  const { overdue, unknown } = erasure;
  if (overdue.length === 0) {
    if (unknown.length > 0) return skip(name, `not known for ${shardNames(unknown.map((shard) => ({ shard })))}`);
    return pass(name, `no object has kept removed data for more than ${ERASURE_DEADLINE_MS / DAY_MS} days`);
  }
  const findings = overdue.map(({ shard, removedAt, copies, reasons }) => {
    const voters = shards.find((listed) => listed.shard === shard)?.replicas ?? [];
    const isWhole = voters.length > 0 && voters.every((voter) => copies.includes(voter.name));
    const others = copies.filter((copy) => !voters.some((voter) => voter.name === copy));
    const where = (isWhole ? ["all voters", ...others] : copies).join(", ");
    const age = plural(Math.floor((recordedAt - removedAt) / DAY_MS), "day");
    const why = reasons.length === 0 ? "" : `: ${reasons.map((reason) => REASONS[reason][0]).join(", and ")}`;
    return `shard ${shard} (${where}) may hold data that was removed ${age} ago${why}`;
  });
  const steps = new Set(overdue.flatMap(({ reasons }) => reasons.flatMap((reason) => REASONS[reason][1] ?? [])));
  // A limit of the platform also keeps the health check from being recorded, and objects from answering.
  return warn(name, findings.join("; "), limitAdvice(replicasOf(shards)) ?? [...steps, RUNBOOK].join("; "));
}
