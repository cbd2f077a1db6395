// Slots that move while everything else goes wrong. In some worlds somebody wishes for moves of slots that are in use, or calls
// some off, harder and faster than the Directory would let him. In the others an operator resizes the cluster, and the production
// code plans the moves and removes the drained shards.

import { isResizing } from "../../routing/topology/resize.ts";
import { withLists } from "../../routing/topology/slot-moves.ts";
import type { SlotMove, Topology } from "../../routing/topology/topology.ts";
import type { SeededRandom } from "../support/random.ts";
import type { ReplicaHost } from "./replica-host.ts";
import type { Reshaping } from "./reshaping.ts";
import { TopologyPublisher } from "./topology-publisher.ts";
import type { World } from "./world.ts";

/** Mean time between two changes, unless the world has its own. */
const CHANGE_MS = 700;
/** Slots that one change moves. */
const MOVES_MAX = 3;
const CALL_OFF_SHARE = 0.3;
/** Of the looks at moves that are pending. */
const CANCEL_SHARE = 0.12;
/** Among so many the few slots in use are spread thin enough. */
const SHARDS_MAX = 5;
/** Of the changes between resizes: those that move a few slots in use, which a resize may not touch. */
const CHOSEN_SHARE = 0.25;

export class Resharding {
  readonly #world: World;
  readonly #reshaping: Reshaping;
  readonly #random: SeededRandom;
  readonly #publisher: TopologyPublisher;

  constructor(world: World, reshaping: Reshaping, random: SeededRandom) {
    this.#world = world;
    this.#reshaping = reshaping;
    this.#random = random;
    this.#publisher = new TopologyPublisher(world);
  }

  begin(): void {
    const { config, loop } = this.#world;
    loop.after(this.#random.exponential(config.moveEveryMs ?? CHANGE_MS), () => {
      if (!this.#world.isStormy) return;
      if (config.reshapes) this.#change();
      else if (this.#random.chance(CALL_OFF_SHARE)) this.#callOff();
      else this.#plan();
      this.begin();
    });
  }

  /** Whether the Directory has nothing left to record, and every target has dropped the rows of cancelled moves. */
  get isSettled(): boolean {
    return !isResizing(this.#world.directory) && this.#importers.length === 0;
  }

  /** The shards that have an unfinished import, or space reserved for one. */
  get #importers(): readonly number[] {
    const world = this.#world;
    const hasImport = ({ current }: ReplicaHost) =>
      current?.core.status.role === "leader" &&
      (current.replica.status().isImporting || current.replica.pendingWork["imports with reserved space"] !== 0);
    return world.directory.shards
      .map(({ shard }) => shard)
      .filter((shard) => world.listedHostsOf(shard).some(hasImport));
  }

  /** Wakes the sources and targets of unfinished moves, as the health check does. */
  goOn(): void {
    if (!this.isSettled) void this.#publisher.wakeSources(this.#importers);
  }

  // --- changes that an operator asks for ---

  #change(): void {
    const { checks, coverage, directory } = this.#world;
    const { moves = [], cancelled = [], shards } = directory;
    if (isResizing(directory)) {
      if (moves.length === 0 || !this.#random.chance(CANCEL_SHARE)) return;
      // As sources do whose targets are full.
      const dropped = this.#random.chance(0.5) ? moves : [this.#random.pick(moves)];
      const kept = moves.filter((move) => !dropped.includes(move));
      coverage.count("plan called off");
      this.#publish(withLists(directory, kept, [...cancelled, ...dropped]));
    } else if (shards.length > 1 && this.#random.chance(CHOSEN_SHARE)) {
      coverage.count("chosen slots moved");
      this.#plan();
    } else {
      const counts = Array.from({ length: SHARDS_MAX }, (_, at) => at + 1).filter((count) => count !== shards.length);
      const count = this.#random.pick(counts);
      this.#publisher.change({ kind: "resize", shards: count }).then(({ status }) => {
        if (status === "ok") coverage.count(count > shards.length ? "shard added" : "shard drained");
      }, checks.failed);
    }
  }

  // --- moves that nobody has planned ---

  #plan(): void {
    const { directory, movingSlots } = this.#world;
    const { moves = [], cancelled = [], slots, shards, epoch } = directory;
    const busy = new Set([...moves, ...cancelled].map(({ slot }) => slot));
    const free = movingSlots.filter((slot) => !busy.has(slot));
    const planned = this.#random.shuffled(free).slice(0, 1 + this.#random.below(MOVES_MAX));
    const added = planned.flatMap((slot): SlotMove[] => {
      const from = slots[slot];
      const others = shards.filter(({ shard }) => shard !== from);
      if (from === undefined || others.length === 0) return [];
      return [{ slot, from, to: this.#random.pick(others).shard, epoch: epoch + 1 }];
    });
    if (added.length === 0) return;
    this.#world.coverage.count("move of a slot planned", added.length);
    this.#publish(withLists(directory, [...moves, ...added], cancelled));
  }

  #callOff(): void {
    const { directory } = this.#world;
    const { moves = [], cancelled = [] } = directory;
    if (moves.length === 0) return;
    const move = this.#random.pick(moves);
    this.#world.coverage.count("move of a slot called off");
    const left = moves.filter((other) => other !== move);
    this.#publish(withLists(directory, left, [...cancelled, move]));
  }

  #publish(topology: Topology): void {
    this.#world.publish(topology);
    this.#reshaping.tellSome(this.#random.pick([0.3, 1]));
  }
}
