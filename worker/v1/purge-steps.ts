// The steps of a purge in all its homes. Platform-free.
//
// Shards apply a purge at different times. In between, a page whose shard is purged could be loaded from a value whose
// shard is not, and would keep the old data for its whole lifetime. So a purge has two steps:
//
//   1. Each shard purges, and raises a barrier against the fills in the scope (durable/shard/mechanisms/purge-barriers.ts).
//   2. Once all shards of all homes have confirmed, each lifts its barrier, and says whether that has lasted.
//
// If one has not, such a page may be stored. Both steps then run again, up to three times. They spare kept values, because those
// may have been written since. With a single shard, the call that completes step 1 also does step 2.
//
// Invariant: a purge is whole only if a barrier has covered each of its keys and scopes, from its purge until all were purged.

import { withoutUnchanged } from "../../common/http/problem.ts";
import { isPageKey } from "../../common/http/response-keys.ts";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import { BARRIER_WAIT_MS } from "../../common/keys/limits.ts";
import type { PurgeScope, PurgeStep } from "../../durable/wire/commands.ts";
import type { BatchMutation } from "../../durable/wire/protocol.ts";
import { targetIn } from "../http/key-target.ts";
import { PURGE_URGENCY } from "../http/priority.ts";
import { problemOfRefusal } from "../router/replies.ts";
import type { BatchAnswer, Operations, PurgeOptions, ShardPurge } from "../shards/operations.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import { problemOfOutcome } from "./kv/outcomes.ts";
import { resultOfItem } from "./schemas/results.ts";

/**
 * How long the barriers of each attempt may refuse fills. The first give way soon, so that a purge that is cut short hardly stops caching.
 * The later ones outlast the deadline of a call.
 */
const BARRIERS_MS = [BARRIER_WAIT_MS, 6_000, 6_000, 6_000];
const UNSTEADY = { status: "unavailable", detail: "leaders or slots have changed during each attempt of the purge" };

export interface Purge {
  /** The same in all retries of the request. */
  readonly id: string;
  /** Whether the id serves only those retries, because the application has not chosen it. */
  readonly isForRetries?: boolean | undefined;
  readonly namespace: string;
  /** Neither list has duplicates. */
  readonly keys: readonly string[];
  readonly scopes: readonly PurgeScope[];
  readonly isSoft: boolean;
}

export interface PurgedHome {
  readonly client: Pick<Operations, "batch" | "purge" | "liftBarrier">;
  readonly topology: Pick<TopologyHolder, "view">;
}

/** `status` is `done`, or the slug of what went wrong. */
interface Report {
  readonly status: string;
  readonly detail?: string | undefined;
}

/** The result of a purge in one home. */
export interface HomeReport {
  /** The reason for each key and shard that has failed because of lost storage. */
  readonly lost: readonly string[];
  /** For each key and shard: the limit of the platform that has refused its call, if any. */
  readonly limits: readonly (string | undefined)[];
  readonly shards: readonly (Report & { readonly shard: number })[];
  readonly failedKeys: readonly (Report & { readonly key: string })[];
}

/** What the shards of one home have answered. */
interface Answers {
  readonly byKey: BatchAnswer | undefined;
  readonly byShard: readonly ShardPurge[];
}

export function isWhole({ shards, failedKeys }: HomeReport): boolean {
  return failedKeys.length === 0 && shards.every(({ status }) => status === "done");
}

/** Returns a report for each of the homes, in their order. */
export async function purgeHomes(homes: readonly PurgedHome[], purge: Purge): Promise<readonly HomeReport[]> {
  let reports: readonly HomeReport[] = [];
  for (const [at, forMs] of BARRIERS_MS.entries()) {
    const id = at === 0 ? purge.id : crypto.randomUUID();
    const scopes = at === 0 ? purge.scopes : loadedScopes(purge);
    const attempt = await attemptPurge(
      homes,
      { ...purge, id, scopes },
      { barrier: { id, forMs }, sparesKept: at > 0 || undefined },
    );
    reports = attempt.reports;
    if (attempt.hasLasted || !reports.every(isWhole)) return reports;
  }
  return reports.map((report) => ({ ...report, shards: report.shards.map(({ shard }) => ({ shard, ...UNSTEADY })) }));
}

/** Leaves out locks and rate limits, which no fill loads. */
function loadedScopes({ scopes }: Purge): readonly PurgeScope[] {
  return scopes.filter(({ kind }) => kind !== "locks");
}

/** Runs both steps once. `hasLasted`: no fill can have stored a value that was built from a purged one. */
async function attemptPurge(
  homes: readonly PurgedHome[],
  purge: Purge,
  step: PurgeStep,
): Promise<{ readonly reports: readonly HomeReport[]; readonly hasLasted: boolean }> {
  const { id, namespace, keys } = purge;
  const scopes = loadedScopes(purge).length;
  const items = keys.length + scopes;
  // The proxy's pages come from the origin, and never from each other. A single key has no other value in its scope.
  const isFlat = namespace === PROXY_NAMESPACE || items === 0 || (homes.length === 1 && items === 1 && scopes === 0);
  const shard = isFlat ? undefined : soleShardOf(homes, purge);
  const lift = shard === undefined ? undefined : { id, shards: [shard], itemsMin: items };
  // One shard purges a single scope at once, and so needs no barrier.
  const ifSole = lift && (items === 1 ? { barrier: undefined } : { lift });
  const purged = await Promise.all(
    homes.map(async ({ client }) => {
      const answers = await send(client, purge, isFlat ? {} : step, ifSole);
      return { client, answers, report: reportOf(keys, answers) };
    }),
  );
  const reports = purged.map(({ report }) => report);
  if (isFlat || !reports.every(isWhole)) return { reports, hasLasted: isFlat };
  // Counts the shards again, because the edge's topology may have been outdated.
  const isDone = ({ answers, report }: (typeof purged)[number]) =>
    report.shards.length === 1 && (items === 1 || liftedIn(answers).includes(items));
  if (ifSole !== undefined && purged.every(isDone)) return { reports, hasLasted: true };
  const lifts = await Promise.all(
    purged.map(async ({ client, answers, report }) => {
      const byShard = await client.liftBarrier({ id, shards: report.shards.map((one) => one.shard) });
      const lifted = { byKey: undefined, byShard };
      const expected = keys.length + scopes * answers.byShard.length;
      return { report: reportOf([], lifted), hasLasted: liftedIn(lifted).reduce((sum, one) => sum + one) === expected };
    }),
  );
  return { reports: lifts.map(({ report }) => report), hasLasted: lifts.every(({ hasLasted }) => hasLasted) };
}

/** Returns the shard that has everything that the purge concerns, by the edge's topology, or undefined if there are several. */
function soleShardOf([home, other]: readonly PurgedHome[], { namespace, keys, scopes }: Purge): number | undefined {
  if (home === undefined || other !== undefined) return undefined;
  const { view } = home.topology;
  const shards = scopes.length > 0 ? view.shards : keys.map((key) => view.ownerOf(targetIn(namespace, key).slot));
  const [first, second] = new Set(shards.map(({ shard }) => shard));
  return second === undefined ? first : undefined;
}

/** Step 1 in one home. */
async function send(
  client: PurgedHome["client"],
  { id, isForRetries, namespace, keys, scopes, isSoft }: Purge,
  step: PurgeStep,
  ifSole: PurgeOptions["ifSole"],
): Promise<Answers> {
  const idempotency = { id, fingerprint: "purge", ...(isForRetries === true && { retention: "retries" as const }) };
  const operations = keys.map((key): BatchMutation => {
    // Each key gets an idempotency key. Otherwise a delayed attempt could arrive after its retry was acknowledged, and
    // purge a value that was written since.
    const target = { ...targetIn(namespace, key), idempotency, ...step };
    // Even a soft purge deletes a page's key. That key holds the index of the page's variants, and a stale index would
    // still lead to fresh variants. A soft purge of their prefix would need a range tombstone for each page in every
    // shard.
    return isSoft && !isPageKey(key) ? { kind: "touch", ...target, softens: true } : { kind: "delete", ...target };
  });
  const [byKey, byShard] = await Promise.all([
    operations.length === 0
      ? undefined
      : client.batch(operations, { level: "strong", urgency: PURGE_URGENCY, lift: ifSole?.lift }),
    scopes.length === 0 ? [] : client.purge(scopes, isSoft, { id, ...step, ifSole }),
  ]);
  return { byKey, byShard };
}

/** Returns what each call has lifted. */
function liftedIn({ byKey, byShard }: Answers): readonly number[] {
  return [byKey?.lifted ?? 0, ...byShard.map(({ result }) => (result.status === "ok" && result.lifted) || 0)];
}

function reportOf(keys: readonly string[], { byKey, byShard }: Answers): HomeReport {
  const failedKeys = keys.flatMap((key, at) => {
    const item = byKey?.items[at];
    if (item === undefined) return [];
    const { problem: status, detail = "" } = resultOfItem(item);
    // A missing key needs no purge. If a caller was loading it, the purge has ended that caller's fill lease.
    return status === undefined || status === "not-found" ? [] : [{ key, status, detail: withoutUnchanged(detail) }];
  });
  const reports = new Map((byKey?.from ?? []).map(({ shard }): [number, Report] => [shard, { status: "done" }]));
  for (const { shard, result } of byShard) reports.set(shard, reportOfShard(result));
  const results = [...(byKey?.items ?? []), ...byShard.map(({ result }) => result)];
  return {
    limits: results.map((result) => ("isPlatformLimit" in result ? result.reason : undefined)),
    lost: results.flatMap((result) => ("isLost" in result ? [result.reason] : [])),
    shards: [...reports]
      .map(([shard, report]) => ({ shard, ...report }))
      .sort((left, right) => left.shard - right.shard),
    failedKeys,
  };
}

function reportOfShard(result: ShardPurge["result"]): Report {
  if (result.status === "unknown") return { status: "unknown-outcome", detail: result.reason };
  const found =
    result.status === "ok" ? result.outcomes.map(problemOfOutcome).find(Boolean)?.problem : problemOfRefusal(result);
  return found === undefined ? { status: "done" } : { status: found.slug, detail: withoutUnchanged(found.detail) };
}
