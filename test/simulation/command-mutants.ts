// Known mistakes of the data model's commands, each as a change of one snippet of production code (see mutate.ts).

import type { Mutant } from "./mutate.ts";

const PUT = "durable/store/commands/put.ts";
const STORE = "durable/store/store.ts";
const MARKS = "durable/store/marks.ts";
const LIMIT_PATH = "durable/shard/writes/limit-path.ts";
const SHARD_REQUESTS = "worker/shards/shard-requests.ts";

export const COMMANDS: readonly Mutant[] = [
  {
    name: "fill-token-not-checked",
    mistake: "a loaded value is stored whatever has happened to its key since",
    file: PUT,
    find: "if (work.shardMetadata.isLoadedInTime(mutation, allTags, fillRevision(fillToken, work.revision))) return undefined;",
    replace: "if (fillToken > 0) return undefined;",
  },
  {
    name: "fill-outlives-purge",
    mistake: "a right to load a value survives a purge",
    file: MARKS,
    find: "return tags === undefined ? this.#newestPurge() <= since : !this.isPurgedSince(key, tags, since);",
    replace: "return true;",
  },
  {
    name: "fill-outlives-deletion",
    mistake: "a deletion of nothing leaves the value alone that is being loaded",
    file: "durable/store/commands/delete.ts",
    find: "work.noteChange(mutation.key, work.nextVersion());",
    replace: "if (work.nextVersion() > 0 && current !== undefined) work.noteChange(mutation.key, work.nextVersion());",
  },
  {
    name: "changes-forgotten-at-restart",
    mistake: "a replica that restarts has forgotten which keys have changed",
    file: MARKS,
    find: "this.changes = new LastChanges(state?.changes);",
    replace: "this.changes = new LastChanges();",
  },
  {
    name: "purges-forgotten-at-restart",
    mistake: "a replica that restarts has forgotten what was purged by tag and by prefix",
    file: MARKS,
    find: "if (!isOfSlots(record) && !isOfTransactions(record)) this.#set(record);",
    replace: 'if (record.kind === "namespace") this.#set(record);',
  },
  {
    name: "purges-forgotten-too-early",
    mistake: "the housekeeper lets purges go that rows are left of",
    file: "durable/shard/maintenance/housekeeper.ts",
    find: '[{ kind: "forget_purges", revision: upTo }]',
    replace: '[{ kind: "forget_purges", revision }]',
  },
  {
    name: "increment-not-remembered",
    mistake: "the outcome of an increment is not kept under its idempotency key",
    file: STORE,
    find: "if (idempotency === undefined) return change(this, mutation, step);",
    replace: 'if (idempotency === undefined || mutation.kind === "increment") return change(this, mutation, step);',
  },
  {
    name: "batch-sent-again",
    mistake: "the edge sends a batch again whose fate is open, whether or not the store would know it again",
    file: SHARD_REQUESTS,
    find: "writePlan(mutations.every(hasIdempotency))",
    replace: "writePlan(mutations.length > 0 || mutations.every(hasIdempotency))",
    workload: "laggards",
  },
  {
    name: "refused-batch-told-as-failed",
    mistake:
      "of a batch that is sent again the last attempt's refusals are told, whatever an earlier one may have done",
    file: "worker/shards/call/shard-call.ts",
    find: "this.#finish(this.#mayBeDone ? (this.#plan.suspected?.(reply) ?? reply) : reply);",
    replace: "this.#finish(reply);",
    workload: "full",
  },
  {
    name: "transaction-in-parts",
    mistake: "what a transaction did before one of its operations failed stays",
    file: "durable/store/commands/transaction.ts",
    find: "if (outcome !== undefined) return",
    replace: "if (outcome !== undefined) draft.commit();\n    if (outcome !== undefined) return",
  },
  {
    name: "token-from-the-clock",
    mistake: "the version of a new entry, a lock's fencing token, is read off the clock",
    file: PUT,
    find: "version: work.nextVersion(),\n    value,\n    contentType,\n    createdMs: current",
    replace:
      "version: current === undefined ? (Math.floor(nowMs / 1_000) % 100_000) + work.nextVersion() * 0 : work.nextVersion(),\n" +
      "    value,\n    contentType,\n    createdMs: current",
  },
  {
    name: "touch-resurrects",
    mistake: "a touch gives an expired entry another life",
    file: "durable/store/commands/touch.ts",
    find: `const { present, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, current);
  if (refusal !== undefined) return refusal;
  // The purge is noted`,
    replace: `const { present } = targetOf(work, mutation);
  const current = present;
  const refusal = refusalOf(work, mutation, current);
  if (refusal !== undefined) return refusal;
  // The purge is noted`,
  },
  {
    name: "limit-answered-from-memory",
    mistake: "a request within its limit is allowed without an allowance in the log",
    file: LIMIT_PATH,
    find: "if (isAllowed && mutation.cost > 0) {",
    replace: "if (isAllowed && mutation.cost < 0) {",
  },
  {
    name: "allowance-granted-twice",
    mistake: "after a failover, the new leader grants again what the last one may have taken from its allowance",
    file: "durable/store/commands/limit.ts",
    find: "const foreign = ahead === 0 ? [] : [{ atMs: untilMs - 1, cost: ahead }];",
    replace: "const foreign = [];",
    workload: "limits",
  },
  {
    name: "settlement-forgets-takes",
    mistake: "the entry that settles an allowance does not list what was taken from it",
    file: LIMIT_PATH,
    find: "takes: encodeTakes(allowance.spent)",
    replace: "takes: encodeTakes([])",
    workload: "limits",
  },
  {
    name: "limits-share-a-row",
    mistake: "two rate limits under one name are counted in one row, and each drops what the other's window needs",
    file: "durable/store/commands/limit.ts",
    find: "const key = limitKey(mutation);",
    replace: "const { key } = mutation;",
  },
  {
    name: "window-slides-too-fast",
    mistake: "what a rate limit has let through leaves its window when half of it has passed",
    file: "durable/store/commands/limit.ts",
    find: "const takes = all.filter(({ atMs }) => atMs > nowMs - spanMs);",
    replace: "const takes = all.filter(({ atMs }) => atMs > nowMs - spanMs / 2);",
  },
  {
    name: "parts-not-counted",
    mistake: "a value is stored although parts of it have not arrived",
    file: PUT,
    find: "if (parts === undefined) return undefined;\n  let bytes = 0;",
    replace: "if (parts === undefined || parts.count > 0) return undefined;\n  let bytes = 0;",
  },
  {
    name: "part-told-as-gone-by-anyone",
    mistake: "a replica that has not got a part yet says that it is gone",
    file: "durable/shard/reads/read-path.ts",
    find: "if (found.bytes !== undefined) return found;",
    replace: "return found;",
    workload: "laggards",
  },
  {
    name: "scan-skips-at-page-end",
    mistake: "a page's cursor is the row behind it, which no page shows",
    file: "durable/shard/reads/scan-path.ts",
    find: "if (items.length >= limit || rows >= SCAN_ROWS_MAX) return finish(seen);",
    replace: "if (items.length >= limit || rows >= SCAN_ROWS_MAX) return finish({ slot: head.slot, key: head.key });",
  },
  {
    name: "reclaims-what-was-replaced",
    mistake: "a row is removed because an older version of it was found worth removing",
    file: "durable/store/commands/reclaim.ts",
    find: "if (present?.version !== version) continue;\n    const survivor",
    replace: "if (present === undefined || version < 0) continue;\n    const survivor",
  },
];
