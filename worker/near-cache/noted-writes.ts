// A shard client that notes the isolate's writes in OwnWrites. A refused write has changed nothing, and is not noted. A
// failed condition is noted, because the caller's next read must show why it has failed.

import { isSystemKey, namespaceOf } from "../../common/keys/keyspace.ts";
import { formsOf, isFailure, type KeyMutation, operationsOf, targetsOf } from "../../durable/wire/commands.ts";
import type { ServedBy } from "../../durable/wire/protocol.ts";
import type { BatchOperation, BatchResultItem, ShardClient, WriteOptions, WriteResult } from "../shards/operations.ts";
import type { NearReadsDeps } from "./near-reads.ts";
import type { NearStore } from "./near-store.ts";
import { entryOf } from "./serving.ts";
import { SUBJECTS } from "./write-table.ts";

/** The largest value that its writer keeps. Most written values are never read at a weaker level. */
const WRITTEN_VALUE_BYTES_MAX = 64 * 1024;

type Deps = Pick<NearReadsDeps, "ownWrites" | "topology" | "deadlineMs"> & { readonly store: NearStore };

/** The subjects of a write by their outcome. */
interface Effects {
  readonly applied?: readonly number[];
  /** The subjects that are unchanged, but about which the reply has told the caller something. */
  readonly compared?: readonly number[];
  readonly unknown?: readonly number[];
  /** The positions in the logs of all present owners of the keys. Undefined: they are not known. */
  readonly from?: readonly ServedBy[] | undefined;
}

export function withNotedWrites(client: ShardClient, deps: Deps): ShardClient {
  const { topology } = deps;
  return {
    ...client,
    write: (mutation, options) => write(client, deps, mutation, options),
    batch(operations, options) {
      const { view } = topology;
      const subjects = operations.map(subjectsOf);
      const send = () => client.batch(operations, options);
      return noted(deps, subjects.flat(), send, ({ items, from }) => {
        const of = (effect: keyof Effects) =>
          items.flatMap((item, at) => (effectOf(item) === effect ? (subjects[at] ?? []) : []));
        // Drops the log positions if the topology has changed. A slot may have moved between two of the shards, and a
        // position in its former owner would prove nothing.
        const places = topology.view === view ? from : undefined;
        return { applied: of("applied"), compared: of("compared"), unknown: of("unknown"), from: places };
      });
    },
    purge(scopes, ...rest) {
      const { view } = topology;
      const subjects = scopes.flatMap((scope) => {
        if (scope.kind === "locks") return [];
        const tags = scope.kind === "tag" ? formsOf(scope) : [undefined];
        return [SUBJECTS.purge(scope.namespace), ...tags.map((tag) => SUBJECTS.scope(scope.namespace, tag))];
      });
      const send = () => client.purge(scopes, ...rest);
      return noted(deps, subjects, send, (shards) => {
        const from = shards.flatMap(({ result }) => (result.status === "ok" ? [result.from] : []));
        // A shard that has refused may have applied an earlier round of the purge.
        if (from.length < shards.length) return { unknown: subjects };
        return { applied: subjects, from: topology.view === view ? from : undefined };
      });
    },
  };
}

/**
 * Sends and notes a write. It also keeps the written row, so that a read of the key needs no leader. That row serves a
 * read only together with a replica's answer.
 */
async function write(client: ShardClient, deps: Deps, mutation: KeyMutation, options: WriteOptions | undefined) {
  const { ownWrites, store, topology } = deps;
  const changed = subjectsOf(mutation);
  const compared = mutation.kind === "transaction" ? mutation.compare.flatMap(subjectsOfKey) : [];
  const sent = mutation.kind === "put" ? mutation.value : undefined;
  const wantsRow =
    changed.length > 0 && mutation.kind !== "transaction" && (sent?.length ?? 0) <= WRITTEN_VALUE_BYTES_MAX;
  const startedMs = ownWrites.clock.now();
  const send = () => client.write(mutation, wantsRow ? { ...options, wantsRow } : options);
  const result: WriteResult = await noted(deps, [...changed, ...compared], send, (reply) => {
    if (reply.status !== "ok") return reply.status === "unknown" ? { unknown: changed } : {};
    // The reply's log position counts only if its shard owns all keys. A transaction is acknowledged before its other
    // shards have applied it, so no position would cover those.
    const targets = mutation.kind === "transaction" ? targetsOf(mutation) : [mutation];
    const isPlaced = targets.every(({ slot }) => topology.view.ownerOf(slot).shard === reply.from.shard);
    const from = isPlaced ? [reply.from] : undefined;
    return isFailure(reply.outcome)
      ? { compared: [...changed, ...compared], from }
      : { applied: changed, compared, from };
  });
  if (result.status !== "ok" || result.row === undefined) return result;
  const { row, ...rest } = result;
  const isSent = rest.outcome.kind === "stored" && rest.outcome.version === row.entry?.version;
  const entry = row.entry && { ...row.entry, value: row.entry.value ?? (isSent ? sent : undefined) };
  const kept = entryOf({ ...row, entry, status: "ok", level: "strong", clockMs: rest.clockMs }, startedMs);
  // Dates the row from the end of the write. Otherwise the late reply to a read that began during the write would
  // replace the row.
  const times = { startedMs: ownWrites.clock.now(), ownMs: startedMs };
  store.keep(mutation.key, { ...kept, ...times, view: ownWrites.idOf(topology.view) }, false);
  return rest;
}

async function noted<Result>(
  { ownWrites, topology, deadlineMs }: Deps,
  subjects: readonly number[],
  send: () => Promise<Result>,
  effectsOf: (result: Result) => Effects,
): Promise<Result> {
  if (subjects.length === 0) return send();
  const pending = ownWrites.begin(subjects, 2 * deadlineMs);
  let effects: Effects = { unknown: subjects };
  try {
    const result = await send();
    effects = effectsOf(result);
    return result;
  } finally {
    const { applied = [], compared = [], unknown = [], from } = effects;
    const indexes = from && Object.fromEntries(from.map(({ shard, index }) => [shard, index]));
    const position = indexes && { view: ownWrites.idOf(topology.view), indexes, afterMs: Number.NEGATIVE_INFINITY };
    const endedMs = ownWrites.clock.tick();
    ownWrites.end(pending);
    ownWrites.acknowledged.note(applied, { endedMs, position }, pending.startedMs);
    ownWrites.possible.note(compared, { endedMs, position });
    // A write with an unknown outcome counts as ending one deadline later. The shard may apply it after the edge has
    // given up, and after a read has fetched the old value.
    ownWrites.possible.note(unknown, { endedMs: endedMs + deadlineMs });
  }
}

function effectOf(item: BatchResultItem): keyof Effects | undefined {
  if (item.kind === "outcome") return isFailure(item.outcome) ? "compared" : "applied";
  if (item.kind === "left_out") return "applied";
  return item.kind === "unknown" ? "unknown" : undefined;
}

function subjectsOf(operation: KeyMutation | BatchOperation): readonly number[] {
  const operations = operation.kind === "transaction" ? operationsOf(operation) : [operation];
  return operations.filter(changesValue).flatMap(subjectsOfKey);
}

function subjectsOfKey({ key }: { readonly key: string }): readonly number[] {
  return isSystemKey(key) ? [] : [SUBJECTS.key(key), SUBJECTS.listing(namespaceOf(key))];
}

/** Whether the operation counts as a write. Recording an access does not, because it only extends a lifetime. */
function changesValue({ kind, isAccess }: { readonly kind: string; readonly isAccess?: boolean | undefined }): boolean {
  return kind !== "get" && kind !== "stage" && kind !== "release_fill" && isAccess !== true;
}
