// Loads a million keys into one replica in this process, with all checkpoints and merges, on Node's SQLite and a manual
// clock. Turns are timed by the CPU time of this thread, which other work on the machine hardly changes.

import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import { SqlReplicaStorage } from "../../durable/persistence/sql-storage.ts";
import { Ownership } from "../../durable/shard/host/ownership.ts";
import { ShardReplica } from "../../durable/shard/shard-replica.ts";
import { PROTOCOL_VERSION } from "../../durable/wire/protocol.ts";
import { slotOf } from "../../routing/slots.ts";
import { buildTopology } from "../../routing/topology/topology.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { SqliteDisk } from "../../test/support/sqlite-disk.ts";
import { VALUE_BYTES } from "../data-set.ts";
import { percentile } from "../harness/statistics.ts";
import { REPLICAS, workOf } from "../harness/system.ts";
import { type Findings, found } from "../harness/targets.ts";
import { check } from "./jobs.ts";

const KEYS = 1_000_000;
const BATCH = 50;
/** Time between two batches: 5,000 keys a second. */
const BATCH_MS = 10;

function cpuMs(): number {
  // Makes Linux update the thread's time, which otherwise advances in ticks of 4 ms.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

export async function loadMillion(): Promise<Findings> {
  const [clock, disk] = [new ManualClock(), new SqliteDisk()];
  const endTurn = <T>(result: T): T => {
    disk.flushed(disk.endTurn());
    return result;
  };
  const ownership = new Ownership(buildTopology({ cluster: "bench", replicas: 1, regions: ["weur"], shards: 1 }));
  const [placed] = ownership.placed(0);
  if (placed === undefined) throw new Error("a shard has a replica");
  const storage = new SqlReplicaStorage(disk.open(), ownership.bootstrapMembership(0));
  const compact = storage.compact.bind(storage);
  const stepsMs: number[] = [];
  storage.compact = () => {
    const beginMs = cpuMs();
    const result = compact();
    stepsMs.push(cpuMs() - beginMs);
    return result;
  };
  const alone = () => Promise.reject(new Error("the replica has no peers"));
  const replica = new ShardReplica(
    { ...placed, shard: 0, timing: DEFAULT_TIMING, random: () => 0.5 },
    {
      storage,
      ownership,
      transport: { send: alone, sendSnapshotPart: alone, ping: alone },
      timers: { now: () => clock.nowMs, after: (ms, run) => clock.after(ms, () => endTurn(run())) },
      restart: (error) => console.error(error),
    },
  );
  const header = { v: PROTOCOL_VERSION, to: placed.name, epoch: 0, level: "strong", deadlineMs: 2_000 } as const;
  for (let first = 0; first < KEYS; first += BATCH) {
    const operations = Array.from({ length: BATCH }, (_, at) => {
      const key = `user/${String(first + at).padStart(10, "0")}`;
      return {
        kind: "put",
        slot: slotOf(key),
        key,
        value: new Uint8Array(VALUE_BYTES),
        contentType: "text/plain",
      } as const;
    });
    const reply = await clock.until(endTurn(replica.batch({ ...header, operations })));
    check(reply.status === "ok" && reply.items.every(({ kind }) => kind === "outcome"));
    await clock.pass(BATCH_MS);
  }
  while (clock.pending > 0) await clock.pass(1_000);
  // Scales the rows to a shard. Each log entry counts twice instead of three times, because the followers take turns.
  const rows = REPLICAS * workOf([replica.status()]).rows - replica.status().lastIndex;
  return { million_rows: found(rows / (KEYS / BATCH)), million_step: found(percentile(stepsMs, 0.99)) };
}
