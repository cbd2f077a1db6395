// `halo place`: moves each shard's voters into distinct data centres that are near each other. It replaces one voter at a
// time, like `halo home move`, so each shard keeps its majority and requests continue.

import { setTimeout as sleep } from "node:timers/promises";
import { settled } from "../../../client/errors.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { type ClusterView, transferReplySchema } from "../../../worker/admin/admin-schemas.ts";
import { CliError, EXIT } from "../exit.ts";
import { tally } from "../selftest/estimates.ts";
import type { Session } from "../session.ts";
import { waitUntilSettled } from "../settle.ts";
import { plural } from "../terminal/units.ts";
import { shardNames } from "../view.ts";
import { CANDIDATES_DEFAULT, dataCentreOfMajority } from "./choice.ts";
import { type LocatedObject, type Placement, type ShardPlan, Survey } from "./survey.ts";

const TRANSFER_ATTEMPTS = 10;
const TRANSFER_PAUSE_MS = 500;

export interface PlaceOptions {
  readonly candidates?: number;
  readonly dryRun?: boolean;
}

export async function place(session: Session, options: PlaceOptions): Promise<void> {
  try {
    await planAndApply(session, options);
  } catch (error) {
    if (!session.signal.aborted) throw error;
    throw new CliError(
      EXIT.interrupted,
      "interrupted: a replacement that has begun continues; run the command again for the rest",
    );
  }
}

async function planAndApply(
  session: Session,
  { candidates = CANDIDATES_DEFAULT, dryRun = false }: PlaceOptions,
): Promise<void> {
  const { out, signal } = session;
  const admin = await session.admin();
  const view = await admin.cluster({ signal });
  assertHealthy(view);
  const survey = new Survey(admin, signal);
  const plans: ShardPlan[] = [];
  for (const shard of view.shards.filter(({ replicas }) => replicas.length > 1)) {
    out.note(`shard ${shard.shard}: locating ${plural(candidates * shard.replicas.length, "candidate")}`);
    plans.push(await survey.plan(view, shard, candidates));
  }
  if (!out.isJson) printPlans(session, plans, survey.roundTrips);
  const total = plans.flatMap(replacementsOf).length;
  if (total > 0 && !dryRun) {
    await session.confirm(`Replace ${plural(total, "replica")}?`);
    for (const plan of plans) await apply(session, survey, plan);
  }
  const shared = plans.filter(({ after }) => dataCentreOfMajority(dataCentresOf(after)) !== undefined);
  if (shared.length > 0) {
    out.note(
      `too few data centres were found for ${shardNames(shared)}: try more --candidates, or \`home move --spread\``,
    );
    session.exitCode = EXIT.failed;
  }
  if (out.isJson) return out.json({ dryRun, replacements: total, roundTripsMs: survey.roundTrips, shards: plans });
  if (plans.length === 0) return out.line("nothing to place: each shard has one voter");
  if (total === 0) return out.line("nothing to change: no candidate improves the placement");
  out.note(dryRun ? "nothing was changed" : "done; the next health checks delete the data of the replaced objects");
}

/** A replacement needs a majority, and a shard makes one change at a time. */
function assertHealthy({ underReplicated }: ClusterView): void {
  if (underReplicated.length === 0) return;
  const advice = "wait until `npx halo-cache status` shows all of them, or replace the failed ones";
  throw new CliError(EXIT.unavailable, `voters of ${shardNames(underReplicated)} are missing: ${advice}`);
}

async function apply(session: Session, survey: Survey, plan: ShardPlan): Promise<void> {
  const { out, signal } = session;
  const { shard } = plan;
  const replacements = replacementsOf(plan);
  const [first] = plan.after.voters;
  if (first === undefined || replacements.length === 0) return;
  const admin = await session.admin();
  // The preferred leader comes last, so that writes wait for few changes of leaders.
  for (const candidate of replacements.toReversed()) {
    const { name, replica, region, generation, dataCentre } = candidate;
    // Race: the platform does not promise where an object without data starts after it has left memory.
    const [now] = await survey.locate([candidate]);
    if (now?.dataCentre !== dataCentre)
      throw new CliError(EXIT.failed, `${name} has left ${dataCentre}: run the command again`);
    if (!out.isJson) out.line(`shard ${shard}, replica ${replica}: moving to ${dataCentre}`);
    // Race: the health check or an operator has replaced this replica meanwhile. The cluster then refuses the candidate.
    const change = {
      kind: "replace_replica",
      shard,
      replica,
      region: region as Region,
      candidate: generation,
    } as const;
    const { epoch } = await admin.change(change, { isDryRun: false, signal });
    await waitUntilSettled(session, { epoch, until: "replicas", total: 1, only: name });
  }
  if (!(await transferLeadership(session, shard, first)))
    out.note(`shard ${shard}: replica ${first.replica} does not lead yet, so writes may be slower than planned`);
}

/**
 * Returns whether `to` leads. Race: the object that it has replaced may still lead. That has the same replica number, so
 * the transfer succeeds without effect.
 */
async function transferLeadership(session: Session, shard: number, to: LocatedObject): Promise<boolean> {
  const { signal } = session;
  const admin = await session.admin();
  for (let attempt = 0; attempt < TRANSFER_ATTEMPTS; attempt++) {
    await settled(
      admin.post(`/admin/v1/shards/${shard}/transfer`, { to: to.replica }, transferReplySchema, { signal }),
    );
    if ((await admin.cluster({ signal })).shards.some(({ leader }) => leader === to.name)) return true;
    await sleep(TRANSFER_PAUSE_MS, undefined, { signal });
  }
  return false;
}

function replacementsOf({ before, after }: ShardPlan): readonly LocatedObject[] {
  return after.voters.filter((voter) => !before.voters.includes(voter));
}

function dataCentresOf({ voters }: Placement): readonly string[] {
  return voters.map(({ dataCentre }) => dataCentre);
}

function printPlans({ out }: Session, plans: readonly ShardPlan[], roundTrips: Survey["roundTrips"]): void {
  if (plans.length === 0) return;
  const listed = (counts: Survey["roundTrips"]) =>
    Object.entries(counts)
      .map((pair) => pair.join(" "))
      .sort()
      .join(", ");
  out.pairs([
    ["candidates", listed(tally(plans.flatMap(({ candidates }) => candidates)))],
    ["round trips, ms", listed(roundTrips)],
  ]);
  out.line();
  out.table(
    [{ title: "SHARD" }, { title: "NOW" }, { title: "PLANNED" }, { title: "ROUND TRIP OF A COMMIT" }],
    plans.map(({ shard, before, after }) => [
      shard,
      dataCentresOf(before).join(" "),
      dataCentresOf(after).join(" "),
      `${Math.round(before.quorumMs)} → ${Math.round(after.quorumMs)} ms`,
    ]),
  );
}
