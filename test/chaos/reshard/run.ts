// A complete resharding run: stores the data set, starts the load, and resizes the cluster several times. During the first change
// it kills the machine with the most leaders, and restarts it. Then it stops the load and checks every
// acknowledged write.

import { randomBytes } from "node:crypto";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { SLOT_COUNT, slotOf } from "../../../routing/slots.ts";
import { readStatus } from "../../../tools/local/status.ts";
import type { RegionCluster } from "../../../tools/local/supervisor.ts";
import { pause, until } from "../../../tools/local/until.ts";
import { type DataRecord, findLostRecords, storeRecords } from "../failover/data-set.ts";
import { History } from "../failover/history.ts";
import { Load } from "../failover/load.ts";
import {
  allShards,
  commitIndexes,
  untilCaughtUp,
  untilLeadingMachine,
  untilNextSuccess,
  untilOtherLeaders,
  untilSteady,
} from "../failover/rounds.ts";
import { checkKeys } from "../failover/run.ts";
import { makeChange, readTopology } from "./admin.ts";
import { countRecords } from "./count.ts";
import type { Interruption, ReshardRun, ShapeChange } from "./report.ts";

const RUN_ID_BYTES = 4;
/** The timeout of a change. It only ends a run that hangs. */
const MOVES_TIMEOUT_MS = 300_000;
const PROGRESS_EVERY_MS = 100;
/** The machine is killed this long after the first resize was published, when its first slots are on their way. */
const KILL_AFTER_MS = 100;

export interface ReshardOptions {
  readonly records: readonly DataRecord[];
  /** The numbers of shards to resize to, one after another. At least one. */
  readonly counts: readonly number[];
  readonly onStep?: ((step: string) => void) | undefined;
}

export async function runReshard(cluster: RegionCluster, options: ReshardOptions): Promise<ReshardRun> {
  const { records, counts, onStep = () => undefined } = options;
  const startMs = performance.now();
  onStep(`storing ${records.length} records`);
  await storeRecords(cluster, records);
  const status = await readStatus(cluster);
  const history = new History(status.shards.length);
  const load = await Load.start(cluster, history, randomBytes(RUN_ID_BYTES).toString("hex"));
  const keys = [...records.map(({ key }) => key), ...load.keys.map(({ name }) => name)];
  const shape = new Shape(cluster, history, keys, onStep);
  let interruption: Interruption | undefined;
  try {
    await untilSteady(history);
    for (const [number, count] of counts.entries()) {
      const meanwhile =
        number > 0
          ? undefined
          : async () => {
              interruption = await interrupt(cluster, history, onStep);
            };
      await shape.resize(count, meanwhile);
    }
  } finally {
    await load.stop();
  }
  if (interruption === undefined) throw new Error("nothing was killed: there was no resize");

  onStep("reading back every acknowledged write");
  await checkKeys(cluster, history, load.keys);
  for (const key of await findLostRecords(cluster, records)) history.report("acknowledgedLost", key);
  return {
    history,
    changes: shape.changes,
    interruption,
    records: records.length,
    recordsCounted: await countRecords(cluster),
    shardsAtEnd: (await readTopology(cluster)).topology.shards.length,
    writes: load.keys.reduce((sum, key) => sum + key.acked, 0),
    seconds: (performance.now() - startMs) / 1000,
  };
}

/** Changes the topology, waits until each change is complete, and records its cost. */
class Shape {
  readonly changes: ShapeChange[] = [];
  readonly #cluster: RegionCluster;
  readonly #history: History;
  readonly #keys: readonly string[];
  readonly #onStep: (step: string) => void;

  constructor(cluster: RegionCluster, history: History, keys: readonly string[], onStep: (step: string) => void) {
    this.#cluster = cluster;
    this.#history = history;
    this.#keys = keys;
    this.#onStep = onStep;
  }

  /** Resizes the cluster, and starts `meanwhile` when slots have begun to move. Resolves when both have ended. */
  async resize(shards: number, meanwhile?: () => Promise<void>): Promise<void> {
    const before = (await readTopology(this.#cluster)).topology;
    const owners = new Set(before.slots).size;
    const title = `${owners} to ${shards} shards`;
    const idealSlots = SLOT_COUNT * (1 - Math.min(owners, shards) / Math.max(owners, shards));
    const startMs = performance.now();
    const plan = await makeChange(this.#cluster, { kind: "resize", shards });
    this.#onStep(`${title}: ${plan.movedSlots} slots are to move, ${idealSlots.toFixed(1)} at the least`);
    if (meanwhile !== undefined) {
      // Race: the first report of moved slots may also be the last, so this waits for none.
      await pause(KILL_AFTER_MS);
      await meanwhile();
    }
    await untilPending(this.#cluster, (pending) => pending === 0, title);
    const { topology } = await readTopology(this.#cluster);
    const moved = new Set([...topology.slots.keys()].filter((slot) => topology.slots[slot] !== before.slots[slot]));
    const seconds = (performance.now() - startMs) / 1000;
    this.#onStep(`${title}: ${moved.size} slots have moved in ${seconds.toFixed(1)} s`);
    this.changes.push({
      title,
      movedSlots: moved.size,
      idealSlots,
      movedKeys: this.#keys.filter((key) => moved.has(slotOf(storedKey("", key)))).length,
      idealKeys: (idealSlots * this.#keys.length) / SLOT_COUNT,
      seconds,
    });
    await untilSteady(this.#history);
  }
}

async function untilPending(
  cluster: RegionCluster,
  isReached: (pending: number) => boolean,
  what: string,
): Promise<void> {
  await until(
    what,
    async () => {
      const { progress } = await readTopology(cluster);
      return isReached([...progress.pending, ...progress.cancelled].reduce((sum, { slots }) => sum + slots, 0));
    },
    { timeoutMs: MOVES_TIMEOUT_MS, everyMs: PROGRESS_EVERY_MS },
  );
}

/** Kills the machine with the most leaders. Restarts it once every client succeeds without it. */
async function interrupt(
  cluster: RegionCluster,
  history: History,
  onStep: (step: string) => void,
): Promise<Interruption> {
  const pendingSlots = await countPending(cluster);
  const { machine, shards } = await untilLeadingMachine(cluster);
  onStep(`killing ${machine}, which leads shards ${shards.join(", ")}, with ${pendingSlots} slots still to move`);
  const killedMs = performance.now();
  await cluster.kill(machine);
  await untilOtherLeaders(cluster, machine, shards);
  await untilNextSuccess(history, allShards(history));
  const resumedMs = performance.now();
  const expected = commitIndexes(await readStatus(cluster));
  await cluster.restart(machine);
  await untilCaughtUp(cluster, machine, expected);
  onStep(`${machine} is back and has caught up`);
  return { pendingSlots, killedMs, resumedMs };
}

async function countPending(cluster: RegionCluster): Promise<number> {
  const { progress } = await readTopology(cluster);
  return progress.pending.reduce((sum, { slots }) => sum + slots, 0);
}
