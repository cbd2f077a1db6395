// Moves yield to heartbeats and requests. Computing takes no virtual time, so these tests count the work instead.

import { expect, test, vi } from "vitest";
import { CHUNK_ITEMS_MAX, DEFAULT_MOVE_LIMITS } from "../../../durable/shard/host/move-limits.ts";
import type { MovePort } from "../../../durable/shard/host/ports.ts";
import { CALL_ITEMS_MAX, itemsOf } from "../../../durable/shard/moves/call-size.ts";
import { CHUNKS_AT_ONCE } from "../../../durable/shard/moves/chunk-budget.ts";
import { ImportGate, WAITING_CALLS_MAX } from "../../../durable/shard/moves/import-gate.ts";
import { BUSY_MS_MAX } from "../../../durable/shard/moves/move-calls.ts";
import { READS_PER_TURN, ReadPace } from "../../../durable/shard/moves/read-pace.ts";
import { SlotTransfer } from "../../../durable/shard/moves/slot-transfer.ts";
import { decodeBatch } from "../../../durable/store/batch-codec.ts";
import { Store } from "../../../durable/store/store.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { withLists } from "../../../routing/topology/slot-moves.ts";
import { slotsOfShard } from "../../../routing/topology/topology.ts";
import { scaled } from "../../support/effort.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { type Host, restarted, ShardGroup, T } from "./shard-group.ts";

const SLOT_ROWS = 160;

function tagIn(slot: number): string {
  for (let number = 0; ; number++) if (slotOf(`{${number}}`) === slot) return `{${number}}`;
}

/** Whole shards without a Directory. `give` fills slots, and `start` begins their moves. */
async function cluster(shards: number) {
  const clock = new ManualClock();
  const leaders: Host[] = [];
  const leader = (shard: number) => leaders[shard] as Host;
  const unreachable = () => Promise.reject(new Error("unreachable"));
  const port = { send: unreachable, learned: () => undefined };
  const moves: MovePort = {
    ...port,
    send: ({ name }, request) => leaders.find((host) => host.name === name)?.replica.move(request) ?? unreachable(),
    completeMoves: unreachable,
    cancelMoves: unreachable,
    settleCancelled: unreachable,
  };
  for (let shard = 0; shard < shards; shard++) {
    const group = new ShardGroup({ shards, moves, among: { shard, clock, port } });
    leaders.push(await group.lead(0, tagIn(group.topology.slots.indexOf(shard))));
  }
  const { topology } = leader(0).group;
  const planned: { slot: number; from: number; to: number; epoch: number }[] = [];
  const give = async (from: number, slots: number, to: (at: number) => number) => {
    for (const [at, slot] of slotsOfShard(topology, from).slice(0, slots).entries()) {
      const tag = tagIn(slot);
      await clock.until(Promise.all(Array.from({ length: SLOT_ROWS }, (_, row) => leader(from).put(tag + row, "v"))));
      planned.push({ slot, from, to: to(at), epoch: 1 });
    }
  };
  const start = () => {
    const next = withLists(topology, planned, []);
    for (const host of leaders.flatMap(({ group }) => group.hosts)) {
      if (host.ownership.install(next)) host.replica.topologyChanged();
    }
  };
  const count = (name: "slots_taken" | "migrations_aborted") =>
    leaders.reduce((sum, { replica }) => sum + (replica.status().counters[name] ?? 0), 0);
  return { clock, leader, moves, give, start, count };
}

function importedAfter({ disk }: Host, after: number): number {
  return disk.appended
    .flatMap(({ index, kind, data }) => (index > after && kind === "batch" ? decodeBatch(data).mutations : []))
    .reduce((sum, mutation) => sum + (mutation.kind === "import" ? itemsOf(mutation) : 0), 0);
}

test("a target of many sources has at most one call's rows uncommitted, and stores each row once", async () => {
  const sources = scaled(8, 3);
  const { clock, leader, give, start, count } = await cluster(1 + sources);
  for (let from = 1; from <= sources; from++) await give(from, 6, () => 0);
  let most = 0;
  start();
  await clock.when(() => {
    most = Math.max(most, importedAfter(leader(0), leader(0).replica.status().commitIndex));
    return leader(0).replica.status().counters.slots_taken === 6 * sources;
  });
  expect(most).toBe(CALL_ITEMS_MAX - (CALL_ITEMS_MAX % SLOT_ROWS));
  expect([importedAfter(leader(0), 0), count("migrations_aborted")]).toEqual([6 * sources * SLOT_ROWS, 0]);
});

test("a source of many targets limits the rows that it reads without a pause, and those that it holds", async () => {
  const { clock, leader, moves, give, start } = await cluster(5);
  await give(0, 40, (at) => 1 + (at % 4));
  moves.send = () => new Promise(() => undefined);
  const times: number[] = [];
  const { find } = Store.prototype;
  using _ = vi.spyOn(Store.prototype, "find").mockImplementation(function (this: Store, slot, key) {
    times.push(clock.nowMs);
    return find.call(this, slot, key);
  });
  start();
  await clock.pass(1_500);
  const most = Math.max(...[...Map.groupBy(times, (ms) => ms).values()].map(({ length }) => length));
  expect(most).toBeLessThan(READS_PER_TURN + DEFAULT_MOVE_LIMITS.pageRows);
  expect(times.length).toBeGreaterThan((CHUNKS_AT_ONCE - 1) * CHUNK_ITEMS_MAX);
  expect(times.length).toBeLessThanOrEqual(CHUNKS_AT_ONCE * CHUNK_ITEMS_MAX);
  expect(leader(0).failures).toEqual([]);
});

// A commit takes the round trip to a follower, and the 4 ms for which its batch waits for more writes.
test.each([
  { oneWayMs: 1, pauseMs: 40 },
  { oneWayMs: 50, pauseMs: 208 },
  { oneWayMs: 300, pauseMs: 1_000 },
])("a source whose followers are $oneWayMs ms away pauses for $pauseMs ms between turns", async (row) => {
  const { clock, leader, moves, give, start } = await cluster(2);
  await give(0, 20, () => 1);
  moves.send = () => new Promise(() => undefined);
  leader(0).group.network.oneWayMs = row.oneWayMs;
  const times = new Set<number>();
  const { find } = Store.prototype;
  using _ = vi.spyOn(Store.prototype, "find").mockImplementation(function (this: Store, slot, key) {
    times.add(clock.nowMs);
    return find.call(this, slot, key);
  });
  start();
  await clock.when(() => times.size >= 2);
  const [first = 0, second = 0] = times;
  expect(second - first).toBe(row.pauseMs);
});

test("one slow commit lengthens the pauses for five seconds, and then the mean counts again", async () => {
  const clock = new ManualClock();
  const timers = { now: () => clock.nowMs, after: (ms: number, run: () => void) => clock.after(ms, run) };
  const pace = new ReadPace(timers, { commitMs: () => 30, hasBacklog: () => false });
  const counter = { reads: 0 };
  const startMs = clock.nowMs;
  const turn = () => {
    counter.reads += READS_PER_TURN;
    return clock.nowMs - startMs;
  };
  pace.noteCommit(700);
  const turns = await clock.until(Promise.all(Array.from({ length: 8 }, () => pace.run(counter, turn))));
  expect(turns).toEqual([0, 1_000, 2_000, 3_000, 4_000, 5_000, 5_060, 5_120]);
});

/** Starts to move a slot of a source with distant followers. Counting its rows takes `turns` turns. */
async function slowCount(turns: number, changed: number) {
  const { clock, leader, give, start } = await cluster(2);
  await give(0, 1, () => 1);
  leader(0).group.network.oneWayMs = 300;
  const times: number[] = [];
  const isQuiescent: boolean[] = [];
  const { size } = SlotTransfer.prototype;
  using _reads = vi
    .spyOn(SlotTransfer.prototype, "reads", "get")
    .mockImplementation(() => times.length * READS_PER_TURN);
  using _changed = vi.spyOn(SlotTransfer.prototype, "changed", "get").mockReturnValue(changed);
  using _size = vi.spyOn(SlotTransfer.prototype, "size").mockImplementation(function* (this: SlotTransfer, counter) {
    while (times.length < turns) {
      times.push(clock.nowMs);
      isQuiescent.push(leader(0).replica.status().quiesced);
      yield;
    }
    return yield* size.call(this, counter);
  });
  start();
  await clock.when(() => times.length === turns);
  return { times, isQuiescent };
}

test("a slot with more changes than a chunk holds gets the shortest pauses, so that its move can catch up", async () => {
  const pauseWith = async (changed: number) => {
    const [first = 0, second = 0] = (await slowCount(2, changed)).times;
    return second - first;
  };
  expect([await pauseWith(CHUNK_ITEMS_MAX), await pauseWith(CHUNK_ITEMS_MAX + 1)]).toEqual([1_000, 40]);
});

test("race: a source without clients stays awake while it counts the rows of a large slot", async () => {
  const { times, isQuiescent } = await slowCount(200, 0);
  expect((times.at(-1) ?? 0) - (times[0] ?? 0)).toBeGreaterThan(2 * T.quiesceAfterMs);
  expect(isQuiescent).not.toContain(true);
});

test("rows that wait behind others for longer than a step may take are sent once", async () => {
  const { clock, leader, moves, give, start, count } = await cluster(2);
  await give(1, 18, () => 0);
  const { send } = moves;
  moves.send = async (replica, request) => {
    if (!request.isUrgent) await new Promise<void>((resolve) => clock.after(900, resolve));
    return send(replica, request);
  };
  start();
  await clock.when(() => count("slots_taken") === 18);
  expect([importedAfter(leader(0), 0), count("migrations_aborted")]).toEqual([18 * SLOT_ROWS, 0]);
});

test("a busy target fails no move, unless it stays busy", async () => {
  const { clock, moves, give, start, count } = await cluster(2);
  await give(1, 1, () => 0);
  moves.send = async () => ({ status: "busy" });
  start();
  await clock.pass(BUSY_MS_MAX);
  expect(count("migrations_aborted")).toBe(0);
  await clock.pass(3 * BUSY_MS_MAX);
  expect(count("migrations_aborted")).toBe(1);
});

test("race: while a call that has timed out is uncommitted, the target takes only urgent steps", async () => {
  const { clock, leader } = await cluster(2);
  const { group, name, replica } = leader(0);
  const slot = group.topology.slots.indexOf(1);
  const mutation = { kind: "move", step: "import", slot, move: 1, attempt: 1, from: 1 } as const;
  const size = { bytes: 0, keptBytes: 0 };
  const request = { v: PROTOCOL_VERSION, to: name, epoch: 0, deadlineMs: 10, mutation, size };
  for (const follower of [1, 2]) group.host(follower).crash();
  const statuses: string[] = [];
  for (const isUrgent of [false, false, true]) {
    statuses.push((await clock.until(replica.move({ ...request, isUrgent }))).status);
  }
  expect(statuses).toEqual(["unknown", "busy", "unknown"]);
});

test("the gate pauses for as long as a call took, and refuses calls that are too many or too late", async () => {
  const clock = new ManualClock();
  const gate = new ImportGate({ now: () => clock.nowMs, after: (ms, run) => clock.after(ms, run) });
  const startMs = clock.nowMs;
  const work = () => new Promise<string>((resolve) => clock.after(50, () => resolve("done")));
  const ends = Array.from({ length: WAITING_CALLS_MAX + 2 }, () =>
    gate.run(1, 320, work).then((result = "refused") => `${result} ${clock.nowMs - startMs}`),
  );
  await clock.pass(1_000);
  expect(await Promise.all(ends)).toEqual(["done 50", "done 150", "done 250", "done 350", "refused 320", "refused 0"]);
  expect(clock.pending).toBe(0);
});

test("a replica without a leader applies its last entries once, however often its status is read", async () => {
  const { clock, leader } = await cluster(1);
  await clock.until(leader(0).put("key", "value"));
  const { replica } = restarted(leader(0));
  using fork = vi.spyOn(Store.prototype, "fork");
  expect([replica.status().keys, replica.status().keys]).toEqual([1, 1]);
  expect(fork).toHaveBeenCalledOnce();
});
