// Pure. The first topology of an incarnation. The Directory computes it once from the deployment's variables, and stores
// it. The variables may be edited afterwards, so what any other process computes from them is only a guess.

import { hash32 } from "../hash.ts";
import type { Home } from "../regions/homes.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { placeSlots } from "./placement.ts";
import { buildTopology, slotsOfShard, type Topology } from "./topology.ts";
import { TopologyView } from "./topology-view.ts";

let placed: { readonly config: string; readonly topology: Topology } | undefined;

/**
 * Returns the first topology for `config`. The result is cached, because an isolate's variables never change. Callers
 * must not modify it.
 */
export function bootstrapTopologyOf(config: ClusterConfig): Topology {
  const text = JSON.stringify(config);
  if (placed?.config !== text) placed = { config: text, topology: buildTopology(config) };
  return placed.topology;
}

/**
 * Returns the view of a topology that is guessed from the variables alone. `mainHome` is the first entry of HALO_HOME.
 * It goes into the fingerprint, so that replicas correct a wrong name. It stays out of the topology itself, where it
 * would be mistaken for the stored name.
 */
export function guessedView(bootstrap: Topology, mainHome: Home): TopologyView {
  return new TopologyView(bootstrap, fingerprintOf({ ...bootstrap, mainHome }));
}

const fingerprints = new WeakMap<Topology, number>();

/** A hash of all that routing depends on. A guess is right if it has the fingerprint of the real topology. */
export function fingerprintOf(topology: Topology): number {
  let fingerprint = fingerprints.get(topology);
  if (fingerprint === undefined) {
    const shards = topology.shards.map(({ shard, replicas }) => [
      shard,
      replicas.map(({ replica, region, generation }) => [replica, region, generation]),
    ]);
    fingerprint = hash32(JSON.stringify([topology.epoch, topology.mainHome, shards, topology.slots]));
    fingerprints.set(topology, fingerprint);
  }
  return fingerprint;
}

/**
 * Returns the topology with which an object starts. That is its stored topology, unless that belongs to another cluster
 * or to a lost home. In those cases, or if none is stored, it is `bootstrap`.
 */
export function startingTopology(stored: Topology | undefined, bootstrap: Topology): Topology {
  const isCurrent = stored?.cluster === bootstrap.cluster && stored.epoch >= bootstrap.epoch;
  return isCurrent ? stored : bootstrap;
}

/** The slots that the shard owned in epoch 0. None after a recovery, which records the slots in each shard's log. */
export function firstSlotsOf({ firstShards }: Topology, shard: number): readonly number[] {
  return firstShards === undefined ? [] : slotsOfShard({ slots: placeSlots(firstShards) }, shard);
}
