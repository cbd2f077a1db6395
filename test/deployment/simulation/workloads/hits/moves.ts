// Bounded reads across slot moves. An isolate outside the ordinary traffic keeps its entries and its old topology until a
// slot has left. It then renews the list of the former owner, which must not vouch for that slot.

import { storedKey } from "../../../../../common/keys/keyspace.ts";
import { slotOf } from "../../../../../routing/slots.ts";
import type { Topology } from "../../../../../routing/topology/topology.ts";
import { edgeMachine } from "../../../../support/platform/deployment.ts";
import type { Space } from "../../call.ts";
import type { Edge } from "../../visit.ts";
import type { World } from "../../world.ts";
import type { Read } from "./rules.ts";

/** No drawn edge has this number. */
const LATE_ISOLATE = 90;
/** While no slot moves, the late reader reads its keys again after this time, so that the lists still reach back to them. */
const REREAD_MS = 15_000;
/** Among so many keys, one is almost certainly in a slot that has stayed, unless its shard was removed. */
const CANDIDATES = 64;

export interface MovePorts {
  /** `short`: with a bound that needs a new reply. `owing`: with the largest one that must include the key's last write. */
  read(edge: Edge, key: string, bound: "short" | "owing"): Promise<unknown>;
  /** Changes the key from another isolate. */
  write(key: string): Promise<unknown>;
}

export class MoveReads {
  readonly #world: World;
  readonly #space: Space;
  readonly #keys: readonly string[];
  readonly #edge: Edge;
  /** The topology at the late reader's last reads. */
  #seen: { readonly topology: Topology; readonly atMs: number } | undefined;
  #isBusy = false;
  /** The bounded reads that edges have sent by a topology in which some slot has a former owner. */
  readonly #outdated: { readonly atMs: number; readonly text: string }[] = [];

  constructor(world: World, space: Space, keys: readonly string[]) {
    const [region, isolate] = [space.home, LATE_ISOLATE];
    this.#world = world;
    this.#space = space;
    this.#keys = keys;
    this.#edge = { region, isolate, connection: "embedded", machine: edgeMachine(region, isolate) };
    world.onCall.add(({ from, args }) => {
      const text = from === "edge" ? args.map((arg) => Object(arg).text ?? "").join() : "";
      if (text.includes(space.namespace) && text.includes('"level":"bounded"') && this.#isOutdated(text))
        this.#outdated.push({ atMs: world.nowMs, text });
    });
  }

  /** Returns undefined if the late reader has nothing to do now. */
  maybeStep(ports: MovePorts): Promise<void> | undefined {
    const [{ topologies, settings, nowMs }, seen] = [this.#world, this.#seen];
    const topology = topologies.current(this.#space.home);
    if (this.#isBusy || topology === undefined) return undefined;
    const moved = this.#keys.find((key) => seen && this.#ownerOf(key, seen.topology) !== this.#ownerOf(key, topology));
    const isDue = seen === undefined || (topology.moves === undefined && nowMs - seen.atMs > REREAD_MS);
    if (moved === undefined && (!isDue || settings.HALO_SHARDS.min === settings.HALO_SHARDS.max)) return undefined;
    this.#isBusy = true;
    this.#seen = { topology, atMs: nowMs };
    const step = async () => {
      if (seen !== undefined && moved !== undefined) await this.#readMoved(ports, moved, [seen.topology, topology]);
      await Promise.all(this.#keys.map((key) => ports.read(this.#edge, key, "short")));
      this.#isBusy = false;
    };
    return step();
  }

  /** Counts the reads that `judgeKey` has compared with their bound under these conditions. */
  count(reads: readonly Read[]): void {
    const world = this.#world;
    for (const { call, key } of reads.filter(({ boundMs }) => boundMs > 0 && Number.isFinite(boundMs))) {
      if (world.topologies.during(call.space.home, call.startMs, call.endMs).some(({ moves }) => moves))
        world.judged("a bounded read keeps its bound during a slot move");
      if (this.#outdated.some(({ atMs, text }) => call.startMs <= atMs && atMs <= call.endMs && text.includes(key)))
        world.judged("a bounded read keeps its bound with an old topology");
    }
  }

  /** Race: only the new owner gets the write, and the former one answers a read of a slot that has stayed. */
  async #readMoved(ports: MovePorts, key: string, topologies: readonly [Topology, Topology]): Promise<void> {
    const former = this.#ownerOf(key, topologies[0]);
    const candidates = Array.from({ length: CANDIDATES }, (_, at) => `stayed ${at}`);
    const stayed = candidates.find((one) => topologies.every((topology) => this.#ownerOf(one, topology) === former));
    await ports.write(key);
    await this.#world.sleep(500);
    if (stayed !== undefined) await ports.read(this.#edge, stayed, "short");
    await ports.read(this.#edge, key, "owing");
  }

  #isOutdated(request: string): boolean {
    const epoch = Number(/"epoch":(\d+)/.exec(request)?.[1]);
    const all = this.#world.topologies.all.filter(({ home }) => home === this.#space.home);
    const [used, current] = [all.find(({ topology }) => topology.epoch === epoch)?.topology, all.at(-1)?.topology];
    return used !== undefined && used !== current && used.slots.some((shard, slot) => shard !== current?.slots[slot]);
  }

  #ownerOf(key: string, { slots }: Topology): number | undefined {
    return slots[slotOf(storedKey(this.#space.namespace, key))];
  }
}
