// Small requests on large values, in a whole group: the leader sizes log entries, and no replica accumulates their changes.

import { afterEach, expect, test, vi } from "vitest";
import { APPLY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { withChecksum } from "../../../durable/raft/log/entry.ts";
import { DEFAULT_CHECKPOINT_LIMITS, dirtyBytesMax } from "../../../durable/shard/host/checkpoint-limits.ts";
import { BATCH_REPLY_BYTES_MAX } from "../../../durable/shard/reads/batched-reads.ts";
import { encodeBatch } from "../../../durable/store/batch-codec.ts";
import { Store } from "../../../durable/store/store.ts";
import { type BatchItem, type BatchMutation, PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { type Host, restarted, ShardGroup } from "./shard-group.ts";

const value = new Uint8Array(VALUE_BYTES_MAX - 1_000);
const TARGETS = Array.from({ length: 24 }, (_, at) => ({ key: `k${at}`, slot: slotOf(`k${at}`) }));
const TOUCHES = TARGETS.map((target) => ({ kind: "touch", ...target, ttlMs: 3_600_000 }) as const);
const DIRTY_BYTES_MAX = dirtyBytesMax(DEFAULT_CHECKPOINT_LIMITS) + APPLY_BYTES_MAX;

afterEach(() => vi.restoreAllMocks());

async function filled(replicas: number): Promise<Host> {
  const group = new ShardGroup({ replicas });
  const leader = await group.lead(0);
  for (const { key } of TARGETS) await group.clock.until(leader.put(key, "", { value }));
  return leader;
}

async function batch(host: Host, operations: readonly BatchMutation[]): Promise<readonly BatchItem["kind"][]> {
  const { epoch } = host.group.topology;
  const request = {
    v: PROTOCOL_VERSION,
    to: host.name,
    epoch,
    deadlineMs: 5_000,
    level: "strong",
    operations,
  } as const;
  const reply = await host.group.clock.until(host.replica.batch(request));
  if (reply.status !== "ok") throw new Error(JSON.stringify(reply));
  return reply.items.map(({ kind }) => kind);
}

/** Records the most unwritten bytes that any store has after a batch. */
function watchDirtyBytes(): { most: number } {
  const seen = { most: 0 };
  const { apply } = Store.prototype;
  vi.spyOn(Store.prototype, "apply").mockImplementation(function (this: Store, applied) {
    const outcomes = apply.call(this, applied);
    seen.most = Math.max(seen.most, this.dirtyBytes);
    return outcomes;
  });
  return seen;
}

test("a batch of touches is divided into log entries, and all of them are done", async () => {
  const leader = await filled(IS_FULL_EFFORT ? 3 : 1);
  const dirty = watchDirtyBytes();
  expect(await batch(leader, TOUCHES)).toEqual(TOUCHES.map(() => "outcome"));
  expect(dirty.most).toBeLessThanOrEqual(DIRTY_BYTES_MAX);
});

test("appends to a value that grows in the same batch are all done", async () => {
  const leader = await new ShardGroup({ replicas: 1 }).lead(0);
  const append = {
    kind: "append",
    key: "k",
    slot: slotOf("k"),
    value: new Uint8Array(1_000),
    contentType: "",
  } as const;
  const appends = new Array(200).fill(append);
  expect(await batch(leader, appends)).toEqual(appends.map(() => "outcome"));
});

test("a batch returns previous values only as far as its reply has capacity, and leaves the other keys alone", async () => {
  const leader = await filled(1);
  const deletes = TARGETS.map((target) => ({ kind: "delete", ...target, returnPrevious: true }) as const);
  const fitting = Math.floor(BATCH_REPLY_BYTES_MAX / value.length);
  expect(await batch(leader, deletes)).toEqual(deletes.map((_, at) => (at < fitting ? "outcome" : "not_done")));
  expect(leader.replica.status().keys).toBe(deletes.length - fitting);
});

test("a restart that replays many entries in one turn takes checkpoints between them", async () => {
  const host = await filled(1);
  host.replica.storeAll();
  const { lastIndex, term, nowMs } = host.replica.status();
  const entries = TOUCHES.map((touch, at) => {
    const data = encodeBatch({ stampMs: nowMs, mutations: [touch] });
    return withChecksum({ index: lastIndex + 1 + at, term, kind: "batch", data });
  });
  host.storage.appendLog(entries, lastIndex + entries.length);
  const dirty = watchDirtyBytes();
  expect(restarted(host).replica.status().appliedIndex).toBeGreaterThanOrEqual(lastIndex + entries.length);
  expect(dirty.most).toBeLessThanOrEqual(DIRTY_BYTES_MAX);
  const reply = await host.group.clock.until(restarted(host).read("k0"));
  expect(reply).toMatchObject({ entry: { expiresMs: nowMs + 3_600_000 } });
  expect(host.failures).toEqual([]);
});
