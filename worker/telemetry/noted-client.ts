// Notes which shards a request asks, so that `slow_request` can name them even if none has answered.

import type { BatchAnswer, ShardClient } from "../shards/operations.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import type { RequestNote } from "./edge-telemetry.ts";

interface NotedClientDeps {
  readonly topology: TopologyHolder;
  now(): number;
}

export function notedClient(client: ShardClient, deps: NotedClientDeps, note: RequestNote): ShardClient {
  const ownerOf = ({ slot }: { readonly slot: number }) => deps.topology.view.ownerOf(slot);
  const noteShard = ({ shard }: { readonly shard: number }) => {
    note.askedMs ??= deps.now();
    note.shards.add(shard);
  };
  const noteSlot = (target: { readonly slot: number }) => noteShard(ownerOf(target));
  const noteEveryShard = () => deps.topology.view.topology.shards.forEach(noteShard);
  return {
    ...client,
    read(read) {
      noteSlot(read);
      return client.read(read);
    },
    write(mutation, options) {
      noteSlot(mutation);
      return client.write(mutation, options);
    },
    fill(options) {
      noteSlot(options);
      if (options.waitMs > 0) note.awaitedKey = options.key;
      return client.fill(options);
    },
    batch(operations, options) {
      operations.forEach(noteSlot);
      const answer = client.batch(operations, options);
      const noteFailure = ({ items }: BatchAnswer) => {
        const failed = operations[items.findIndex((item) => item.kind === undefined)];
        if (failed !== undefined) note.failedShard = ownerOf(failed).shard;
      };
      // The caller handles a rejection.
      answer.then(noteFailure).catch(() => undefined);
      return answer;
    },
    purge(...args) {
      noteEveryShard();
      return client.purge(...args);
    },
    scan(query) {
      noteEveryShard();
      return client.scan(query);
    },
    count(query) {
      noteEveryShard();
      return client.count(query);
    },
  };
}
