// The near cache: a shard client that serves reads below `strong` where the Worker runs, and makes them include the
// isolate's own writes. serving.ts has the rule, and docs/understand/near-cache.md explains it.

import { isSystemKey, namespaceOf } from "../../common/keys/keyspace.ts";
import type { Freshness } from "../../durable/wire/protocol.ts";
import { SHARD_CLIENT_DEFAULTS } from "../shards/client/shard-client.ts";
import type { FillOptions, FillResult, ShardClient } from "../shards/operations.ts";
import { hasFreshValue } from "../shards/shard-answers.ts";
import { readBatch } from "./near-batch.ts";
import { NearReads, type NearReadsDeps } from "./near-reads.ts";
import { withNotedWrites } from "./noted-writes.ts";
import { OwnWrites, SUBJECTS } from "./own-writes.ts";
import { hasLapsed, tightenedMs, writtenMs } from "./serving.ts";

export interface NearClientDeps extends Omit<NearReadsDeps, "ownWrites" | "deadlineMs"> {
  /** The isolate's writes to this cluster, if several clients make them. Absent: this client makes all. */
  readonly ownWrites?: OwnWrites | undefined;
  /** The deadline of the wrapped client. Absent: its default. */
  readonly deadlineMs?: number | undefined;
}

export function createNearClient(uncached: ShardClient, given: NearClientDeps): ShardClient {
  const { topology, ownWrites = new OwnWrites(given.now), deadlineMs = SHARD_CLIENT_DEFAULTS.deadlineMs } = given;
  const deps = { ...given, ownWrites, deadlineMs };
  const client = withNotedWrites(uncached, deps);
  const reads = new NearReads(client, deps);
  const listing = <Query extends Freshness & { readonly namespace: string }>(query: Query) =>
    afterOwnWrites(ownWrites, query, [SUBJECTS.listing(query.namespace), SUBJECTS.purge(query.namespace)]);
  return {
    ...client,
    read: (read) => (read.level === "strong" || isSystemKey(read.key) ? client.read(read) : reads.read(read)),
    fill: (options) => fill(client, reads, ownWrites, options),
    batch(operations, options) {
      if (options.level === "strong") return client.batch(operations, options);
      const gets = operations.filter(({ kind, key }) => kind === "get" && !isSystemKey(key));
      if (gets.length === operations.length) return readBatch({ client, reads, topology, ownWrites }, gets, options);
      const subjects = gets.flatMap(({ key }) => [SUBJECTS.key(key), SUBJECTS.purge(namespaceOf(key))]);
      return client.batch(operations, afterOwnWrites(ownWrites, options, subjects));
    },
    scan: (query) => client.scan(listing(query)),
    count: (query) => client.count(listing(query)),
  };
}

/** Reads at the fill's level, and asks the leader only if that finds no fresh value. */
async function fill(client: ShardClient, reads: NearReads, own: OwnWrites, options: FillOptions): Promise<FillResult> {
  const { slot, key, level = "strong", boundMs, urgency, isEarly } = options;
  const read = { slot, key, level, boundMs, urgency };
  if (level !== "strong" && !isEarly && !reads.hasLapsed(read)) {
    const found = await reads.read(read);
    if (found.status !== "ok" || hasFreshValue(found)) return found;
  }
  const result = await client.fill(options);
  const known = reads.store.peek(key);
  if (known === undefined || result.status !== "ok" || !hasFreshValue(result)) return result;
  const isReplaced = (result.entry?.version ?? 0) > (known.answer.entry?.version ?? 0);
  // Race: another isolate has stored the value. The old entry would send every fill within its bound to the leader.
  if (isReplaced || !hasFreshValue(known.answer) || hasLapsed(known, own.clock.now())) {
    reads.store.delete(key);
    own.note([SUBJECTS.key(key)], { endedMs: own.clock.tick() });
  }
  return result;
}

/** Strengthens the level of a read that bypasses the near cache, so that it includes the own writes of `subjects`. */
function afterOwnWrites<Options extends Freshness>(own: OwnWrites, options: Options, subjects: readonly number[]) {
  const startedMs = own.clock.now();
  const agoMs = startedMs - writtenMs({ startedMs, writes: subjects.map((subject) => own.of(subject)) });
  if (options.level === "strong" || !Number.isFinite(agoMs)) return options;
  const boundMs = tightenedMs(options, agoMs);
  const freshness: Freshness = boundMs === 0 ? { level: "strong", boundMs: undefined } : { level: "bounded", boundMs };
  return { ...options, ...freshness };
}
