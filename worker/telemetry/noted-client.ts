// Notes which shards a request asks, so that `slow_request` can name them even if none has answered.

import type { ShardClient } from "../shards/operations.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import type { RequestNote } from "./edge-telemetry.ts";

export function notedClient(client: ShardClient, topology: TopologyHolder, note: RequestNote): ShardClient {
  const noteSlot = ({ slot }: { readonly slot: number }) => note.shards.add(topology.view.ownerOf(slot).shard);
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
      return client.batch(operations, options);
    },
    purge(...args) {
      noteEveryShard(note, topology);
      return client.purge(...args);
    },
    scan(query) {
      noteEveryShard(note, topology);
      return client.scan(query);
    },
    count(query) {
      noteEveryShard(note, topology);
      return client.count(query);
    },
  };
}

function noteEveryShard(note: RequestNote, topology: TopologyHolder): void {
  for (const { shard } of topology.view.topology.shards) note.shards.add(shard);
}
