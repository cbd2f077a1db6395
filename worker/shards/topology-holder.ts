// The topology by which this isolate routes. It starts as a guess from the deployment's variables, or from the Cache API,
// and only moves forward. A replica that refuses a slot sends its newer topology, which is checked first. A shard's log
// can move a slot before the topology records the move. The replica then names the new owner, which the edge remembers
// until a topology records the move.

import type { MovedSlot } from "../../durable/wire/protocol.ts";
import { SLOT_COUNT } from "../../routing/slots.ts";
import { fingerprintOf } from "../../routing/topology/bootstrap-topology.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { parseEdgeTopology } from "../../routing/topology/topology-parser.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";

/** The new owner of a slot, according to the log of its former owner. */
interface NewOwner {
  readonly to: number;
  readonly epoch: number;
}

export class TopologyHolder {
  /** The newest topology that was published, or the guess. */
  #document: TopologyView;
  /** Moves that `#document` does not record yet, by slot. */
  #newOwners: ReadonlyMap<number, NewOwner> = new Map();
  #view: TopologyView;
  /** Whether `#document` is from the Cache API. */
  #isCached = false;
  readonly #onInstalled: (() => void) | undefined;

  constructor(initial: TopologyView, onInstalled?: () => void) {
    this.#onInstalled = onInstalled;
    this.#document = initial;
    this.#view = initial;
  }

  /** The topology without the moves that it does not record yet. Returns a new object each time one is installed. */
  get document(): TopologyView {
    return this.#document;
  }

  /** The newest slot owners that the edge knows. Returns a new object each time they change. */
  get view(): TopologyView {
    return this.#view;
  }

  /**
   * Installs a topology received from a replica or the Directory. Returns false, and changes nothing, if the topology
   * is not newer, belongs to another cluster or is malformed.
   */
  maybeInstall(document: unknown): boolean {
    // Most documents are not newer. While slots move, every refusal brings one. Parsing them all would cost more than
    // the refusals themselves.
    return this.#document.isReplacedBy(epochIn(document)) && this.#install(document, false);
  }

  /** Replaces the guess by a document from the Cache API, under the conditions of `maybeInstall`. */
  installCached(document: unknown): void {
    if (this.#document.guess !== undefined && this.#document.isReplacedBy(epochIn(document)))
      this.#install(document, true);
  }

  /**
   * Replaces a cached topology by one that was looked up after it, whatever its epoch. The cache may outlive the
   * cluster's objects, and replicas cannot correct an epoch that is ahead of theirs.
   */
  correctCached(current: Topology): void {
    const { topology } = this.#document;
    if (this.#isCached && current.epoch <= topology.epoch && fingerprintOf(current) !== fingerprintOf(topology)) {
      this.#install(current, false);
    }
  }

  #install(document: unknown, isCached: boolean): boolean {
    const topology = parseEdgeTopology(document);
    if (topology?.cluster !== this.#document.topology.cluster) return false;
    this.#document = new TopologyView(topology);
    this.#update([...this.#newOwners]);
    this.#isCached = isCached;
    if (!isCached) this.#onInstalled?.();
    return true;
  }

  /** Notes the new owners of slots that a replica has named. Returns whether the edge did not know all of them yet. */
  maybeMove(moved: readonly MovedSlot[]): boolean {
    const learned = moved
      .map(({ slot, shard, epoch }) => [slot, { to: shard, epoch }] as const)
      .filter(([slot, newOwner]) => this.#isNew(slot, newOwner));
    if (learned.length > 0) this.#update([...this.#newOwners, ...learned]);
    return learned.length > 0;
  }

  /** Returns the move of the slot, if the document does not record it yet. */
  unrecordedMoveOf(slot: number): MovedSlot | undefined {
    const newOwner = this.#newOwners.get(slot);
    return newOwner && { slot, shard: newOwner.to, epoch: newOwner.epoch };
  }

  #isNew(slot: number, newOwner: NewOwner): boolean {
    if (!Number.isInteger(slot) || slot < 0 || slot >= SLOT_COUNT || !Number.isInteger(newOwner.epoch)) return false;
    return newOwner.epoch > (this.#newOwners.get(slot)?.epoch ?? 0) && this.#isUnrecorded(slot, newOwner);
  }

  /** Returns false if the document already records this move or a later one, or does not have the new owner. */
  #isUnrecorded(slot: number, { to, epoch }: NewOwner): boolean {
    return epoch > this.#document.movedAt(slot) && this.#document.shard(to) !== undefined;
  }

  #update(newOwners: readonly (readonly [number, NewOwner])[]): void {
    this.#newOwners = new Map(newOwners.filter(([slot, newOwner]) => this.#isUnrecorded(slot, newOwner)));
    const { topology, guess } = this.#document;
    this.#view = this.#newOwners.size === 0 ? this.#document : new TopologyView(this.#moved(topology), guess);
  }

  #moved(topology: Topology): Topology {
    return { ...topology, slots: topology.slots.map((owner, slot) => this.#newOwners.get(slot)?.to ?? owner) };
  }
}

/** Returns the epoch of an unchecked document, or -1 if it has none. */
function epochIn(document: unknown): number {
  const isObject = typeof document === "object" && document !== null;
  return isObject && "epoch" in document && typeof document.epoch === "number" ? document.epoch : -1;
}
