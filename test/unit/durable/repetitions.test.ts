// Repeats every command while something keeps it from being done again. It must get its first answer. A refusal would
// say that nothing was changed, and the client would do it again.

import { describe, expect, test } from "vitest";
import { systemKey } from "../../../common/keys/keyspace.ts";
import type { MovePort } from "../../../durable/shard/host/ports.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import type { KeyMutation, Outcome } from "../../../durable/store/command.ts";
import { fillToken } from "../../../durable/store/model/fill-token.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { type BatchMutation, PROTOCOL_VERSION, type WriteReply } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { withLists } from "../../../routing/topology/slot-moves.ts";
import { sweep } from "../../support/effort.ts";
import { CheckpointTable } from "../store/checkpoint-table.ts";
import { type Host, restarted, ShardGroup } from "./shard-group.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

interface Subject {
  readonly slot: number;
  readonly key: string;
  readonly idempotency: { readonly id: string; readonly fingerprint: string };
}

/** Runs a mutation beforehand, and returns its outcome, so that the command has something to change. */
type Before = (mutation: KeyMutation) => Promise<Outcome>;

type Command<Kind> = (subject: Subject, before: Before) => Promise<Extract<KeyMutation, { kind: Kind }>>;

const text = { value: bytes("a value"), contentType: "text/plain" } as const;

/** Add each new kind of command here. */
const COMMANDS: { readonly [Kind in KeyMutation["kind"]]: Command<Kind> } = {
  put: async (subject) => ({ ...subject, kind: "put", ...text, ifNoneMatch: "any" }),
  delete: async (subject, before) => {
    await before({ ...subject, idempotency: undefined, kind: "put", ...text });
    return { ...subject, kind: "delete", returnPrevious: true };
  },
  touch: async (subject, before) => {
    await before({ ...subject, idempotency: undefined, kind: "put", ...text });
    return { ...subject, kind: "touch", ttlMs: 3_600_000 };
  },
  increment: async (subject) => ({ ...subject, kind: "increment", by: "5" }),
  append: async (subject) => ({ ...subject, kind: "append", ...text }),
  stage: async (subject) => ({ ...subject, kind: "stage", upload: "u", part: 0, value: bytes("a part") }),
  release_fill: async (subject) => ({
    ...subject,
    kind: "release_fill",
    token: fillToken({ revision: 0, term: 1 }, 1),
  }),
  limit: async (subject) => ({
    ...subject,
    kind: "limit",
    limit: 1,
    windowMs: 3_600_000,
    cost: 1,
    algorithm: "fixed_window",
  }),
  transaction: async ({ slot, key, idempotency }) => ({
    kind: "transaction",
    slot,
    key,
    idempotency,
    compare: [],
    onSuccess: [
      { kind: "increment", slot, key, by: "1" },
      { kind: "append", slot, key, ...text },
    ],
    onFailure: [],
  }),
};

/** A cluster of two shards. The neighbour takes copies of slots, but never confirms that a copy is whole. */
class World implements MovePort {
  readonly storage: { -readonly [Name in keyof StorageOptions]: StorageOptions[Name] } = {
    storageBytesMax: 1_000_000_000,
    namespaces: new Map(),
  };
  readonly group: ShardGroup;
  readonly key: string;
  /** Key of a rate limit, which only `limit` may change. */
  readonly limitKey: string;
  isFrozen = false;
  readonly #neighbour = new Store(new CheckpointTable(), EMPTY_STORE_STATE);

  constructor() {
    const checkpoints = { dirtyKeys: 2, dirtyBytes: 1e6, sliceRows: 1, sliceBytes: 1e6, logBytes: 1e6, entriesKept: 0 };
    this.group = new ShardGroup({ checkpoints, storage: this.storage, shards: 2, moves: this });
    this.#neighbour.apply({ stampMs: 1, mutations: [{ kind: "bootstrap_slots", slots: slotBitmap([]) }] });
    const { slots } = this.group.topology;
    const first = (keyOf: (number: number) => string): string => {
      let number = 0;
      while (slots[slotOf(keyOf(number))] !== 0) number += 1;
      return keyOf(number);
    };
    this.key = first((number) => `key ${number}`);
    this.limitKey = first((number) => systemKey("limit", "", `${number}`));
  }

  async send(_to: unknown, { mutation, followedBy }: Parameters<MovePort["send"]>[1]): ReturnType<MovePort["send"]> {
    const steps = followedBy === undefined ? [mutation] : [mutation, followedBy];
    if (steps.some((step) => step.kind === "move" && step.step === "seal")) {
      this.isFrozen = true;
      return new Promise<never>(() => undefined);
    }
    const outcome = this.#neighbour.apply({ stampMs: 1, mutations: steps }).at(-1);
    if (outcome === undefined) throw new Error("one outcome for one mutation");
    return { status: "ok", outcome };
  }
  completeMoves: MovePort["completeMoves"] = async () => ({ status: "ok", topology: this.group.topology });
  cancelMoves: MovePort["cancelMoves"] = async () => ({ status: "ok", topology: this.group.topology });
  settleCancelled: MovePort["settleCancelled"] = async () => ({ status: "ok", topology: this.group.topology });
  learned(): void {}

  /** Restarts all replicas with the current options. */
  async redeployed(): Promise<Host> {
    for (const host of this.group.hosts) restarted(host);
    return this.group.lead(0, this.key);
  }
}

/** What happens between the command and its repetition. Returns the replica that gets the repetition. */
const GATES: Readonly<Record<string, (world: World, leader: Host) => Promise<Host>>> = {
  "nothing has happened": async (_, leader) => leader,
  "the storage budget is used up": (world) => {
    world.storage.storageBytesMax = 1;
    return world.redeployed();
  },
  "the quota of the namespace is used up": (world) => {
    world.storage.namespaces = new Map([["", { quotaBytesPerShard: 1, evict: false }]]);
    return world.redeployed();
  },
  "the namespace takes only smaller values": (world) => {
    world.storage.namespaces = new Map([["", { maxValueBytes: 1 }]]);
    return world.redeployed();
  },
  "all rows are purged": async ({ group }, leader) => {
    const scopes = [{ kind: "prefix", namespace: "", prefix: "" }] as const;
    const purge = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, scopes, isSoft: false, deadlineMs: 1_000 };
    expect(await group.clock.until(leader.replica.purge(purge))).toMatchObject({ status: "ok" });
    return leader;
  },
  "the replica takes on no more requests": async (world) => {
    world.group.requestsPerSecondMax = 1;
    const leader = await world.redeployed();
    await world.group.clock.until(leader.read(world.key));
    return leader;
  },
  "the queue of writes is full": async ({ group, key }, leader) => {
    for (const { member } of group.hosts.slice(1)) group.network.fault(member, "silent");
    let isShed = false;
    for (let number = 0; !isShed && number < 100; number++) {
      const write = leader.put(key, "x".repeat(900_000), { deadlineMs: 20_000 });
      void write.then(({ status }) => {
        isShed ||= status === "overloaded";
      });
      await group.clock.pass(0);
    }
    expect(isShed).toBe(true);
    return leader;
  },
  "the slot is about to move": async (world, leader) => {
    const { hosts, topology } = world.group;
    const move = { slot: slotOf(world.key), from: 0, to: 1, epoch: topology.epoch + 1 };
    const planned = withLists(topology, [move], []);
    for (const host of hosts) if (host.ownership.install(planned)) host.replica.topologyChanged();
    await world.group.clock.when(() => world.isFrozen);
    return leader;
  },
  "no majority answers": async ({ group }, leader) => {
    for (const host of group.hosts.slice(1)) host.crash();
    return leader;
  },
  "another replica leads": async ({ group }, leader) => {
    await group.clock.pass(200);
    leader.crash();
    return group.newLeader(group.hosts.slice(1));
  },
  "all replicas have restarted from their tables": async (world, leader) => {
    for (let number = 0; number < 5; number++) await world.group.clock.until(leader.put(world.key + number, "x"));
    await world.group.clock.pass(1_000);
    expect(leader.replica.status().firstIndex).toBeGreaterThan(3);
    return world.redeployed();
  },
};

async function done(world: World, host: Host, mutation: KeyMutation): Promise<WriteReply> {
  const request = { v: PROTOCOL_VERSION, to: host.name, epoch: host.ownership.epoch, slot: mutation.slot, mutation };
  return world.group.clock.until(host.replica.write({ ...request, deadlineMs: 1_000 }));
}

function outcomeOf(reply: WriteReply): Outcome {
  if (reply.status !== "ok") throw new Error(`the first attempt was refused: ${JSON.stringify(reply)}`);
  return reply.outcome;
}

const cases = Object.entries(GATES).flatMap(([gate, close]) =>
  Object.entries(COMMANDS).map(([kind, command]) => ({ gate, close, kind, command })),
);

function isOfBatches(mutation: KeyMutation): mutation is BatchMutation {
  return ["put", "delete", "touch", "increment", "append"].includes(mutation.kind);
}

describe("a repeated command gets its first answer", () => {
  test.each(sweep(cases))("$kind, when $gate", async ({ close, command }) => {
    const world = new World();
    const key = command === COMMANDS.limit ? world.limitKey : world.key;
    const leader = await world.group.lead(0, key);
    const subject = { slot: slotOf(key), key, idempotency: { id: "request", fingerprint: "f" } };
    const mutation = await command(subject, async (before) => outcomeOf(await done(world, leader, before)));
    const first = outcomeOf(await done(world, leader, mutation));
    const asked = await close(world, leader);
    expect(await done(world, asked, mutation)).toMatchObject({ status: "ok", outcome: first });
    if (!isOfBatches(mutation)) return;
    const { epoch } = asked.ownership;
    const batch = { v: PROTOCOL_VERSION, to: asked.name, epoch, level: "strong", deadlineMs: 1_000 } as const;
    const reply = await world.group.clock.until(asked.replica.batch({ ...batch, operations: [mutation] }));
    expect(reply).toMatchObject({ status: "ok", items: [{ kind: "outcome", outcome: first }] });
  });
});

/** Edges repeat these by themselves. They have no idempotency key, and are recognised by what they name. */
describe("what an edge repeats by itself gets its first answer", () => {
  const gates = Object.entries(GATES).map(([gate, close]) => ({ gate, close }));
  /** Only the log knows which upload a part belongs to. */
  const needsLog = ["no majority answers", "the queue of writes is full", "the replica takes on no more requests"];

  test.each(gates.filter(({ gate }) => !needsLog.includes(gate)))(
    "a part of a large value, when $gate",
    async ({ close }) => {
      const world = new World();
      const { key } = world;
      const leader = await world.group.lead(0, key);
      const stage = { kind: "stage", slot: slotOf(key), key, upload: "u", part: 0, value: bytes("a part") } as const;
      const first = outcomeOf(await done(world, leader, stage));
      const asked = await close(world, leader);
      expect(await done(world, asked, stage)).toMatchObject({ status: "ok", outcome: first });
    },
  );

  test.each(gates.filter(({ gate }) => gate !== "no majority answers" && gate !== "all rows are purged"))(
    "the right to fill a key, when $gate",
    async ({ close, gate }) => {
      const world = new World();
      const { key } = world;
      const leader = await world.group.lead(0, key);
      const ask = (host: Host) => {
        const { name: to, ownership } = host;
        const wish = { slot: slotOf(key), key, leaseMs: 60_000, waitMs: 0, isEarly: false, holder: "the same" };
        return world.group.clock.until(host.replica.fill({ v: PROTOCOL_VERSION, to, epoch: ownership.epoch, ...wish }));
      };
      expect(await ask(leader)).toMatchObject({ status: "ok", fill: { state: "granted" } });
      // Another leader does not know of the fill lease. It grants a new one, unless it sheds the request like any read.
      const isShed = gate === "the replica takes on no more requests";
      const expected = isShed ? { status: "overloaded" } : { status: "ok", fill: { state: "granted" } };
      expect(await ask(await close(world, leader))).toMatchObject(expected);
    },
  );

  test("race: the reply with a fill lease is lost, and its leader then sheds load", async () => {
    const world = new World();
    const { group, key } = world;
    group.requestsPerSecondMax = 10;
    await group.lead(0, key);
    const leader = await world.redeployed();
    const header = { v: PROTOCOL_VERSION, to: leader.name, epoch: leader.ownership.epoch, slot: slotOf(key), key };
    const ask = (holder: string) =>
      group.clock.until(leader.replica.fill({ ...header, leaseMs: 60_000, waitMs: 0, isEarly: false, holder }));
    expect(await ask("first")).toMatchObject({ fill: { state: "granted" } });
    for (let count = 0; count < 10; count++) await ask("other");
    expect(await ask("other")).toMatchObject({ status: "overloaded" });
    expect(await ask("first")).toMatchObject({ fill: { state: "granted" } });
  });
});
