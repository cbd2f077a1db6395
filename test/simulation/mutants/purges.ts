// Mutants of purges and fill leases.

import type { Mutant } from "./mutate.ts";

export const PURGES: readonly Mutant[] = [
  {
    name: "fill-token-not-checked",
    mistake: "a fill is stored without checking its lease token",
    file: "durable/store/commands/put.ts",
    find: "if (work.shardMetadata.isFillValid(mutation, allTags, fillRevision(fillToken, work.revision))) return undefined;",
    replace: "if (fillToken > 0) return undefined;",
  },
  {
    name: "fill-outlives-purge",
    mistake: "a fill lease survives a purge",
    file: "durable/store/state/shard-metadata.ts",
    find: "return tags === undefined ? this.#newestPurge() <= since : !this.#isPurgedSince({ slot, key }, tags, since);",
    replace: "return true;",
  },
  {
    name: "fill-outlives-deletion",
    mistake: "deleting a missing key does not revoke its fill lease",
    file: "durable/store/commands/delete.ts",
    find: "work.noteChange(mutation.key, work.nextVersion());",
    replace: "if (work.nextVersion() > 0 && current !== undefined) work.noteChange(mutation.key, work.nextVersion());",
  },
  {
    name: "lease-misses-write",
    mistake: "the leader advances the revision of a fill past a write of its key",
    file: "durable/shard/commit/commit-pipeline.ts",
    find: "this.#deps.fills.applied();",
    replace: "",
  },
  {
    name: "lease-misses-new-tag",
    mistake: "the leader advances the revision of a fill past a purge of a tag that only the loaded value has",
    file: "durable/shard/mechanisms/fill-leases.ts",
    find: "lease.isPurged ? token : this.#tokenNow()",
    replace: "this.#tokenNow()",
    deployment: { workloads: ["loads"], faults: [] },
  },
  {
    name: "fill-passes-open-entries",
    mistake: "the log does not check a fill that the leader has checked against its applied entries",
    file: "durable/shard/mechanisms/fill-leases.ts",
    find: "return admitted(lease.isPurged ? token : this.#tokenNow(), lease.tags);",
    replace:
      "return lease.isPurged ? admitted(token, lease.tags) : { mutation: { ...mutation, fillToken: undefined } };",
  },
  {
    name: "other-keys-refuse-fill",
    mistake: "the log checks the whole load, so applied writes of other keys refuse its value",
    file: "durable/shard/mechanisms/fill-leases.ts",
    find: "lease.isPurged ? token : this.#tokenNow()",
    replace: "token",
  },
  {
    name: "other-keys-end-lease",
    mistake: "applied writes of other keys end a fill lease",
    file: "durable/shard/mechanisms/fill-leases.ts",
    find: "return shardMetadata.isUnpurgedSince(",
    replace: "return shardMetadata.isFillValid(",
    deployment: { workloads: ["loads"], faults: [] },
  },
  {
    name: "purges-forgotten-at-restart",
    mistake: "tag and prefix purges are lost in a restart",
    file: "durable/store/state/shard-metadata.ts",
    find: "if (!isSlotMetadata(record) && !isTransactionMetadata(record)) this.#set(record);",
    replace: 'if (record.kind === "namespace") this.#set(record);',
  },
  {
    name: "purge-with-wrong-epoch",
    mistake: "a purge carries the edge's newest epoch instead of the one that selected its shards",
    file: "worker/shards/client/shard-requests.ts",
    find: "...header(address, { ...route, epoch: view.epoch },",
    replace: "...header(address, { ...route, epoch: this.#deps.topology.view.epoch },",
    workload: "slow_purges",
  },
  {
    name: "purge-from-stale-edge",
    mistake: "a source shard accepts a purge from an edge that does not know about its moves",
    file: "durable/shard/writes/purge-path.ts",
    find: "if (isOutdated) return ownership.wrongOwner();",
    replace: "",
    workload: "slow_purges",
  },
];
