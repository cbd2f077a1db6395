// The free plan's budget fits its limit, whatever the data consists of.

import { expect, test } from "vitest";
import {
  databaseBytesMaxOf,
  EVICTION_START_SHARE,
  FREE_STORAGE_BYTES_MAX,
  LOG_SHARE,
  STORAGE_BYTES_MIN,
} from "../../../common/keys/budget.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { TRANSACTION_BYTES_MAX } from "../../../common/keys/limits.ts";
import { DEFAULT_STORAGE_LIMITS } from "../../../durable/persistence/sql-storage.ts";
import type { PutMutation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import { SeededRandom } from "../../../tools/load/seeded-random.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";
import { SqlReplica } from "./sql-replica.ts";

const MIB = 1024 * 1024;
const NOW_MS = 1_800_000_000_000;
/** A merge of all runs starts at 3/2 of the counted size, or at 9/8 of the size after the last one if that is more. */
const [SPACE_AMPLIFICATION, GROWTH_MIN] = [3 / 2, 9 / 8];
const [RESERVE_BYTES, MERGE_BYTES] = [32 * MIB, 2 * DEFAULT_STORAGE_LIMITS.checkpoint.segmentBytes];

const random = new SeededRandom(1);
/** Random, so that neighbours share no prefix. */
const text = (length: number) => Array.from({ length }, () => random.below(36).toString(36)).join("");

const SHAPES: Readonly<Record<string, () => Partial<PutMutation>>> = {
  "long keys": () => ({ key: text(1_000) }),
  "long metadata": () => ({ metadata: JSON.stringify(text(1_000)) }),
  "many tags": () => ({ tags: Array.from({ length: 16 }, () => text(16)) }),
  "long content types": () => ({ contentType: `a/${text(200)}` }),
  "tiny entries with lifetimes": () => ({ ttlMs: 86_400_000 }),
  values: () => ({ value: new Uint8Array(1_000) }),
};

test("the largest write fits into the smallest budget until eviction starts, so admission need not measure it", () => {
  expect(EVICTION_START_SHARE * STORAGE_BYTES_MIN + TRANSACTION_BYTES_MAX).toBeLessThan(STORAGE_BYTES_MIN);
});

test.each(Object.entries(SHAPES))("a full budget of %s fits, with the log and a merge", (_, shape) => {
  const replica = new SqlReplica(new SqliteDisk(), DEFAULT_STORAGE_LIMITS);
  const emptyBytes = replica.storage.storedBytes;
  const mutations = Array.from({ length: 1_500 }, (): PutMutation => {
    const { key: name = text(6), ...rest } = shape();
    const key = storedKey("n", name);
    return { kind: "put", slot: slotOf(key), key, value: new Uint8Array(0), contentType: "", ...rest };
  });
  replica.store.apply({ stampMs: NOW_MS, mutations });
  const delta = replica.store.checkpointDelta();
  replica.storage.stageRows(delta);
  replica.storage.saveCheckpoint(delta.state, 0);
  expect(delta.state.keys).toBe(mutations.length);

  const ratio = (replica.storage.storedBytes - emptyBytes) / delta.state.bytes;
  const treeShare = Math.max(SPACE_AMPLIFICATION, GROWTH_MIN * ratio);
  const bytes = FREE_STORAGE_BYTES_MAX * (treeShare + LOG_SHARE) + RESERVE_BYTES + MERGE_BYTES;
  expect(bytes).toBeLessThan(databaseBytesMaxOf("free"));
});
