// A shard client that notes the isolate's writes in OwnWrites. A refused write has changed nothing, and is not noted. A
// failed condition is noted, because the caller's next read must show why it has failed.

import { isSystemKey, namespaceOf } from "../../common/keys/keyspace.ts";
import { type KeyMutation, operationsOf } from "../../durable/wire/commands.ts";
import type { ServedBy } from "../../durable/wire/protocol.ts";
import type { BatchOperation, ShardClient } from "../shards/operations.ts";
import type { NearReadsDeps } from "./near-reads.ts";
import { SUBJECTS } from "./own-writes.ts";

type Deps = Pick<NearReadsDeps, "ownWrites" | "topology" | "deadlineMs">;

/** The subjects of a write by their outcome. `from`: where the applied ones are in the logs, if that is known. */
interface Effects {
  readonly applied?: readonly number[];
  readonly unknown?: readonly number[];
  readonly from?: readonly ServedBy[];
}

export function withNotedWrites(client: ShardClient, deps: Deps): ShardClient {
  return {
    ...client,
    write(mutation, options) {
      const subjects = subjectsOf(mutation);
      const send = () => client.write(mutation, options);
      return noted(deps, subjects, send, (result) => {
        if (result.status !== "ok") return result.status === "unknown" ? { unknown: subjects } : {};
        // Race: a transaction is acknowledged before its shards have applied it, so no position covers it.
        return { applied: subjects, from: mutation.kind === "transaction" ? [] : [result.from] };
      });
    },
    batch(operations, options) {
      const subjects = operations.map(subjectsOf);
      const send = () => client.batch(operations, options);
      return noted(deps, subjects.flat(), send, ({ items, from }) => {
        const endedAs = (...kinds: string[]) =>
          items.flatMap((item, at) => ("kind" in item && kinds.includes(item.kind) ? (subjects[at] ?? []) : []));
        return { applied: endedAs("outcome", "left_out"), unknown: endedAs("unknown"), from };
      });
    },
    purge(scopes, ...rest) {
      const subjects = scopes.flatMap(({ kind, namespace }) => (kind === "locks" ? [] : [SUBJECTS.purge(namespace)]));
      const send = () => client.purge(scopes, ...rest);
      return noted(deps, subjects, send, (shards) => {
        if (shards.some(({ result }) => result.status === "unknown")) return { unknown: subjects };
        // A shard that has refused may have applied an earlier round of the purge.
        return {
          applied: subjects,
          from: shards.flatMap(({ result }) => (result.status === "ok" ? [result.from] : [])),
        };
      });
    },
  };
}

async function noted<Result>(
  { ownWrites, topology, deadlineMs }: Deps,
  subjects: readonly number[],
  send: () => Promise<Result>,
  effectsOf: (result: Result) => Effects,
): Promise<Result> {
  if (subjects.length === 0) return send();
  const { view } = topology;
  const pending = ownWrites.begin(subjects, 2 * deadlineMs);
  let effects: Effects = { unknown: subjects };
  try {
    const result = await send();
    effects = effectsOf(result);
    return result;
  } finally {
    const { applied = [], unknown = [], from = [] } = effects;
    // Race: a slot has moved between two of the shards, so the position in its former owner proves nothing.
    const places = from.length === 1 || topology.view === view ? from : [];
    const indexes = Object.fromEntries(places.map(({ shard, index }) => [shard, index]));
    const endedMs = ownWrites.clock.tick();
    ownWrites.end(pending);
    ownWrites.note(applied, { endedMs, position: { view: ownWrites.idOf(topology.view), indexes } }, pending.startedMs);
    // Race: the shard applies the write after the edge has given up, and after a read has fetched the old value.
    ownWrites.note(unknown, { endedMs: endedMs + deadlineMs });
  }
}

function subjectsOf(operation: KeyMutation | BatchOperation): readonly number[] {
  const targets =
    operation.kind === "transaction"
      ? [...operation.compare, ...operationsOf(operation).filter(changesValue)]
      : [operation].filter(changesValue);
  return targets.flatMap(({ key }) =>
    isSystemKey(key) ? [] : [SUBJECTS.key(key), SUBJECTS.listing(namespaceOf(key))],
  );
}

/** Recording an access is part of a read, and only makes a value live longer. */
function changesValue({ kind, isAccess }: { readonly kind: string; readonly isAccess?: boolean | undefined }): boolean {
  return kind !== "get" && kind !== "stage" && kind !== "release_fill" && isAccess !== true;
}
