// The source's side of moves: production replicas, with a store as the target and a topology as the Directory. The
// simulator tests two whole shards and their failures.

import { describe, expect, test } from "vitest";
import { DEFAULT_MOVE_LIMITS } from "../../../durable/shard/host/move-limits.ts";
import type { MovePort, MoveRecord } from "../../../durable/shard/host/ports.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import { WAKE_EVERY_MS } from "../../../durable/shard/mechanisms/request-guard.ts";
import { CHUNKS_AT_ONCE } from "../../../durable/shard/moves/chunk-budget.ts";
import { FREEZE_MS_FIRST, FREEZE_MS_MAX } from "../../../durable/shard/moves/freeze-limit.ts";
import { TIMEOUT_MS } from "../../../durable/shard/moves/move-calls.ts";
import { GIVE_UP_MS, RETRY_MS } from "../../../durable/shard/moves/move-retries.ts";
import { MOVES_AT_ONCE } from "../../../durable/shard/moves/slot-mover.ts";
import { OWNER_WAIT_MS } from "../../../durable/shard/writes/write-path.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import {
  type ArrivalSize,
  MORE_STEPS_MAX,
  type MoveReply,
  type MoveRequest,
  type StepReply,
  type TargetStep,
} from "../../../durable/wire/move-protocol.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { withCancelled, withCompleted, withLists, withSettled } from "../../../routing/topology/slot-moves.ts";
import { type SlotMove, slotsOfShard, type Topology } from "../../../routing/topology/topology.ts";
import { SHARD_CLIENT_DEFAULTS } from "../../../worker/shards/client/shard-client.ts";
import { CheckpointTable } from "../store/checkpoint-table.ts";
import { type Host, restarted, ShardGroup, textIn } from "./shard-group.ts";

type Step = string;

const NOTHING: ArrivalSize = { bytes: 0, keptBytes: 0 };

/** Plays shard 1 and the Directory. */
class Elsewhere implements MovePort {
  readonly store = new Store(new CheckpointTable(), EMPTY_STORE_STATE);
  readonly group: ShardGroup;
  topology: Topology;
  readonly steps: Step[] = [];
  readonly reports: string[] = [];
  /** Steps that get no answer. */
  isSilentTo: (step: Step) => boolean = () => false;
  /** Why the target has no room for a slot of this size. */
  fullBecause: (size: ArrivalSize) => string | undefined = () => undefined;
  readonly sizes: ArrivalSize[] = [];
  /** Time from a request to its handling. */
  latencyMs = 0;
  /** Numbers of replicas that answer no call. */
  readonly dead = new Set<number>();
  calls = 0;
  /** The Directory is unreachable. */
  isCutOff = false;
  /** Called before a step is taken, in the same turn. */
  onStep: (step: Step) => void = () => undefined;

  constructor(storage?: StorageOptions) {
    this.group = new ShardGroup({ storage, shards: 2, moves: this });
    this.topology = this.group.topology;
    this.store.apply({ stampMs: 1, mutations: [{ kind: "bootstrap_slots", slots: slotBitmap([]) }] });
  }

  async send({ replica }: { readonly replica: number }, request: MoveRequest): Promise<MoveReply> {
    if (this.dead.has(replica)) return new Promise<never>(() => undefined);
    const { more = [] } = request;
    this.calls += 1;
    if (this.latencyMs > 0) await new Promise<void>((run) => this.group.clock.after(this.latencyMs, run));
    if (more.length === 0) return this.#take(request);
    return { status: "each", replies: await Promise.all([request, ...more].map((step) => this.#take(step))) };
  }

  async #take({ mutation, followedBy, size }: TargetStep): Promise<StepReply> {
    const mutations = followedBy === undefined ? [mutation] : [mutation, followedBy];
    if (size !== undefined) this.sizes.push(size);
    const reason = size === undefined ? undefined : this.fullBecause(size);
    for (const each of mutations) {
      const step = each.kind === "move" ? each.step : `rows ${"chunk" in each ? each.chunk : ""}`;
      this.steps.push(step);
      this.onStep(step);
      if (this.isSilentTo(step)) return new Promise<never>(() => undefined);
      if (reason !== undefined) return { status: "full", reason };
    }
    const outcome = this.store.apply({ stampMs: 1, mutations }).at(-1);
    if (outcome === undefined) throw new Error("one outcome for one mutation");
    return { status: "ok", outcome };
  }

  async completeMoves(moves: readonly SlotMove[]) {
    return this.#record("completeMoves", moves);
  }

  async cancelMoves(moves: readonly SlotMove[]) {
    return this.#record("cancelMoves", moves);
  }

  async settleCancelled(moves: readonly SlotMove[]) {
    return this.#record("settleCancelled", moves);
  }

  learned(topology: Topology): void {
    this.publish(topology);
  }

  publish(topology: Topology): void {
    this.topology = topology;
    for (const host of this.group.hosts) {
      if (host.ownership.install(topology)) host.replica.topologyChanged();
    }
  }

  /** Plans to move the keys' slots from shard 0 to shard 1. */
  plan(...keys: readonly string[]): void {
    const epoch = this.topology.epoch + 1;
    const moves = keys.map((key) => ({ slot: slotOf(key), from: 0, to: 1, epoch }));
    this.publish(withLists(this.topology, moves, []));
  }

  #record(kind: keyof MoveRecord, moves: readonly SlotMove[]) {
    if (this.isCutOff) throw new Error("no way to the Directory");
    this.reports.push(`${kind} ${moves.map(({ epoch }) => epoch).join(" ")}`);
    const next = { completeMoves: withCompleted, cancelMoves: withCancelled, settleCancelled: withSettled }[kind](
      this.topology,
      moves,
    );
    if (!next.ok) return { status: "invalid" as const, problem: next.problem };
    return { status: "ok" as const, topology: next.topology };
  }
}

/** Two keys in one slot of shard 0. */
function keysOf({ slots }: Topology): readonly [string, string] {
  const tag = keyWhere((name) => slots[slotOf(name)] === 0);
  return [`${tag}a`, `${tag}b`];
}

function keyWhere(isWanted: (name: string) => boolean): string {
  for (let number = 0; ; number++) if (isWanted(`{${number}}`)) return `{${number}}`;
}

function keyIn(slot: number): string {
  return keyWhere((name) => slotOf(name) === slot);
}

async function begun(storage?: StorageOptions) {
  const elsewhere = new Elsewhere(storage);
  const [key, other] = keysOf(elsewhere.topology);
  const leader = await elsewhere.group.lead(0, key);
  const { clock } = elsewhere.group;
  await clock.until(leader.put(key, "one"));
  return { elsewhere, leader, key, other, clock, slot: slotOf(key) };
}

function slotsOf({ replica }: Host) {
  return replica.status().moves;
}

describe("a leader that is to give a slot away", () => {
  test("copies it, decides, passes on the ownership and reports that; nothing is left to do", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    await clock.pass(100);
    expect(elsewhere.steps).toEqual(["import", "rows 1", "seal", "own"]);
    expect(elsewhere.calls).toBe(3);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
    expect(elsewhere.topology.slots[slot]).toBe(1);
    expect(elsewhere.store.read(slot, key, 0)?.value).toEqual(new TextEncoder().encode("one"));
    expect(slotsOf(leader)).toMatchObject({ pending: 0 });
    expect(leader.replica.status().counters).toMatchObject({ slots_given: 1, migrations_aborted: 0 });
    // The group falls asleep without a timer.
    await clock.pass(20_000);
    expect(leader.replica.status().quiesced).toBe(true);
    expect(clock.pending).toBe(0);
    // A recount has removed the rows of the moved slot.
    expect(leader.replica.status()).toMatchObject({ keys: 0, counters: { rows_reclaimed: 1 } });
  });

  test("is woken by a topology that moves one of its slots, and by no other", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    await clock.when(() => leader.replica.status().quiesced);
    elsewhere.plan();
    expect(leader.replica.status().quiesced).toBe(true);
    elsewhere.plan(key);
    expect(leader.replica.status().quiesced).toBe(false);
    await clock.when(() => elsewhere.reports.length > 0);
  });

  test("is the only replica that works on the move", async () => {
    const { elsewhere, key, clock } = await begun();
    elsewhere.isSilentTo = () => true;
    elsewhere.plan(key);
    await clock.pass(TIMEOUT_MS / 4);
    const work = elsewhere.group.hosts.map(({ replica }) => [
      replica.pendingWork["moves under way"],
      replica.status().counters.migrations_aborted,
    ]);
    expect(work).toEqual([1, 0, 0].map((moves) => [moves, 0]));
  });

  test("starts no move without a port for moves", async () => {
    const group = new ShardGroup({ shards: 2 });
    const [key] = keysOf(group.topology);
    const leader = await group.lead(0, key);
    leader.ownership.install(withLists(group.topology, [{ slot: slotOf(key), from: 0, to: 1, epoch: 1 }], []));
    leader.replica.topologyChanged();
    await group.clock.pass(500);
    expect([leader.failures, leader.replica.pendingWork["moves under way"]]).toEqual([[], 0]);
    expect(leader.replica.status()).toMatchObject({ moves: { pending: 1 }, counters: { migrations_aborted: 0 } });
  });

  test("race: reports a move whose last step ends after the group has become quiescent", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    let ownMs: number | undefined;
    elsewhere.isSilentTo = (step) => {
      if (step !== "own") return false;
      ownMs ??= clock.nowMs;
      return clock.nowMs - ownMs < 5_000;
    };
    elsewhere.onStep = (step) => {
      if (step === "own") elsewhere.latencyMs = 1_500;
    };
    elsewhere.plan(key);
    await clock.when(() => leader.replica.status().quiesced);
    expect(elsewhere.reports).toEqual([]);
    await clock.pass(30_000);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
  });

  test("has the copy sealed while the freeze is being stored, if no write of the slot is under way", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    const unstored: number[] = [];
    elsewhere.onStep = (step) => {
      const { lastIndex, commitIndex } = leader.replica.status();
      if (step === "seal") unstored.push(lastIndex - commitIndex);
    };
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(unstored).toEqual([1]);
  });

  test("waits for a write that is in the log before the freeze, and sends it with the seal", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    let writing: Promise<unknown> = Promise.resolve();
    elsewhere.onStep = (step) => {
      if (step === "rows 1") writing = leader.put(key, "two", { epoch: 1 });
    };
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(await clock.until(writing)).toMatchObject({ status: "ok" });
    expect(elsewhere.steps).toEqual(["import", "rows 1", "rows 2", "seal", "own"]);
    expect(elsewhere.calls).toBe(3);
    expect(elsewhere.store.read(slot, key, 0)?.value).toEqual(new TextEncoder().encode("two"));
    expect(leader.replica.status().counters.migrations_aborted).toBe(0);
  });

  test("moves several slots with as many calls and log entries as one slot needs", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    const other = keyWhere((name) => elsewhere.topology.slots[slotOf(name)] === 0 && slotOf(name) !== slot);
    await clock.until(leader.put(other, "other"));
    const { lastIndex } = leader.replica.status();
    elsewhere.plan(key, other);
    await clock.when(() => slotsOf(leader)?.pending === 0);
    expect([key, other].map((name) => elsewhere.topology.slots[slotOf(name)])).toEqual([1, 1]);
    for (const [name, text] of [
      [key, "one"],
      [other, "other"],
    ] as const) {
      expect(elsewhere.store.read(slotOf(name), name, 0)?.value).toEqual(new TextEncoder().encode(text));
    }
    expect(leader.replica.status().counters).toMatchObject({ slots_given: 2, migrations_aborted: 0 });
    // Calls: import, seal, own. Entries: begin, freeze, out.
    expect(elsewhere.calls).toBe(3);
    expect(leader.replica.status().lastIndex - lastIndex).toBe(3);
  });

  test("starts no move while background work is paused, and starts after the pause, although the group sleeps", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    leader.replica.pauseBackground(3_600_000);
    elsewhere.plan(key);
    await clock.pass(20_000);
    expect(elsewhere.steps).toEqual([]);
    expect(leader.replica.status()).toMatchObject({ quiesced: true, moves: { pending: 1 } });
    leader.replica.pauseBackground(0);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
  });

  test("finishes moves that have begun before a pause", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.onStep = () => leader.replica.pauseBackground(3_600_000);
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
  });

  test("lets writers of a frozen slot wait, then sends them to the new owner, and serves reads until then", async () => {
    const { elsewhere, leader, key, other, clock, slot } = await begun();
    elsewhere.isCutOff = true;
    const writes: Promise<unknown>[] = [];
    let read = "";
    elsewhere.onStep = (step) => {
      if (step !== "seal") return;
      writes.push(leader.put(other, "late", { epoch: 1 }));
      // The test does not wait for this read, because it must have ended before the write does.
      void Promise.resolve(leader.read(key, "strong", { epoch: 1 })).then((reply) => {
        read = textIn(reply) ?? "";
      });
    };
    elsewhere.plan(key);
    await clock.when(() => writes.length > 0);
    const reply = await clock.until(writes[0] ?? Promise.resolve());
    expect(reply).toMatchObject({ status: "wrong_owner", moved: [{ slot, shard: 1, epoch: 1 }] });
    expect(read).toBe("one");
    expect(elsewhere.store.read(slot, other, 0)).toBeUndefined();
    // The topology still assigns the slot to this shard, but the log decides.
    expect(await clock.until(leader.put(key, "later", { epoch: 1 }))).toMatchObject({ moved: [{ shard: 1 }] });
    elsewhere.isCutOff = false;
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.topology.slots[slot]).toBe(1);
  });

  test("names every slot that has left, and scans the others for an edge that knows the plan", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    const owned = slotsOfShard(elsewhere.topology, 0);
    const second = keyWhere((name) => owned.includes(slotOf(name)) && slotOf(name) !== slot);
    const kept = keyWhere((name) => owned.includes(slotOf(name)) && ![slot, slotOf(second)].includes(slotOf(name)));
    await clock.until(leader.put(kept, "kept"));
    elsewhere.isCutOff = true;
    elsewhere.plan(key, second);
    await clock.when(() => elsewhere.steps.filter((step) => step === "own").length === 2);
    const moved = [slot, slotOf(second)].map((one) => expect.objectContaining({ slot: one, shard: 1, epoch: 1 }));
    const query = { namespace: "", prefix: "", limit: 10, level: "strong", what: "keys" } as const;
    const header = { v: PROTOCOL_VERSION, to: leader.name, slots: slotBitmap(owned) };
    const scan = (epoch: number) => clock.until(Promise.resolve(leader.replica.scan({ ...header, ...query, epoch })));
    expect(await scan(0)).toMatchObject({ status: "wrong_owner", moved: expect.arrayContaining(moved) });
    expect(await scan(1)).toMatchObject({ status: "ok", items: [{ key: kept }], moved: expect.arrayContaining(moved) });
  });

  // Race: a restarted replica has the decision in its log, but does not know that it is committed. By what it has
  // applied, it owns the slot. A read that waits for the next leader must be answered by what is applied then.
  test("sends reads to the new owner that arrived before it knew of the decision, and does not report values as missing", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    elsewhere.isSilentTo = (step) => step === "own";
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("own"));
    leader.crash();
    const [next] = elsewhere.group.hosts.filter((host) => host !== leader).map(restarted);
    if (next === undefined) throw new Error("a group of three");
    // The part was written at the new owner, and an edge that does not know of the move asks for it here.
    const request = { ...next.readRequest(key, "strong", { epoch: 1 }), upload: "u", part: 0 };
    const query = { v: PROTOCOL_VERSION, to: next.name, epoch: 1, keys: [{ slot, key }], valueBytesMax: 0 };
    expect(await next.replica.quorumRead(query), "it still owns the slot").toMatchObject({ status: "ok" });
    const replies = [next.replica.part(request), next.replica.read(request)].map((reply) => Promise.resolve(reply));
    for (const reply of replies) {
      expect(await clock.until<unknown>(reply)).toMatchObject({
        status: "wrong_owner",
        moved: [{ slot, shard: 1, epoch: 1 }],
      });
    }
  });

  test("sends what is written while it copies", async () => {
    const { elsewhere, leader, key, other, clock, slot } = await begun();
    const writes: Promise<unknown>[] = [];
    elsewhere.onStep = (step) => {
      if (step === "rows 1") writes.push(leader.put(key, "two", { epoch: 1 }), leader.put(other, "new", { epoch: 1 }));
    };
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("own"));
    await Promise.all(writes);
    const texts = [key, other].map((name) => new TextDecoder().decode(elsewhere.store.read(slot, name, 0)?.value));
    expect(texts).toEqual(["two", "new"]);
  });

  test("unfreezes a slot whose target does not answer, and tries again later", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.isSilentTo = (step) => step === "seal";
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("seal"));
    const waiting = leader.put(key, "two", { epoch: 1, deadlineMs: 4 * FREEZE_MS_MAX });
    expect(await clock.until(waiting)).toMatchObject({ status: "ok", outcome: { kind: "stored" } });
    expect(leader.replica.status().counters.migrations_aborted).toBeGreaterThan(0);
    elsewhere.isSilentTo = () => false;
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.topology.slots[slotOf(key)]).toBe(1);
  });

  test("cancels a move for which the target has no capacity, so that it blocks no later resize", async () => {
    const { elsewhere, leader, key, other, clock, slot } = await begun();
    elsewhere.fullBecause = ({ bytes }) => `${bytes} bytes are too many`;
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length === 2);
    expect(elsewhere.sizes[0]?.bytes).toBe(leader.replica.status().bytes);
    expect(elsewhere.reports).toEqual(["cancelMoves 1", "settleCancelled 1"]);
    expect(elsewhere.steps).toEqual(["import"]);
    expect(await clock.until(leader.put(other, "still here", { epoch: 1 }))).toMatchObject({ status: "ok" });
    expect([elsewhere.topology.slots[slot], slotsOf(leader)?.pending]).toEqual([0, 0]);
  });

  test.each(["import", "seal"])(
    "gives up a target that never answers %s, without its help, and rests",
    async (last) => {
      const { elsewhere, leader, key, clock } = await begun();
      elsewhere.isSilentTo = (step) => step === last;
      elsewhere.plan(key);
      await clock.pass(GIVE_UP_MS);
      expect(elsewhere.reports).toEqual([]);
      await clock.pass(2 * GIVE_UP_MS);
      expect([elsewhere.reports, clock.pending]).toEqual([["cancelMoves 1", "settleCancelled 1"], 0]);
      expect(await clock.until(leader.put(key, "still here", { epoch: 1 }))).toMatchObject({ status: "ok" });
      elsewhere.isSilentTo = () => false;
      elsewhere.plan(key);
      await clock.when(() => elsewhere.topology.slots[slotOf(key)] === 1);
    },
  );

  test("never gives up a decided move, rests without a log entry, and finishes it when woken", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.isSilentTo = (step) => step === "own";
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("own"));
    await clock.pass(2 * GIVE_UP_MS);
    const { lastIndex } = leader.replica.status();
    for (let check = 0; check < 5; check++) {
      leader.replica.topologyChanged();
      await clock.pass(GIVE_UP_MS);
    }
    // Garbage collection removes the moved row, and records its pass.
    expect(leader.replica.status().lastIndex - lastIndex).toBeLessThanOrEqual(2);
    expect([elsewhere.reports, clock.pending]).toEqual([[], 0]);
    elsewhere.isSilentTo = () => false;
    leader.replica.topologyChanged();
    await clock.pass(2_000);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
  });

  test.each(["import", "nothing"])("rests while the Directory is down, with a target silent to %s", async (last) => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.isSilentTo = (step) => step === last;
    elsewhere.isCutOff = true;
    elsewhere.plan(key);
    await clock.pass(3 * GIVE_UP_MS);
    expect(clock.pending).toBe(0);
    elsewhere.isCutOff = false;
    leader.replica.topologyChanged();
    await clock.when(() => slotsOf(leader)?.pending === 0);
  });

  test("makes progress with a target whose calls wait five seconds in its queue", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    const stays = keyWhere((name) => elsewhere.topology.slots[slotOf(name)] === 0 && slotOf(name) !== slot);
    elsewhere.latencyMs = 5_000;
    elsewhere.plan(key);
    for (let second = 0; second < 90 && elsewhere.topology.moves !== undefined; second++) {
      await clock.until(leader.put(stays, "awake", { epoch: 1 }));
      await clock.pass(1_000);
    }
    expect(elsewhere.topology.slots[slot]).toBe(1);
  });

  test("moves many small slots at once, in calls that they share", async () => {
    const { elsewhere, clock } = await begun();
    elsewhere.latencyMs = 5;
    elsewhere.plan(...slotsOfShard(elsewhere.topology, 0).slice(0, MOVES_AT_ONCE).map(keyIn));
    await clock.when(() => elsewhere.topology.moves === undefined);
    expect(elsewhere.calls).toBeLessThanOrEqual(8);
  });

  test("moves only a few large slots at once", async () => {
    const { elsewhere, leader, clock } = await begun();
    const keys = slotsOfShard(elsewhere.topology, 0)
      .slice(0, 2 * CHUNKS_AT_ONCE)
      .map(keyIn);
    for (const key of keys) await clock.until(leader.put(key, "x".repeat(DEFAULT_MOVE_LIMITS.chunkBytesTarget)));
    let [open, most] = [0, 0];
    elsewhere.onStep = (step) => {
      open += Number(step === "import") - Number(step === "own");
      most = Math.max(most, open);
    };
    elsewhere.plan(...keys);
    await clock.when(() => elsewhere.topology.moves === undefined);
    expect(most).toBe(CHUNKS_AT_ONCE);
  });

  test("says how much of the slot can never be evicted", async () => {
    const storage = { storageBytesMax: 1e9, namespaces: new Map([["", { evict: false }]]) };
    const { elsewhere, leader, key, clock } = await begun(storage);
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    const { bytes } = leader.replica.status();
    const namespaces = [{ namespace: "", bytes, pinnedBytes: 0, sourceQuotaShare: 0, isFullCache: false }];
    expect(elsewhere.sizes).toEqual([{ bytes, keptBytes: bytes, namespaces }]);
  });

  test.each(["seal", "own"])(
    "does not keep writers waiting for a target's leader that dies before %s",
    async (last) => {
      const { elsewhere, leader, key, clock } = await begun();
      elsewhere.onStep = (step) => {
        const isBefore = last === "seal" ? step === "rows 1" : step === "seal";
        if (isBefore) elsewhere.dead.add(0);
      };
      elsewhere.plan(key);
      await clock.when(() => elsewhere.reports.length > 0);
      const { counters, moves } = leader.replica.status();
      expect(counters.migrations_aborted).toBe(0);
      expect(moves?.longestPauseMs).toBeLessThan(2 * TIMEOUT_MS);
      // No timer is left for the replicas that were not called.
      await clock.pass(20_000);
      expect(clock.pending).toBe(0);
    },
  );

  test("calls only one replica of a target that is far away, and calls it once", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    // The longest round trip between two regions.
    elsewhere.latencyMs = 316;
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    await clock.pass(2_000);
    expect(elsewhere.steps).toEqual(["import", "rows 1", "seal", "own"]);
    expect(leader.replica.status().counters.migrations_aborted).toBe(0);
  });

  test("freezes a slot for a limited time, however many replicas of its target are silent", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.isSilentTo = (step) => step === "seal";
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("seal"));
    const sinceMs = clock.nowMs;
    const reply = await clock.until(leader.put(key, "two", { epoch: 1, deadlineMs: 10 * FREEZE_MS_MAX }));
    expect(reply).toMatchObject({ status: "ok" });
    expect(clock.nowMs - sinceMs).toBeLessThan(FREEZE_MS_FIRST + 100);
    expect(FREEZE_MS_FIRST).toBeLessThan(SHARD_CLIENT_DEFAULTS.attemptMs);
  });

  test("gives a slot away at the first attempt although its own commits take longer than a first freeze", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.group.network.oneWayMs = 0.55 * FREEZE_MS_FIRST;
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(leader.replica.status().counters.migrations_aborted).toBe(0);
  });

  test("race: the freeze of an overloaded source takes three times as long as its last commit", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    elsewhere.group.network.oneWayMs = 0.2 * FREEZE_MS_FIRST;
    elsewhere.onStep = (step) => {
      if (step === "import") elsewhere.group.network.oneWayMs = 0.6 * FREEZE_MS_FIRST;
    };
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0);
    expect(leader.replica.status().counters.migrations_aborted).toBe(0);
  });

  test("waits longer after each freeze in vain, and makes the later freezes longer than the first", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    const sealedMs: number[] = [];
    elsewhere.onStep = (step) => {
      if (step === "import") sealedMs.push(clock.nowMs);
    };
    elsewhere.isSilentTo = (step) => step === "seal";
    elsewhere.plan(key);
    await clock.when(() => leader.replica.status().counters.migrations_aborted === 4);
    const [one = 0, two = 0, three = 0, four = 0] = sealedMs;
    expect(two - one).toBeGreaterThanOrEqual(FREEZE_MS_FIRST + 2 * RETRY_MS);
    expect(three - two).toBeGreaterThanOrEqual(FREEZE_MS_MAX + 4 * RETRY_MS);
    expect(four - three).toBeGreaterThanOrEqual(FREEZE_MS_MAX + 8 * RETRY_MS);
    elsewhere.isSilentTo = () => false;
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.reports).toEqual(["completeMoves 1"]);
  });

  test("calls off a move that is no longer wanted, and stays the owner", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    elsewhere.isSilentTo = (step) => step === "rows 1";
    elsewhere.plan(key);
    await clock.when(() => elsewhere.steps.includes("rows 1"));
    const { moves = [] } = elsewhere.topology;
    elsewhere.isSilentTo = () => false;
    elsewhere.publish(withLists(elsewhere.topology, [], moves));
    await clock.when(() => elsewhere.reports.length > 0);
    expect(elsewhere.reports).toEqual(["settleCancelled 1"]);
    expect(elsewhere.topology.slots[slot]).toBe(0);
    expect(elsewhere.group.woken).toEqual([1]);
    expect(await clock.until(leader.put(key, "still here", { epoch: 2 }))).toMatchObject({ status: "ok" });
  });

  test("finishes although a purge comes with every chunk", async () => {
    const { elsewhere, leader, key, clock, slot } = await begun();
    const keys = Array.from({ length: 3 * DEFAULT_MOVE_LIMITS.pageRows }, (_, at) => `${key}${at}`);
    await clock.until(Promise.all(keys.map((one) => leader.put(one, "v"))));
    leader.replica.storeAll();
    elsewhere.latencyMs = 20;
    const purged: string[] = [];
    elsewhere.onStep = (step) => {
      if (!step.startsWith("rows")) return;
      const prefix = keys.at(-1 - purged.length) ?? "";
      const purge = { scopes: [{ kind: "prefix", namespace: "", prefix }], isSoft: false, deadlineMs: 2_000 } as const;
      purged.push(prefix);
      void leader.replica.purge({ v: PROTOCOL_VERSION, to: leader.name, epoch: 1, ...purge });
    };
    elsewhere.plan(key);
    await clock.when(() => elsewhere.reports.length > 0 || purged.length > 50);
    expect(leader.replica.status().counters).toMatchObject({ slots_given: 1, migrations_aborted: 0 });
    expect([keys[0], purged[0]].map((one = "") => elsewhere.store.read(slot, one, 0) !== undefined)).toEqual([
      true,
      false,
    ]);
  });

  test("keeps a purge waiting while a slot is frozen, and refuses one whose caller does not know of the move", async () => {
    const { elsewhere, leader, key, clock } = await begun();
    const purge = (epoch: number) =>
      leader.replica.purge({
        v: PROTOCOL_VERSION,
        to: leader.name,
        epoch,
        scopes: [{ kind: "prefix", namespace: "", prefix: "" }],
        isSoft: false,
        deadlineMs: 2_000,
      });
    const purges: Promise<unknown>[] = [];
    elsewhere.onStep = (step) => {
      if (step === "seal") purges.push(purge(1));
    };
    elsewhere.plan(key);
    await clock.when(() => purges.length > 0);
    expect(await clock.until(purges[0] ?? Promise.resolve())).toMatchObject({ status: "ok" });
    expect(elsewhere.steps).toContain("own");
    expect(await clock.until(purge(0))).toMatchObject({ status: "wrong_owner" });
  });
});

describe("a leader that gets a slot from another shard", () => {
  const MAX = 10_000;

  /** Plays shard 1 as the source of its slots, one after the other. */
  async function target(evict: boolean, quotaBytesPerShard?: number) {
    const { elsewhere, leader, clock } = await begun({
      storageBytesMax: MAX,
      namespaces: new Map([["", { evict, quotaBytesPerShard }]]),
    });
    const theirs = [...elsewhere.topology.slots.keys()].filter((slot) => elsewhere.topology.slots[slot] === 1);
    const send = (mutation: MoveRequest["mutation"], size = NOTHING): Promise<MoveReply> =>
      clock.until(
        leader.replica.move({ v: PROTOCOL_VERSION, to: leader.name, epoch: 0, deadlineMs: 2_000, mutation, size }),
      );
    const bring = (at: number, bytes: number, attempt = 1): Promise<MoveReply> => {
      const slot = theirs[at] ?? -1;
      const size = { bytes, keptBytes: evict ? 0 : bytes };
      return send({ kind: "move", step: "import", slot, move: 1, attempt, from: 1 }, size);
    };
    return { elsewhere, leader, clock, theirs, send, bring };
  }

  const FULL = { status: "full", reason: expect.stringContaining(String(MAX)) };
  const TAKEN = { status: "ok", outcome: { isDone: true } };

  test("refuses a slot that does not fit into its storage budget, without a log entry", async () => {
    const { leader, bring } = await target(false);
    const before = leader.replica.status().lastIndex;
    expect(await bring(0, MAX)).toMatchObject(FULL);
    expect(leader.replica.status().lastIndex).toBe(before);
    expect(await bring(0, MAX / 2)).toMatchObject(TAKEN);
  });

  test("keeps early writers waiting until it owns the slot, but not for as long as an edge takes for silence", async () => {
    const { leader, clock, send, theirs } = await target(true);
    const [slot = -1] = theirs;
    const id = { slot, move: 1, attempt: 1 };
    await send({ kind: "move", step: "import", ...id, from: 1 });
    const put = () => leader.put(keyIn(slot), "early", { epoch: 1, deadlineMs: 5_000 });
    // The copy is not complete, so the source still serves the slot.
    const sinceMs = clock.nowMs;
    expect(await clock.until(put())).toMatchObject({ status: "unavailable" });
    expect(clock.nowMs).toBe(sinceMs);
    await send({ kind: "move", step: "seal", ...id, chunks: 0, rows: 0, digest: 0 });
    expect(await clock.until(put())).toMatchObject({ status: "unavailable" });
    expect(clock.nowMs).toBeGreaterThanOrEqual(sinceMs + OWNER_WAIT_MS);
    expect(clock.nowMs).toBeLessThan(sinceMs + SHARD_CLIENT_DEFAULTS.silenceMsMin);
    const writing = put();
    await send({ kind: "move", step: "own", ...id, revision: 1 });
    expect(await clock.until(writing)).toMatchObject({ status: "ok", outcome: { kind: "stored" } });
  });

  test("refuses a call with too many steps", async () => {
    const { leader, theirs } = await target(false);
    const [slot = -1] = theirs;
    const step = { mutation: { kind: "move", step: "own", slot, move: 1, attempt: 1, revision: 1 } } as const;
    const more = new Array(MORE_STEPS_MAX + 1).fill(step);
    const request = { v: PROTOCOL_VERSION, to: leader.name, epoch: 1, deadlineMs: 100, ...step, more };
    expect(await leader.replica.move(request)).toMatchObject({ status: "invalid" });
  });

  test("wakes the source while clients already ask for the slot here, once a second", async () => {
    const { leader, clock, theirs, bring } = await target(true);
    const [slot = -1] = theirs;
    expect(await bring(0, 1)).toMatchObject(TAKEN);
    const { woken } = leader.group;
    expect(woken).toEqual([]);
    const ask = async () => {
      const reply = await clock.until(
        Promise.resolve(
          leader.read(
            keyWhere((name) => slotOf(name) === slot),
            "strong",
            { epoch: 1 },
          ),
        ),
      );
      expect(reply).toMatchObject({ status: "unavailable" });
    };
    for (let times = 0; times < 3; times++) await ask();
    expect(woken).toEqual([1]);
    await clock.pass(WAKE_EVERY_MS);
    await ask();
    expect(woken).toEqual([1, 1]);
  });

  test("counts the capacity that it has promised to other slots, less what has arrived", async () => {
    const { elsewhere, send, bring, theirs } = await target(false);
    const [slot = -1] = theirs;
    expect(await bring(0, 6_000)).toMatchObject(TAKEN);
    expect(await bring(1, 6_000)).toMatchObject(FULL);
    // A second attempt for the same slot replaces the first promise.
    expect(await bring(0, 6_000, 2)).toMatchObject(TAKEN);
    const value = new Uint8Array(2_900);
    const row = { slot, key: keyIn(slot), value, contentType: "t", version: 1, createdMs: 1, modifiedMs: 1 };
    const chunk = { rows: [row], removals: [], records: [] };
    expect(await send({ kind: "import", slot, move: 1, attempt: 2, chunk: 1, ...chunk })).toMatchObject(TAKEN);
    // The row that has arrived is no longer counted in the promise, of which 3,100 bytes are left.
    expect(await bring(1, 3_600)).toMatchObject(TAKEN);
    // A copy that was given up needs no room.
    expect(await bring(2, 3_000)).toMatchObject(FULL);
    const kept = [slot, theirs[2] ?? -1].map((one) => ({ slot: one, from: 1, to: 0, epoch: 1 }));
    elsewhere.publish(withLists(elsewhere.topology, kept, []));
    expect(await bring(2, 3_000)).toMatchObject(TAKEN);
  });

  /** One call that begins the import of each slot, with its only row. */
  function importing(to: string, slots: readonly number[], bytes: number): MoveRequest {
    const stepOf = (slot = -1) => {
      const id = { slot, move: 1, attempt: 1 };
      const value = new Uint8Array(bytes);
      const row = { slot, key: keyIn(slot), value, contentType: "t", version: 1, createdMs: 1, modifiedMs: 1 };
      return {
        mutation: { kind: "move", step: "import", ...id, from: 1 },
        followedBy: { kind: "import", ...id, chunk: 1, rows: [row], removals: [], records: [] },
        size: { bytes, keptBytes: 0, namespaces: [{ namespace: "", bytes, pinnedBytes: 0, sourceQuotaShare: 0 }] },
      } as const;
    };
    const more = slots.slice(1).map(stepOf);
    return { v: PROTOCOL_VERSION, to, epoch: 0, deadlineMs: 2_000, ...stepOf(slots[0]), more };
  }

  test("race: rows that are not applied yet count towards a quota", async () => {
    const { leader, clock, theirs } = await target(true, 5_000);
    const reply = await clock.until(leader.replica.move(importing(leader.name, theirs.slice(0, 2), 3_000)));
    expect(reply).toMatchObject({ replies: [TAKEN, { status: "full" }] });
  });

  test("race: while eviction is behind the arriving rows, the move waits and clients do not", async () => {
    const { elsewhere, leader, clock, theirs, bring } = await target(true);
    await clock.until(leader.replica.move(importing(leader.name, theirs.slice(0, 1), MAX)));
    expect(await bring(1, 1)).toEqual({ status: "busy" });
    const own = keyIn(elsewhere.topology.slots.indexOf(0));
    expect(await clock.until(leader.put(own, "v".repeat(100)))).toMatchObject({ status: "ok" });
    await clock.pass(1_000);
    expect(await bring(1, 1)).toMatchObject(TAKEN);
  });

  test("takes a slot that does not fit if it can evict rows for it", async () => {
    const { bring } = await target(true);
    expect(await bring(0, MAX)).toMatchObject(TAKEN);
  });

  test("serves the slot although all replicas restart before they know that they own it", async () => {
    const { elsewhere, send, theirs } = await target(true);
    const { clock, hosts } = elsewhere.group;
    const [slot = -1] = theirs;
    const id = { slot, move: 1, attempt: 1 };
    // The record of a recount would follow the move in the log.
    for (const host of hosts) host.replica.pauseBackground(3_600_000);
    await send({ kind: "move", step: "import", ...id, from: 1 });
    await send({ kind: "move", step: "seal", ...id, chunks: 0, rows: 0, digest: 0 });
    await send({ kind: "move", step: "own", ...id, revision: 1 });
    // The group falls asleep. The test then removes the stored commit index, so that no replica knows that the last
    // entry is committed.
    await clock.pass(20_000);
    for (const host of hosts) host.crash();
    for (const { disk } of hosts) disk.content.hardState = { ...disk.content.hardState, commit: undefined };
    const slots = elsewhere.topology.slots.map((owner, at) => (at === slot ? 0 : owner));
    elsewhere.topology = { ...elsewhere.topology, epoch: 2, slots, movedAt: [{ epoch: 1, slots: [slot] }] };
    for (const host of hosts) host.ownership.install(elsewhere.topology);
    for (const host of hosts) host.restart();
    const key = keyIn(slot);
    const ask = async () => {
      const replies = [];
      for (const host of hosts) replies.push(await clock.until(host.read(key, "strong", { epoch: 2 })));
      return replies.map(({ status }) => status);
    };
    expect(await ask()).not.toContain("ok");
    await clock.pass(2_000);
    expect(await ask()).toContain("ok");
  });

  test("refuses a copy whose size the source does not say", async () => {
    const { leader, theirs } = await target(false);
    const [slot = -1] = theirs;
    const mutation = { kind: "move", step: "import", slot, move: 1, attempt: 1, from: 1 } as const;
    const request = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, deadlineMs: 100, mutation };
    expect(await leader.replica.move(request)).toMatchObject({ status: "invalid" });
  });
});

describe("a leader that gets a step from another shard", () => {
  test("refuses steps that only a source takes", async () => {
    const { leader, slot } = await begun();
    const request = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, deadlineMs: 100 };
    const out = { kind: "move", step: "out", slot, move: 1, attempt: 1 } as const;
    expect(await leader.replica.move({ ...request, mutation: out })).toMatchObject({ status: "invalid" });
  });
});
